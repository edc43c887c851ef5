package script

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	lua "github.com/yuin/gopher-lua"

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

// TestRepliesMatchRedis runs the scripts in testdata/replies.txt. Each is followed by the reply of Redis 7.0, in the
// form of eval.
func TestRepliesMatchRedis(t *testing.T) {
	data, err := os.ReadFile("testdata/replies.txt")
	if err != nil {
		t.Fatal(err)
	}
	for example := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n\n") {
		source, want, _ := strings.Cut(example, "\n")
		if got := eval(source); got != want {
			t.Errorf("%s\n got %s\nwant %s", source, got, want)
		}
	}
}

func TestErrorsReportTheLine(t *testing.T) {
	const compileError = "ERR Error compiling script (new function): user_script:"
	for source, want := range map[string]string{
		"local a\n\nreturn a .. 1": "-ERR user_script:3: attempt to concatenate a nil value script: SHA, on @user_script:3.",
		"\nreturn redis.call('x')": "-ERR syntax error script: SHA, on @user_script:2.",
		"\nreturn return":          compileError + "2: syntax error near 'return'",
		"if x then\n":              compileError + "2: syntax error near '<eof>'",
		"return 1ex":               compileError + "1: malformed number near '1ex'",
		"goto x":                   compileError + "1: unexpected symbol near 'goto'",
		"break":                    compileError + "1: no loop to break",
	} {
		if got := eval(source); got != want {
			t.Errorf("%q\n got %s\nwant %s", source, got, want)
		}
	}
}

// TestGlobals lists everything that a script can reach. Review the limits before adding to it.
func TestGlobals(t *testing.T) {
	const want = "assert error ipairs next pairs pcall rawequal rawget rawset select tonumber tostring type unpack xpcall " +
		"_VERSION redis math table string"
	var names []string
	globals := newMachine().globals
	for key, _ := globals.Next(lua.LNil); key != lua.LNil; key, _ = globals.Next(key) {
		if !strings.HasPrefix(key.String(), "(") {
			names = append(names, key.String())
		}
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("got %s", got)
	}
}

func TestRunsShareNoState(t *testing.T) {
	probe := mustCompile(t, `local a, b return {a == nil, b == nil, KEYS, ARGV, type(redis.call("get", "x")), tostring({}),
		type(string.x), type(redis[1]), type(math.pi), type(table.sort), (pcall(function() return x end))}`)
	m := newMachine()
	want, err := m.execute(probe, testKeys, nil, fakeRedis)
	if err != nil || want.IsError() {
		t.Fatal(want, err)
	}
	steps := m.steps
	memory := m.memory
	for _, source := range []string{
		`x = 1`, `KEYS = 1`, `string.x = 1`, `function string.x() end`, `local a a, math.pi = 1, nil`, `table.sort = nil`,
		`rawset(string, "x", 1)`, `table.insert(redis, 1)`, `KEYS[2], ARGV[1] = 1, 1`, `redis.setresp(3)`, `tostring({})`,
		`local a, b = 1, 2 pcall(function() error(a) end) error(function() return b end)`,
	} {
		if _, err := m.execute(mustCompile(t, source), testKeys, testArgv, fakeRedis); err != nil {
			t.Fatal(err)
		}
		m.reset()
		got, err := m.execute(probe, testKeys, nil, fakeRedis)
		if err != nil || got.String() != want.String() || m.steps != steps || m.memory != memory {
			t.Errorf("after %s: got %q, %v in %d steps, want %q in %d", source, got, err, m.steps, want, steps)
		}
	}
}

func TestPanicInCallAbortsTheRun(t *testing.T) {
	s := mustCompile(t, `pcall(redis.call, "get") return 1`)
	if reply, err := s.Run(nil, nil, func([][]byte) resp.Value { panic("bug") }); err == nil {
		t.Errorf("got %q, want an error", reply)
	}
}

func TestCacheEvictsLeastRecentlyUsed(t *testing.T) {
	c := NewCache()
	first, err := c.Load([]byte("return 1"))
	if err != nil || first.SHA() != "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" {
		t.Fatal(first, err)
	}
	sha := func(i int) []byte { return fmt.Appendf(nil, "%040d", i) }
	for i := range maxCachedScripts {
		c.add(&Script{sha: string(sha(i))})
		if c.Lookup([]byte(strings.ToUpper(first.SHA()))) != first {
			t.Fatal("the script in use was evicted")
		}
	}
	if c.Lookup(sha(0)) != nil || c.Lookup(sha(1)) == nil {
		t.Error("the cache did not evict exactly the oldest script")
	}
	c.add(&Script{sha: string(sha(0)), size: maxCachedBytes})
	if _, bytes := c.Size(); bytes != maxCachedBytes || c.Lookup([]byte(first.SHA())) != nil {
		t.Errorf("the cache has %d bytes", bytes)
	}
	c.Flush()
	if _, err := c.Load([]byte("return return")); err == nil || errors.As(err, new(*LimitError)) {
		t.Errorf("got %v, want a syntax error", err)
	}
	if scripts, bytes := c.Size(); scripts != 0 || bytes != 0 {
		t.Errorf("got %d scripts and %d bytes after Flush", scripts, bytes)
	}
}

func TestConcurrentRuns(t *testing.T) {
	c := NewCache()
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for j := range 50 {
				s, err := c.Load([]byte(`return redis.call("echo", ARGV[1] .. 1 + 1)`))
				if err != nil {
					t.Error(err)
					return
				}
				arg := fmt.Sprint(i, j)
				if got, err := s.Run(nil, [][]byte{[]byte(arg)}, fakeRedis); err != nil || got.Str != arg+"2" {
					t.Errorf("%s: got %q, %v", arg, got, err)
				}
				if i == 0 {
					c.Flush()
				}
			}
		})
	}
	wg.Wait()
}

func TestUnlockAllocatesLittle(t *testing.T) {
	if got := eval(unlock); got != ":1" {
		t.Fatalf("got %s", got)
	}
	s := mustCompile(t, unlock)
	m := newMachine()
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
