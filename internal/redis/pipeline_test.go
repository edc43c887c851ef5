package redis

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/wire"
)

func encode(args ...string) string {
	elems := make([]resp.Value, len(args))
	for i, arg := range args {
		elems[i] = resp.Bulk(arg)
	}
	return resp.Array(elems...).String()
}

// pipeline is like play, but all commands are waiting before the first one starts.
func (c *client) pipeline(dialog string) {
	c.t.Helper()
	c.send("PING") // the executor blocks until the reply is read
	synctest.Wait()
	var commands, replies []string
	for line := range strings.Lines(strings.TrimSpace(dialog)) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		commands = append(commands, command)
		replies = append(replies, want)
		c.send(strings.Fields(command)...)
	}
	synctest.Wait()
	c.expect("+PONG")
	for i, command := range commands {
		c.check(command, replies[i])
	}
}

// lines formats a line for each number below n.
func lines(n int, format string) (text string) {
	for i := range n {
		text += fmt.Sprintf(format+"\n", i)
	}
	return text
}

func (g *gateway) expectWrites(names string) {
	g.t.Helper()
	g.cluster.edit(func() {
		if got := strings.Join(g.cluster.written, " "); got != names {
			g.t.Errorf("the cluster changed %q, want %q", got, names)
		}
	})
}

func (g *gateway) expectSwaps(want int) {
	g.t.Helper()
	g.cluster.edit(func() {
		if g.cluster.swaps != want {
			g.t.Errorf("%d swaps, want %d", g.cluster.swaps, want)
		}
		g.cluster.swaps = 0
	})
}

func TestFullPipelinePausesReading(t *testing.T) {
	for _, test := range []struct {
		name       string
		size, fits int
		others     bool
	}{
		{name: "many", size: 1, fits: maxPipeline - 1},
		{name: "large", size: maxPipelineBytes / 10, fits: 9},
		{name: "full server", size: smallPipelineBytes / 4, fits: 3, others: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			run(t, Config{}, func(t *testing.T, g *gateway) {
				if test.others {
					g.queuedBytes.Add(maxQueuedBytes)
					defer g.queuedBytes.Add(-maxQueuedBytes)
				}
				release := g.cluster.block()
				c := g.dial()
				c.send("GET", "k")
				text := func(i int) string { return strings.Repeat(string(rune('a'+i%26)), test.size) }
				var sent atomic.Int64
				go func() {
					for i := range 3 * test.fits {
						if _, err := io.WriteString(c, encode("ECHO", text(i))); err == nil {
							sent.Add(1)
						}
					}
				}()
				synctest.Wait()
				if got := int(sent.Load()); got != test.fits+1 { // the reader holds one more
					t.Errorf("the gateway read %d commands, want %d", got, test.fits+1)
				}
				g.dial().play("PING => +PONG")
				release()
				c.expect("nil")
				for i := range 3 * test.fits {
					c.expect("$" + text(i))
				}
			})
		})
	}
}

func TestWaitingCommandsShareSwaps(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		c.pipeline(lines(64, "SETNX k%d a => :1"))
		g.expectSwaps(4)
		c.pipeline(lines(64, "SETNX k0 %d => :0"))
		g.expectSwaps(2)
		c.pipeline(lines(64, "DELIFEQ k%d a => :1"))
		g.expectSwaps(4)
	})
}

func TestBatchGivesEachGrantItsOwnTokenInOrder(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		g.dial().pipeline(`
			GET b => nil
			SETNX a 1 => :1
			SETNX b 1 => :1
			SEMA.TOKEN b 1 => :2
			DEL a => :1
			SETNX a 1 => :1
			SEMA.TOKEN a 1 => :3`)
		g.expectWrites("a b a a")
	})
}

func TestBatchKeepsOrderAfterFailedComparison(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		c := g.dial()
		other := start(t, Config{}, g.cluster).dial()
		other.play("SETNX held x => :1\nSET timed x NX PX 5000 => +OK")
		c.pipeline(`
			SETNX a 1 => :1
			SETNX held 1 => :0
			DELIFEQ held x => :1
			SETNX b 1 => :1
			PERSIST timed => :1
			SETNX c 1 => :1`)
		g.expectWrites("held timed a held b timed c")
	})
}

// The leader may reject a swap that only acquires from its own state, which does not prove that a lock is still held.
func TestReadDoesNotRelyOnRejectedAcquire(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		start(t, Config{}, g.cluster).dial().play("MSETNX a 1 b 1 => :1")
		g.expectSwaps(1)
		g.dial().pipeline("SETNX a 2 => :0\nGET b => $1")
		g.expectSwaps(2)
	})
}

func TestContendedKeyDoesNotFailItsBatch(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		g.cluster.contend("hot")
		g.dial().pipeline("SETNX a 1 => :1\nDEL hot => -TRYAGAIN...\nSETNX b 1 => :1")
		g.expectWrites("a b")
	})
}

func TestRejectedCommandDoesNotFailItsBatch(t *testing.T) {
	for code, err := range map[string]error{
		"NOPERM": sema.ErrDenied, "OOM": sema.ErrFull, "ERR": &sema.CutoffError{Reason: sema.Revoked},
	} {
		run(t, Config{}, func(t *testing.T, g *gateway) {
			g.cluster.setIntercept(func(req wire.SwapRequest) error {
				if slices.ContainsFunc(req.Steps, func(s wire.SwapStep) bool { return s.Name == "bad" }) {
					return err
				}
				return nil
			})
			g.dial().pipeline("SETNX a 1 => :1\nSETNX bad 1 => -" + code + "...\nSETNX b 1 => :1")
			g.expectWrites("a b")
		})
	}
}

func TestOverloadIsNotRetried(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		var tries atomic.Int64
		g.cluster.setHook(func(context.Context) error { tries.Add(1); return sema.ErrOverloaded })
		g.dial().pipeline(lines(32, "SETNX k%d a => -TRYAGAIN..."))
		if tries.Load() != 2 {
			t.Errorf("two batches took %d swaps", tries.Load())
		}
	})
}

func TestWriteWithUnknownOutcomeCannotOvertakeLaterCommands(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		var delayed []wire.SwapRequest
		g.cluster.setIntercept(func(req wire.SwapRequest) error {
			delayed = append(delayed, req)
			return sema.ErrOutcomeUnknown
		})
		c := g.dial()
		c.pipeline("GET j => -TRYAGAIN...\nSETNX k a => -UNKNOWN...\nEVAL x -1 => -ERR Number...")
		c.play("SETNX j a => -TRYAGAIN...")
		g.cluster.setIntercept(nil)
		c.play("DELIFEQ k a => :0")
		for _, req := range delayed {
			g.cluster.apply(req)
		}
		g.expectWrites("")
	})
}

// A program takes and releases 100 locks per second over one connection, and the cluster is down for 20 s.
func TestConnectionRecoversFromOutage(t *testing.T) {
	const rate, down, up, end = 100, time.Second, 21 * time.Second, 24 * time.Second
	run(t, Config{}, func(t *testing.T, g *gateway) {
		began := time.Now()
		c := g.dial()
		g.cluster.setHook(func(ctx context.Context) error {
			delay := 5 * time.Millisecond
			if now := time.Since(began); now >= down {
				delay += max(0, up-now)
			}
			select {
			case <-time.After(delay):
				return nil
			case <-ctx.Done():
				return sema.ErrNoLeader
			}
		})
		due := func(i int) time.Duration { return time.Duration(i) * time.Second / rate }
		go func() {
			for i := 0; due(i) < end; i++ {
				time.Sleep(due(i) - time.Since(began))
				name := fmt.Sprint(i)
				previous := fmt.Sprint(i - rate)
				_, _ = io.WriteString(c, encode("SETNX", name, "a")+encode("DELIFEQ", previous, "a")) // checked by its replies
			}
		}()
		for i := 0; due(i) < end; i++ {
			acquired := c.receive()
			released := c.receive()
			now := time.Since(began)
			failedAfterRecovery := now > up && acquired != ":1" && due(i) > up-DefaultCommandTimeout
			stillBehind := now > up+2*time.Second && now-due(i) > 50*time.Millisecond
			if released == "closed" || failedAfterRecovery || stillBehind {
				t.Fatalf("the commands of %v returned %q and %q at %v", due(i), acquired, released, now)
			}
		}
	})
}

func TestWaitingCommandsTimeOutTogether(t *testing.T) {
	run(t, Config{}, func(t *testing.T, g *gateway) {
		release := g.cluster.block()
		c := g.dial()
		began := time.Now()
		c.pipeline(lines(200, "GET k%d => -TRYAGAIN..."))
		if waited := time.Since(began); waited != DefaultCommandTimeout {
			t.Errorf("the commands waited for %v", waited)
		}
		release()
		c.play("GET k => nil")
	})
}
