package script

import (
	"strings"
	"testing"

	"github.com/semanode/sema/internal/redis/resp"
)

const unlock = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end`

var testKeys, testArgv = [][]byte{[]byte("k")}, [][]byte{[]byte("v"), []byte("3")}

// fakeRedis has the key k with the value v, and changes nothing.
func fakeRedis(args [][]byte) resp.Value {
	switch name := string(args[0]); {
	case name == "get" && len(args) == 2 && string(args[1]) == "k":
		return resp.Bulk("v")
	case name == "get":
		return resp.Null()
	case name == "mget":
		return resp.Array(resp.Bulk("v"), resp.Null())
	case name == "del":
		return resp.Int(1)
	case name == "ping":
		return resp.Simple("PONG")
	case name == "echo" && len(args) == 2:
		return resp.Bulk(string(args[1]))
	}
	return resp.Error("ERR syntax error")
}

// eval returns the reply in RESP3, with spaces for line breaks and SHA for the script's hash.
func eval(source string) string {
	s, err := NewCache().Load([]byte(source))
	if err != nil {
		return err.Error()
	}
	reply, err := s.Run(testKeys, testArgv, fakeRedis)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(strings.NewReplacer("\r\n", " ", s.SHA(), "SHA").Replace(reply.String()))
}

func TestUnlockAllocatesLittle(t *testing.T) {
	if got := eval(unlock); got != ":1" {
		t.Fatalf("got %s", got)
	}
	s, m := mustCompile(t, unlock), newMachine()
	allocs := testing.AllocsPerRun(100, func() {
		if _, err := m.execute(s, testKeys, testArgv, fakeRedis); err != nil {
			t.Fatal(err)
		}
		m.reset()
	})
	if allocs > 16 {
		t.Errorf("%v allocations per run, want at most 16", allocs)
	}
}

func mustCompile(t testing.TB, source string) *Script {
	t.Helper()
	s, err := NewCache().Load([]byte(source))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func BenchmarkUnlock(b *testing.B) {
	s := mustCompile(b, unlock)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := s.Run(testKeys, testArgv, fakeRedis); err != nil {
			b.Fatal(err)
		}
	}
}
