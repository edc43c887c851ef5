package redis

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
)

func TestScriptSelectsADatabaseUntilItEnds(t *testing.T) {
	const acquire = `redis.pcall("SELECT", ARGV[1]) return redis.call("setnx", KEYS[1], "me")`
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.play("SETNX k other => :1\nSELECT 3 => +OK")
		c.eval(acquire, ":0", "k", "0")
		c.eval(acquire, ":1", "k", "15")
		c.play(`
			EXISTS k => :0
			MULTI => +OK
			EVAL redis.call('select',0)return(redis.call('get','k')) 0 => +QUEUED
			GET k => +QUEUED
			EXEC => *2 $other nil
			SELECT 15 => +OK
			GET k => $me`)
	})
}

// A Redis server with more databases would accept the SELECT, so the script must not continue in another one.
func TestScriptCannotCatchASelectBeyondTheLastDatabase(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		const want = "-ERR DB index is out of range"
		c := g.dial()
		c.play("SETNX k me => :1")
		for _, call := range protectedCalls(`"select", 16`) {
			c.eval(call+`return redis.call("setnx", KEYS[1], "me")`, want, "free")
			c.eval(call+checkOwner+deleteKey+"return 1", want, "k", "me")
		}
		c.play("MGET free k => *2 nil $me")
	})
}

func TestUnsupportedScriptCommandIsLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	run(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, g *gateway) {
		for _, source := range []string{
			`redis.call("hset", "k", "f", 1)`,
			`redis.pcall("HSet", "k", "f", 1) redis.pcall("time") redis.pcall("time")`,
			`redis.call("select", 1) redis.call("publish", "c", "m") redis.call("time")`,
		} {
			g.dial().eval(source, "-ERR Unknown Redis command...", "k")
		}
	})
	got := log.String()
	hasBoth := strings.Contains(got, "command=HSET\n") && strings.Contains(got, "command=TIME\n")
	if !hasBoth || strings.Count(got, "unsupported command") != 2 {
		t.Errorf("want one warning each for HSET and TIME, got:\n%s", got)
	}
}

func TestLogOfUnsupportedScriptCommandsIsBounded(t *testing.T) {
	const source = `for i = 1, 50 do redis.pcall(ARGV[1] .. i .. string.rep("x", 500)) end`
	var log bytes.Buffer
	run(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, g *gateway) {
		for _, prefix := range []string{"a", "b", "c"} {
			g.dial().eval(source, "-ERR Unknown Redis command...", "k", prefix)
		}
	})
	if n := strings.Count(log.String(), "unsupported command"); n != 64 {
		t.Errorf("got %d warnings, want 64", n)
	}
	if strings.Contains(log.String(), strings.Repeat("X", 32)) {
		t.Error("the names of the commands are not truncated")
	}
}
