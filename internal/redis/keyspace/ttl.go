package keyspace

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/wire"
)

// expiry is the way in which an argument gives the end of a key's life.
type expiry struct {
	unit     int64 // in milliseconds
	absolute bool  // the argument is a Unix time, which the gateway's wall clock turns into a TTL
}

// millisFrom returns the milliseconds from now until the time that n gives. ok is false if that time overflows.
func (e expiry) millisFrom(now time.Time, n int64) (ms int64, ok bool) {
	if n > math.MaxInt64/e.unit || n < math.MinInt64/e.unit {
		return 0, false
	}
	ms = n * e.unit
	if e.absolute {
		return max(ms, 0) - now.UnixMilli(), true
	}
	return ms, ms <= math.MaxInt64-now.UnixMilli()
}

func invalidExpiry(command string) error {
	return fmt.Errorf("invalid expire time in '%s' command", command)
}

// expireFlags are the conditions of EXPIRE.
type expireFlags struct{ nx, xx, gt, lt bool }

func parseExpireFlags(args [][]byte) (f expireFlags, err error) {
	for _, arg := range args {
		switch {
		case Is(arg, "nx"):
			f.nx = true
		case Is(arg, "xx"):
			f.xx = true
		case Is(arg, "gt"):
			f.gt = true
		case Is(arg, "lt"):
			f.lt = true
		default:
			return f, fmt.Errorf("%s %.128s", "Unsupported option", arg)
		}
	}
	switch {
	case f.nx && (f.xx || f.gt || f.lt):
		return f, errors.New("NX and XX, GT or LT options at the same time are not compatible")
	case f.gt && f.lt:
		return f, errors.New("GT and LT options at the same time are not compatible")
	}
	return f, nil
}

// allow reports whether the flags permit a new TTL of ms milliseconds for an existing key.
func (f expireFlags) allow(k *key, ms int64) bool {
	if f == (expireFlags{}) {
		return true
	}
	left := k.left()
	if left == wire.NoTTL {
		return !f.xx && !f.gt
	}
	return !f.nx && (!f.gt || ms > left.Milliseconds()) && (!f.lt || ms < left.Milliseconds())
}

func expire(command string, e expiry) func(*Tx, [][]byte) (resp.Value, error) {
	return func(tx *Tx, args [][]byte) (resp.Value, error) {
		flags, err := parseExpireFlags(args[2:])
		if err != nil {
			return resp.Value{}, err
		}
		n, ok := ParseInt(args[1])
		if !ok {
			return resp.Value{}, errNotInteger
		}
		ms, ok := e.millisFrom(tx.now, n)
		if !ok {
			return resp.Value{}, invalidExpiry(command)
		}
		k, err := tx.key(args[0], false)
		if err != nil || !k.exists || !flags.allow(k, ms) {
			return resp.Int(0), err
		}
		if err := tx.writable(k); err != nil {
			return resp.Value{}, err
		}
		k.expireIn(ms)
		return resp.Int(1), nil
	}
}

func persist(tx *Tx, args [][]byte) (resp.Value, error) {
	k, err := tx.key(args[0], false)
	if err != nil || !k.exists || k.left() == wire.NoTTL {
		return resp.Int(0), err
	}
	if err := tx.writable(k); err != nil {
		return resp.Value{}, err
	}
	k.ttl = wire.NoTTL
	k.newTTL = true
	return resp.Int(1), nil
}

// timeToLive returns TTL or PTTL. Like Redis, TTL rounds to the nearest second.
func timeToLive(unit int64) func(*Tx, [][]byte) (resp.Value, error) {
	return func(tx *Tx, args [][]byte) (resp.Value, error) {
		k, err := tx.key(args[0], false)
		if err != nil || !k.exists {
			return resp.Int(-2), err
		}
		left := k.left()
		if left == wire.NoTTL {
			return resp.Int(-1), nil
		}
		return resp.Int((left.Milliseconds() + unit/2) / unit), nil
	}
}
