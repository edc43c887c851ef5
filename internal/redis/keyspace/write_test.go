package keyspace

import (
	"bytes"
	"math/big"
	"reflect"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

// FuzzSetOptions checks the parser against referenceSetOptions. Both accept the same arguments, with the same result.
func FuzzSetOptions(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, line := range []string{
		"", "NX PX 30000", "xx get KeepTTL", "IFEQ nx EX 10", "IFNE a IFNE b", "EXAT 1800000060", "PXAT 1", "EX x EX 2 NX NX",
		"NX XX", "EX 1 PX 1", "KEEPTTL EX 1", "EX 1 KEEPTTL", "IFEQ", "PX", "PX 0", "EX -1", "EX 01",
		"EX 18446744073709552", "PX 9223372036854775807", "PXAT 9223372036854775807",
	} {
		f.Add(line)
	}
	now := time.Unix(1_800_000_000, 0)
	f.Fuzz(func(t *testing.T, line string) {
		var args [][]byte
		if line != "" {
			args = bytes.Split([]byte(line), []byte(" "))
		}
		want, valid := referenceSetOptions(args, now)
		got, err := parseSetOptions(args, now)
		wrongValue := valid && !reflect.DeepEqual(got, want)
		if valid != (err == nil) || wrongValue {
			t.Errorf("%q: got %+v and error %v, want %+v and valid = %t", line, got, err, want, valid)
		}
	})
}

// setSyntax describes the options of SET. An option may be repeated, but excludes the others of its group.
var setSyntax = map[string]struct {
	group     string
	hasValue  bool
	condition condition
	expiry    expiry
}{
	"nx":      {group: "condition", condition: ifAbsent},
	"xx":      {group: "condition", condition: ifPresent},
	"ifeq":    {group: "condition", hasValue: true, condition: ifEqual},
	"ifne":    {group: "condition", hasValue: true, condition: ifNotEqual},
	"ex":      {group: "ttl", hasValue: true, expiry: expiry{unit: 1000}},
	"px":      {group: "ttl", hasValue: true, expiry: expiry{unit: 1}},
	"exat":    {group: "ttl", hasValue: true, expiry: expiry{unit: 1000, absolute: true}},
	"pxat":    {group: "ttl", hasValue: true, expiry: expiry{unit: 1, absolute: true}},
	"keepttl": {group: "ttl"},
	"get":     {group: "get"},
}

func referenceSetOptions(args [][]byte, now time.Time) (o setOptions, valid bool) {
	names := map[string]string{} // by group
	values := map[string][]byte{}
	for i := 0; i < len(args); i++ {
		option, known := Lookup(setSyntax, args[i])
		name := string(bytes.ToLower(args[i]))
		earlier := names[option.group]
		conflicts := earlier != "" && earlier != name
		lacksValue := option.hasValue && i == len(args)-1
		if !known || conflicts || lacksValue {
			return o, false
		}
		names[option.group] = name
		if option.hasValue {
			i++
			values[option.group] = args[i]
		}
	}
	o = setOptions{
		condition: setSyntax[names["condition"]].condition,
		operand:   values["condition"],
		get:       names["get"] != "",
		keepTTL:   names["ttl"] == "keepttl",
		expiry:    setSyntax[names["ttl"]].expiry,
	}
	if o.expiry == (expiry{}) {
		return o, true
	}
	o.ms, valid = referenceMillis(o.expiry, string(values["ttl"]), now)
	return o, valid
}

// referenceMillis returns the time until a key expires. It uses big numbers, so that it cannot overflow.
func referenceMillis(e expiry, amount string, now time.Time) (ms int64, valid bool) {
	n, isNumber := new(big.Int).SetString(amount, 10)
	if !isNumber || n.String() != amount || n.Sign() <= 0 {
		return 0, false
	}
	deadline := n.Mul(n, big.NewInt(e.unit))
	if !e.absolute {
		deadline.Add(deadline, big.NewInt(now.UnixMilli()))
	}
	return deadline.Int64() - now.UnixMilli(), deadline.IsInt64()
}
