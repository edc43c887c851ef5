package redis

import (
	"fmt"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/wire"
)

// The scripts in this file have the key "k" and the argument "me".
const (
	checkOwner = `if redis.call("get", KEYS[1]) ~= ARGV[1] then return 0 end `
	deleteKey  = `redis.call("del", KEYS[1]) `
)

// protectedCalls returns each way in which a script can call a command and catch its error.
func protectedCalls(args string) []string {
	return []string{
		fmt.Sprintf(`redis.pcall(%s) `, args),
		fmt.Sprintf(`pcall(redis.call, %s) `, args),
		fmt.Sprintf(`xpcall(function() redis.call(%s) end, tostring) `, args),
	}
}

// optionalCommands have an error only in the gateway, and cannot acquire or extend a lock.
var optionalCommands = []string{
	`"lpush", "k:signal", 1`,
	`"xadd", "events", "*", "released", KEYS[1]`,
	`"hdel", "holders", KEYS[1]`,
	`"srem", "locks", KEYS[1]`,
	`"zrem", "waiters", ARGV[1]`,
	`"incr", "releases"`,
	`"time"`,
	`"module.with.a.long.name"`,
	`"del", "native"`,
	`"del", ""`,
	`"get", string.rep("k", 600)`,
	`"exists", 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17`,
}

// failingAcquires have an error only in the gateway. On Redis, the caller would hold a lock afterwards.
var failingAcquires = []string{
	`"set", "next", string.rep("v", 300), "NX"`,
	`"set", "next", "me"`,
	`"setnx", string.rep("k", 600), "me"`,
	`"msetnx", "next", "sema-lock:me"`,
	`"pexpire", "native", 5`,
	`"setex", "next", 5, "me"`,
	`"PSETEX", "next", 5, "me"`,
	`"getset", "next", "me"`,
	`"hsetnx", "next", "owner", "me"`,
	`"renamenx", "spare", "next"`,
	`"expireat", "next", 4102444800`,
}

// expectScript runs a script while "k" has the given value, and checks its reply and whether it released "k".
func expectScript(t *testing.T, value, source, want string, released bool) {
	t.Helper()
	run(t, Config{}, func(t *testing.T, g *gateway) {
		g.cluster.put("native", wire.KeyState{Token: 900, Owner: "b", Native: true})
		// The second gateway has no guess for the key, so its first run of the script takes another path.
		for _, via := range []*gateway{g, start(t, Config{}, g.cluster)} {
			c := g.dial()
			c.play("MSETNX k " + value + " other me => :1")
			via.dial().eval(source, want, "k", "me")
			c.send("DEL", "k")
			if released {
				c.check("DEL after "+source, ":0")
			} else {
				c.check("DEL after "+source, ":1")
			}
			c.play("TTL other => :-1\nDEL other next => :1")
		}
	})
}

func TestReleaseScriptSurvivesOptionalCommands(t *testing.T) {
	for _, args := range optionalCommands {
		for _, optional := range protectedCalls(args) {
			expectScript(t, "me", checkOwner+deleteKey+optional+"return 1", ":1", true)
			expectScript(t, "me", checkOwner+optional+deleteKey+"return 1", ":1", true)
			expectScript(t, "me", checkOwner+optional+deleteKey+optional+"return 1", ":1", true)
			expectScript(t, "rival", deleteKey+optional+"return 1", ":1", true) // a forced release
			expectScript(t, "rival", checkOwner+deleteKey+optional+"return 1", ":0", false)
		}
	}
	const signal = `redis.pcall("lpush", "k:signal", 1) redis.pcall("pexpire", "k:signal", 1000) `
	expectScript(t, "me", checkOwner+deleteKey+signal+"return 1", ":1", true)
	expectScript(t, "me", `redis.pcall("type", KEYS[1]) `+checkOwner+deleteKey+"return 1", ":1", true)
}

func TestGatewayErrorFailsAScriptThatIsNotOnlyARelease(t *testing.T) {
	const failure = "-ERR ..."
	for _, args := range failingAcquires {
		for _, acquire := range protectedCalls(args) {
			expectScript(t, "me", checkOwner+deleteKey+acquire+"return 1", failure, false)
			expectScript(t, "me", checkOwner+acquire+deleteKey+"return 1", failure, false)
			expectScript(t, "me", checkOwner+deleteKey+`redis.pcall("time") `+acquire+"return 1", failure, false)
		}
	}
	for _, args := range optionalCommands {
		for _, optional := range protectedCalls(args) {
			expectScript(t, "me", optional+"return 1", failure, false)
			expectScript(t, "rival", optional+deleteKey+"return 1", failure, false) // the error may have decided
			for _, write := range []string{
				`redis.call("setnx", "next", "me") `,
				`redis.call("pexpire", "other", 5000) `,
				`redis.call("set", "other", "successor") `,
			} {
				expectScript(t, "me", checkOwner+deleteKey+write+optional+"return 1", failure, false)
			}
		}
		uncaught := fmt.Sprintf(`redis.call(%s) `, args)
		expectScript(t, "me", checkOwner+deleteKey+uncaught+"return 1", failure, false)
	}
	expectScript(t, "me", checkOwner+deleteKey+`redis.pcall("hset", KEYS[1], "me", 1) return 1`, failure, false)
	expectScript(t, "me", checkOwner+deleteKey+`redis.pcall("time") while true do end`, failure, false)
}

func TestScriptsCanPublish(t *testing.T) {
	for _, command := range []string{"publish", "SPUBLISH"} {
		args := fmt.Sprintf(`%q, KEYS[1], "free"`, command)
		for _, publish := range append(protectedCalls(args), "redis.call("+args+") ") {
			expectScript(t, "me", checkOwner+deleteKey+publish+"return 1", ":1", true)
			expectScript(t, "me", publish+"return 1", ":1", false)
		}
		expectScript(t, "me", "return redis.call("+args+")", ":0", false)
	}
	run(t, Config{}, func(t *testing.T, g *gateway) {
		g.dial().play("PUBLISH k free => -ERR unknown command...\nSUBSCRIBE k => -ERR unknown command...")
	})
}

func TestEachScriptOfATransactionMustBeARelease(t *testing.T) {
	const (
		release = checkOwner + deleteKey + `redis.pcall("lpush", "signal", 1) return 1`
		acquire = `redis.pcall("hset", KEYS[1], "me", 1) return 1`
	)
	eval := func(source, key string) []string { return []string{"EVAL", source, "1", key, "me"} }
	for _, c := range []struct {
		first, second []string
		want          string
	}{
		{eval(release, "k"), eval(release, "j"), "*2 :1 :1"},
		{eval(release, "k"), eval("return 2", "j"), "*2 :1 :2"},
		{strings.Fields("SETNX next me"), eval(release, "k"), "*2 :1 :1"},
		{eval(release, "k"), eval(acquire, "next"), "-EXECABORT..."},
		{strings.Fields("DEL k"), eval(acquire, "next"), "-EXECABORT..."},
	} {
		run(t, Config{}, func(t *testing.T, g *gateway) {
			client := g.dial()
			client.play("MSETNX k me j me => :1\nMULTI => +OK")
			for _, command := range [][]string{c.first, c.second} {
				client.send(command...)
				client.expect("+QUEUED")
			}
			client.play("EXEC => " + c.want)
		})
	}
}
