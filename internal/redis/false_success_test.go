package redis

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// The cluster applies a swap, its response is lost, and the key changes before the swap is repeated.
func TestRepeatedSwapDoesNotReportALostLock(t *testing.T) {
	for change, state := range map[string]*wire.KeyState{
		"none": nil, "expired": {}, "other holder": {Token: 9, Owner: "b"}, "native holder": {Token: 9, Owner: "a", Native: true},
	} {
		for _, c := range []struct{ before, command, success, ifLost string }{
			{"PING => +PONG", "SET k a NX PX 1000", "+OK", "-UNKNOWN..."},
			{"PING => +PONG", "MSETNX j a k a", ":1", "-UNKNOWN..."},
			{"PING => +PONG", "EVAL return(redis.call('setnx','k','a')) 0", ":1", "-UNKNOWN..."},
			{"MULTI => +OK\nSETNX k a => +QUEUED", "EXEC", "*1 :1", "-UNKNOWN..."},
			{"SETNX k a => :1", "PEXPIRE k 1000", ":1", "-UNKNOWN..."},
			{"SETNX k a => :1", "DELIFEQ k a", ":1", ":1"},
		} {
			t.Run(change+"/"+c.command, func(t *testing.T) {
				run(t, Config{}, func(t *testing.T, g *gateway) {
					client := g.dial()
					want := c.success
					client.play(c.before)
					g.cluster.setIntercept(func(req wire.SwapRequest) error {
						if g.cluster.apply(req); state != nil && req.Steps[0].Action != wire.SwapCheck {
							g.cluster.put("k", *state)
						}
						return nil
					})
					if state != nil {
						want = c.ifLost
					}
					client.play(c.command + " => " + want)
				})
			})
		}
	}
}

func TestScriptsCatchOnlyTheErrorsOfRedis(t *testing.T) {
	for args, want := range map[string]string{
		`"set", "k", string.rep("v", 300), "NX"`:   "-ERR value is too long...",
		`"setnx", "k", "sema-lock:a"`:              "-ERR values that start...",
		`"setnx", string.rep("k", 600), "a"`:       "-ERR invalid key...",
		`"setnx", "redis-db1/k", "a"`:              "-ERR keys that start...",
		`"set", "k", "a"`:                          "-ERR this is a gateway...",
		`"set", "native", "a", "XX"`:               "-ERR cannot change...",
		`"pexpire", "native", 5`:                   "-ERR cannot change...",
		`"del", "native"`:                          "-ERR cannot change...",
		`"hsetnx", "k", "f", "a"`:                  "-ERR Unknown Redis command...",
		`"mget"` + strings.Repeat(`, fresh()`, 16): "-ERR too many keys...",
		`"set", "k", "a", "NX", "XX"`:              ":1",
		`"pexpire", "k", "soon"`:                   ":1",
		`"get"`:                                    ":1",
	} {
		for _, call := range []string{"redis.pcall(%s)", "pcall(redis.call, %s)"} {
			run(t, Config{}, func(t *testing.T, g *gateway) {
				g.cluster.put("native", wire.KeyState{Token: 9, Owner: "b", Native: true})
				c := g.dial()
				c.eval(`local n = 0 local function fresh() n = n + 1 return n end redis.call("setnx", "first", "a") `+
					fmt.Sprintf(call, args)+" return 1", want, "k")
				if want != ":1" {
					c.play("EXISTS first => :0")
				}
			})
		}
	}
}

func TestExecNeedsEveryRequestedWatch(t *testing.T) {
	const sixteen = "a b c d e f g h i j k l m n o p"
	for _, c := range []struct {
		failed, later string
		runs          bool
	}{
		{"k", "PING => +PONG", false},
		{"k", "WATCH j => +OK", false},
		{"k j", "WATCH k => +OK", false},
		{"k", "SELECT 1 => +OK\nWATCH k => +OK", false},
		{sixteen + " q r", "WATCH " + sixteen + " => +OK\nWATCH q => -ERR too many...", false},
		{"k", "WATCH k => +OK", true},
		{"k j k", "WATCH j => +OK\nWATCH k => +OK", true},
		{"k", "UNWATCH => +OK", true},
	} {
		run(t, Config{}, func(t *testing.T, g *gateway) {
			client := g.dial()
			g.cluster.setHook(func(context.Context) error { return sema.ErrNoLeader })
			client.play("WATCH " + c.failed + " => -TRYAGAIN...")
			g.cluster.setHook(nil)
			client.play(c.later + "\nMULTI => +OK\nSETNX k a => +QUEUED")
			if c.runs {
				client.play("EXEC => *1 :1")
			} else {
				client.play("EXEC => -EXECABORT...\nEXISTS k => :0")
			}
		})
	}
}
