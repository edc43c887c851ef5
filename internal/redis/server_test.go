package redis

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

func TestAuthentication(t *testing.T) {
	run(t, Config{Password: "secret"}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.play(`
			SETNX k a => -NOAUTH Authentication required.
			EVAL x 0 => -NOAUTH...
			HELLO 3 => -NOAUTH HELLO must be called...
			AUTH secre => -WRONGPASS...
			AUTH admin secret => -WRONGPASS...
			HELLO 3 AUTH default wrong => -WRONGPASS...
			PING => -NOAUTH...
			AUTH secret => +OK
			GET k => nil`)
		g.dial().play("HELLO 3 AUTH default secret => %7...\nGET k => _")
		time.Sleep(2 * authTimeout)
		c.play("ECHO " + strings.Repeat("a", 2*authLimits.MaxBytes) + " => $aaa...")
	})
}

func TestLimitsBeforeAuthentication(t *testing.T) {
	run(t, Config{Password: "secret", MaxConnections: 2}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.write("*2\r\n$4\r\nAUTH\r\n$5000\r\n")
		c.expect("-ERR Protocol error...")
		c.expect("closed")

		c = g.dial()
		c.play(strings.Repeat("AUTH guess => -WRONGPASS...\n", maxAuthCommands))
		c.expect("closed")

		began := time.Now()
		g.dial().expect("closed")
		if waited := time.Since(began); waited != authTimeout {
			t.Errorf("a silent connection was closed after %v", waited)
		}

		synctest.Wait()
		first := g.dial()
		first.play("AUTH secret => +OK")
		silent := g.dial()
		g.dial().play("AUTH secret => +OK")
		silent.expect("closed")
		first.play("PING => +PONG")
	})
}

func (c *client) write(raw string) {
	c.t.Helper()
	if _, err := io.WriteString(c, raw); err != nil {
		c.t.Fatal(err)
	}
}

func TestConnectionLimit(t *testing.T) {
	run(t, Config{MaxConnections: 1}, func(t *testing.T, g *gateway) {
		c := g.dial()
		g.dial().expect("-ERR max number of clients reached")
		c.play("QUIT => +OK")
		synctest.Wait()
		g.dial().play("PING => +PONG")
	})
}

func TestProtocolErrorsEndTheConnection(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		for _, raw := range []string{"POST / HTTP/1.1\r\n", "*1\r\n$999999999\r\n", "*999999\r\n", "*1\r\n*1\r\n"} {
			c := g.dial()
			c.write("*1\r\n$4\r\nPING\r\n" + raw + "*3\r\n$5\r\nSETNX\r\n$1\r\nk\r\n$1\r\na\r\n")
			c.expect("+PONG")
			c.expect("-ERR Protocol error...")
			c.expect("closed")
		}
		g.dial().play("EXISTS k => :0")
	})
}

func TestClientThatDoesNotReadIsDisconnected(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.send("PING")
		g.dial().play("PING => +PONG")
		time.Sleep(writeTimeout + time.Second)
		c.expect("closed")
	})
}

func TestOnlyHoldersBypassWaitingScripts(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		began := time.Now()
		c.eval("return 1", ":1", "k")
		c.eval(releaseScript, ":0", "k", "a")
		for range cap(g.scriptSlots.admitted) {
			g.scriptSlots.admitted <- struct{}{}
		}
		c.pipeline(strings.Repeat("EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 => -TRYAGAIN...\n", 3) + "SETNX k a => :1")
		if waited := time.Since(began); waited != DefaultCommandTimeout/2 {
			t.Errorf("a batch waited for %v", waited)
		}
		c.eval(releaseScript, "-TRYAGAIN...", "k", "b")
		c.eval(releaseScript, ":1", "k", "a")
		<-g.scriptSlots.admitted
		c.eval("return 1", ":1", "k")
	})
}

func TestConcurrentScriptsAreLimited(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		for range cap(g.scriptSlots.running) {
			g.scriptSlots.running <- struct{}{}
		}
		c := g.dial()
		other := g.dial()
		c.send("EVAL", `return redis.call("setnx", "k", "a")`, "0")
		synctest.Wait()
		other.play("EXISTS k => :0")
		<-g.scriptSlots.running
		c.expect(":1")
	})
}

func TestShutdownFinishesCommandsInProgress(t *testing.T) {
	run(t, Config{Password: "secret"}, func(t *testing.T, g *gateway) {
		busy := g.dial()
		idle := g.dial()
		unauthenticated := g.dial()
		busy.play("AUTH secret => +OK")
		idle.play("AUTH secret => +OK")
		release := g.cluster.block()
		busy.send("SETNX", "a", "1")
		synctest.Wait()
		busy.send("SETNX", "b", "1")
		synctest.Wait()
		began := time.Now()
		done := make(chan error)
		go func() { done <- g.Shutdown(t.Context()) }()
		idle.expect("closed")
		unauthenticated.expect("closed")
		if err := g.Ready(t.Context()); !errors.Is(err, errShuttingDown) {
			t.Errorf("Ready during shutdown: %v", err)
		}
		release()
		busy.expect(":1")
		busy.expect("closed")
		if err := <-done; err != nil || time.Since(began) != 0 || g.cluster.swaps != 1 {
			t.Errorf("Shutdown returned %v after %v and %d swaps", err, time.Since(began), g.cluster.swaps)
		}
	})
}

func TestShutdownEndsWithItsContext(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		g.cluster.block()
		g.dial().send("GET", "k")
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		if err := g.Shutdown(ctx); !errors.Is(err, context.DeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("Shutdown returned %v after %v", err, time.Since(began))
		}
	})
}

// restricted is a cluster whose access file denies the name that Ready reads.
type restricted struct {
	leader bool
}

func (restricted) Swap(context.Context, wire.SwapRequest) (wire.SwapResult, error) {
	return wire.SwapResult{}, sema.ErrDenied
}

func (r restricted) Status(context.Context, wire.StatusRequest) (sema.ClusterStatus, error) {
	return sema.ClusterStatus{Nodes: []sema.NodeStatus{{}, {Leader: r.leader}}}, nil
}

func TestReady(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		if err := errors.Join(g.Ready(t.Context()), g.Ready(t.Context())); err != nil || g.cluster.swaps != 1 {
			t.Errorf("two checks returned %v after %d swaps", err, g.cluster.swaps)
		}
		g.cluster.setHook(func(context.Context) error { return sema.ErrUpgrading })
		time.Sleep(probeInterval)
		if err := g.Ready(t.Context()); !errors.Is(err, sema.ErrUpgrading) {
			t.Errorf("Ready returned %v", err)
		}
		for _, leader := range []bool{false, true} {
			server, err := Open(Config{Backend: restricted{leader: leader}})
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(server.Ready(t.Context()), server.Close()); (err == nil) != leader {
				t.Errorf("with leader=%v, Ready returned %v", leader, err)
			}
		}
	})
}

// The leader serves any other read without its disks, and the gateway would stay ready while no write can succeed.
func TestReadinessProbeGoesThroughTheLog(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		var probe wire.SwapRequest
		g.cluster.setIntercept(func(req wire.SwapRequest) error { probe = req; return nil })
		if err := g.Ready(t.Context()); err != nil || !probe.Retry {
			t.Errorf("Ready returned %v after the swap %+v, want a retry", err, probe)
		}
	})
}

func TestMetrics(t *testing.T) {
	registry := prometheus.NewPedanticRegistry()
	run(t, Config{Metrics: registry}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.play("SETNX k a => :1\nSETNX k a => :0\nINCR k => -ERR...")
		g.cluster.block()
		c.play("DEL k => -UNKNOWN...")
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]float64{}
		for _, family := range families {
			for _, metric := range family.Metric {
				name := strings.TrimPrefix(family.GetName(), "sema_redis_")
				for _, label := range metric.Label {
					name += " " + label.GetValue()
				}
				got[name] = metric.GetCounter().GetValue() + metric.GetGauge().GetValue()
			}
		}
		for name, want := range map[string]float64{
			"commands_total setnx ok": 2, "commands_total unsupported error": 1, "failures_total outcome_unknown": 1,
			"swaps_total applied": 1, "swaps_total conflict": 1, "swaps_total error": 1, "connections": 1,
		} {
			if got[name] != want {
				t.Errorf("%s is %v, want %v", name, got[name], want)
			}
		}
	})
	if families, err := registry.Gather(); err != nil || len(families) != 0 {
		t.Errorf("%d metrics remain after Close: %v", len(families), err)
	}
}
