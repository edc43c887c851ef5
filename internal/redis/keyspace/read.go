package keyspace

import (
	"errors"

	"github.com/semanode/sema/internal/redis/resp"
)

func (k *key) reply() resp.Value {
	if !k.exists {
		return resp.Null()
	}
	return resp.Bulk(k.value)
}

func (k *key) equals(value []byte) bool { return k.exists && k.value == string(value) }

func get(tx *Tx, args [][]byte) (resp.Value, error) {
	k, err := tx.key(args[0], false)
	if err != nil {
		return resp.Value{}, err
	}
	return k.reply(), nil
}

func mget(tx *Tx, args [][]byte) (resp.Value, error) {
	values := make([]resp.Value, len(args))
	for i := range args {
		var err error
		if values[i], err = get(tx, args[i:]); err != nil {
			return resp.Value{}, err
		}
	}
	return resp.Array(values...), nil
}

func getRange(tx *Tx, args [][]byte) (resp.Value, error) {
	start, startOK := ParseInt(args[1])
	end, endOK := ParseInt(args[2])
	if !startOK || !endOK {
		return resp.Value{}, errNotInteger
	}
	k, err := tx.key(args[0], false)
	if err != nil {
		return resp.Value{}, err
	}
	emptyRange := start < 0 && end < start
	if !k.exists || emptyRange {
		return resp.Bulk(""), nil
	}
	length := int64(len(k.value))
	if start < 0 {
		start = max(start+length, 0)
	}
	if end < 0 {
		end = max(end+length, 0)
	}
	if end = min(end, length-1); start > end {
		return resp.Bulk(""), nil
	}
	return resp.Bulk(k.value[start : end+1]), nil
}

func exists(tx *Tx, args [][]byte) (resp.Value, error) {
	var count int64
	for _, arg := range args {
		k, err := tx.key(arg, false)
		if err != nil {
			return resp.Value{}, err
		}
		if k.exists {
			count++
		}
	}
	return resp.Int(count), nil
}

// token implements SEMA.TOKEN key value, which returns the fencing token if the key has that value.
func token(tx *Tx, args [][]byte) (resp.Value, error) {
	k, err := tx.key(args[0], false)
	switch {
	case err != nil:
		return resp.Value{}, err
	case k.before.Native || !k.equals(args[1]):
		return resp.Null(), nil
	case k.before.Token == 0 || k.owner != k.before.Owner:
		return resp.Value{}, errors.New("the lock gets its token when the script ends: send SEMA.TOKEN afterwards")
	}
	return resp.Int(int64(k.before.Token)), nil
}
