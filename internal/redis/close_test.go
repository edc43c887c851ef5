package redis

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

func TestOnlyOwnerReleasesRunAfterClose(t *testing.T) {
	eval := func(source string, args ...string) string {
		return encode(append([]string{"EVAL", source, "2", "k", "j"}, args...)...)
	}
	for _, test := range []struct{ name, commands, writes string }{
		{"script", eval(releaseScript, "a"), "k"},
		{"script of two keys", eval(`for _, k in ipairs(KEYS) do redis.call("delifeq", k, ARGV[1]) end`, "a"), "k j"},
		{"script that reads the TTL", eval(`if redis.call("pttl", KEYS[1]) < 0 then redis.call("delifeq", KEYS[1], ARGV[1]) end`, "a"), "k"},
		{"DELIFEQ", encode("DELIFEQ", "j", "a") + encode("DELEX", "k", "IFEQ", "a"), "j k"},
		{"transaction", encode("MULTI") + encode("DELIFEQ", "k", "a") + encode("EXEC"), "k"},
		{"behind other commands", encode("DEL", "j") + encode("SETNX", "new", "a") + encode("PING") + encode("DELIFEQ", "k", "a"), "k"},

		{"other owner", eval(releaseScript, "b"), ""},
		{"other database", encode("SELECT", "1") + encode("DELIFEQ", "k", "a"), ""},
		{"after QUIT", encode("QUIT") + encode("DELIFEQ", "k", "a"), ""},
		{"DEL", encode("DEL", "k") + encode("DEL", "k", "a"), ""},
		{"IFNE", encode("DELEX", "k", "IFNE", "b"), ""},
		{"extension", encode("SET", "k", "a", "IFEQ", "a", "PX", "1") + encode("PEXPIRE", "k", "0"), ""},
		{"replacement", encode("SET", "k", "b", "IFEQ", "a"), ""},
		{"script without comparison", eval(`redis.call("get", KEYS[1]) redis.call("del", KEYS[1])`, "a"), ""},
		{"script that compares another key", eval(`if redis.call("get", KEYS[1]) == ARGV[1] then redis.call("del", unpack(KEYS)) end`, "a"), ""},
		{"script that compares the length", eval(`if #redis.call("get", KEYS[1]) == 1 then redis.call("del", KEYS[1]) end`, "b"), ""},
		{"transaction with DEL", encode("WATCH", "k") + encode("MULTI") + encode("DELIFEQ", "j", "a") + encode("DEL", "k") + encode("EXEC"), ""},
		{"transaction without EXEC", encode("MULTI") + encode("DELIFEQ", "k", "a"), ""},
	} {
		for _, seen := range []bool{false, true} { // whether the gateway has seen the locks before the close
			t.Run(test.name, func(t *testing.T) {
				run(t, Config{}, func(t *testing.T, g *gateway) {
					holder := g
					writes := test.writes
					if !seen {
						holder = start(t, Config{}, g.cluster)
						writes = ""
					}
					holder.dial().play("MSETNX k a j a => :1")
					release := g.cluster.block()
					c := g.dial()
					c.write(encode("GET", "k") + test.commands)
					synctest.Wait()
					c.Close()
					synctest.Wait()
					release()
					synctest.Wait()
					g.expectWrites(strings.TrimSpace("k j " + writes))
				})
			})
		}
	}
}

func TestDroppedReleaseIsLogged(t *testing.T) {
	for sameGateway, want := range map[bool]int{true: 0, false: 1} {
		var log testutil.Buffer
		run(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, func(t *testing.T, g *gateway) {
			holder := g
			if !sameGateway {
				holder = start(t, Config{}, g.cluster)
			}
			holder.dial().play("MSETNX k a j a => :1")
			release := g.cluster.block()
			c := g.dial()
			c.write(encode("DELIFEQ", "k", "a") + encode("DELIFEQ", "j", "a"))
			synctest.Wait()
			c.Close()
			synctest.Wait()
			release()
			synctest.Wait()
		})
		if got := strings.Count(log.String(), "wait for the reply"); got != want {
			t.Errorf("same gateway=%v: got %d warnings, want %d:\n%s", sameGateway, got, want, log.String())
		}
	}
}

// After a timeout, redsync sends a release, closes that connection if the release times out too, and then tries to
// acquire with the same value. Other libraries count it as an acquire if they can extend a key that has their value.
func TestReleaseAfterCloseSparesLaterAcquire(t *testing.T) {
	for name, test := range map[string]struct{ before, after string }{
		"first grant":  {"GET k => nil", "SETNX k a => :1"},
		"second grant": {"SETNX k a => :1", "DEL k => :1\nSETNX k a => :1"},
		"extension":    {"SETNX k a => :1", "SET k a IFEQ a EX 60 => +OK"},
	} {
		for _, sameGateway := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/same gateway=", sameGateway), func(t *testing.T) {
				run(t, Config{}, func(t *testing.T, g *gateway) {
					c := g.dial()
					next := g.dial()
					if !sameGateway {
						next = start(t, Config{}, g.cluster).dial()
					}
					c.play(test.before)
					release := g.cluster.block()
					c.write(encode("GET", "j") + encode("PING") + encode("DELIFEQ", "k", "a"))
					synctest.Wait()
					c.Close()
					synctest.Wait()
					g.cluster.setHook(nil)
					next.play(test.after)
					release()
					synctest.Wait()
					next.play("GET k => $a")
				})
			})
		}
	}
}

func TestReleaseAfterCloseIsNotAffectedByPolling(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		other := g.dial()
		c.play("MSETNX j a k a => :1")
		release := g.cluster.block()
		c.write(encode("DELIFEQ", "j", "a") + encode("PING") + encode("DELIFEQ", "k", "a"))
		c.Close()
		synctest.Wait()
		g.cluster.setHook(nil)
		other.play("SETNX k b => :0")
		release()
		synctest.Wait()
		other.play("EXISTS j k => :0")
	})
}

func TestInterruptedReleaseDoesNotRunTwice(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		other := g.dial()
		c.play("SETNX k a => :1")
		lost := make(chan struct{})
		g.cluster.setIntercept(func(req wire.SwapRequest) error {
			g.cluster.setIntercept(nil)
			g.cluster.apply(req)
			<-lost
			return sema.ErrOutcomeUnknown
		})
		c.send("DELIFEQ", "k", "a")
		synctest.Wait()
		other.play("SETNX k a => :1")
		c.Close()
		synctest.Wait()
		close(lost)
		synctest.Wait()
		other.play("GET k => $a")
	})
}

func TestReleasesAfterCloseHaveOneTimeout(t *testing.T) {
	run(t, Config{MaxConnections: 1}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.play("SETNX k a => :1")
		g.cluster.block()
		c.write(strings.Repeat(encode("DELIFEQ", "k", "a")+encode("PING"), 10))
		c.Close()
		time.Sleep(DefaultCommandTimeout)
		synctest.Wait()
		g.dial().play("PING => +PONG")
	})
}
