package memnet_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/internal/testkit/gate"
	"github.com/semanode/sema/internal/testkit/memnet"
	"github.com/semanode/sema/internal/testutil"
)

// stressTest has many connections in use while faults are injected. Each dialling end sends the
// numbers 1, 2, 3 and so on, and the accepting end checks that none is missing.
type stressTest struct {
	t        *testing.T
	net      *memnet.Network
	hosts    []*memnet.Host
	gates    []gate.Gate
	stop     context.Context
	received atomic.Int64
	wg       sync.WaitGroup
}

func TestConnectionsUnderFaults(t *testing.T) {
	testutil.Slow(t)
	t.Run("in virtual time", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { runStressTest(t, testutil.Scale(400, 2000)) })
	})
	t.Run("in real time", func(t *testing.T) { runStressTest(t, testutil.Scale(60, 200)) })
}

func runStressTest(t *testing.T, faults int) {
	seed := rand.Uint64()
	defer func() {
		if t.Failed() {
			t.Logf("seed %d", seed)
		}
	}()
	ctx, stop := context.WithCancel(t.Context())
	c := &stressTest{t: t, net: memnet.New(memnet.Latency{Max: time.Millisecond}, seed), gates: make([]gate.Gate, 4), stop: ctx}
	for i := range c.gates {
		c.hosts = append(c.hosts, c.net.Host(fmt.Sprintf("h%d", i), &c.gates[i]))
	}
	for _, h := range c.hosts {
		c.wg.Go(func() { c.listen(h) })
		for i := range 8 {
			c.wg.Go(func() { c.sendNumbers(h, rand.New(rand.NewPCG(seed, uint64(i)))) })
		}
	}
	c.injectFaults(faults, rand.New(rand.NewPCG(seed, 99)))
	before := c.received.Load()
	testutil.Until(t, "data flows again", func() bool { return c.received.Load() > before+int64(faults) })
	stop()
	_ = c.net.Close()
	c.wg.Wait()
	want(t, "tracked connections", c.net.TrackedConns(), 0)
}

// injectFaults injects one fault after the other, and ends them all.
func (c *stressTest) injectFaults(times int, rng *rand.Rand) {
	pick := func() int { return rng.IntN(len(c.hosts)) }
	var wg sync.WaitGroup
	defer wg.Wait()
	during := func(undo func()) {
		d := time.Duration(rng.IntN(10_000)) * time.Microsecond
		wg.Go(func() { <-time.After(d); undo() })
	}
	for range times {
		i := pick()
		from := fmt.Sprintf("h%d", pick())
		to := fmt.Sprintf("h%d", pick())
		switch rng.IntN(6) {
		case 0:
			during(c.net.Impose(&memnet.Rule{Block: true, Match: oneWay(from, to)}))
		case 1:
			during(c.net.Impose(&memnet.Rule{Delay: time.Millisecond, Jitter: time.Millisecond, Match: oneWay(from, to)}))
		case 2:
			during(c.net.Impose(&memnet.Rule{Loss: 0.01, Match: oneWay(from, to)}))
		case 3:
			c.net.Reset(oneWay(from, to))
		case 4:
			c.hosts[i].Down()
			during(c.hosts[i].Up)
		case 5:
			c.gates[i].Shut()
			during(c.gates[i].Open)
		}
		<-time.After(time.Millisecond)
	}
}

// listen accepts connections until the test ends, and listens again after the machine was down.
func (c *stressTest) listen(h *memnet.Host) {
	for c.stop.Err() == nil {
		l, err := h.Listen(c.stop, ":7")
		if err != nil {
			c.t.Error(err)
			return
		}
		// The network may have been closed just before Listen.
		cancel := context.AfterFunc(c.stop, func() { _ = l.Close() })
		for {
			conn, err := l.Accept()
			if err != nil {
				break
			}
			c.wg.Go(func() { c.expectNumbers(conn) })
		}
		cancel()
		<-time.After(time.Millisecond)
	}
}

// expectNumbers checks that the numbers come in order.
func (c *stressTest) expectNumbers(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	var number [8]byte
	for next := uint64(1); ; next++ {
		if _, err := io.ReadFull(conn, number[:]); err != nil {
			return
		}
		if got := binary.BigEndian.Uint64(number[:]); got != next {
			c.t.Errorf("%v received %d, want %d", conn.LocalAddr(), got, next)
			return
		}
		c.received.Add(1)
	}
}

// sendNumbers connects to one machine after the other and sends numbers.
func (c *stressTest) sendNumbers(h *memnet.Host, rng *rand.Rand) {
	for c.stop.Err() == nil {
		ctx, cancel := context.WithTimeout(c.stop, 20*time.Millisecond)
		conn, err := h.Dial(ctx, fmt.Sprintf("h%d:7", rng.IntN(len(c.hosts))))
		cancel()
		if err != nil {
			<-time.After(time.Millisecond)
			continue
		}
		for number := uint64(1); number < 100 && err == nil; number++ {
			_ = conn.SetWriteDeadline(time.Now().Add(20 * time.Millisecond))
			_, err = conn.Write(binary.BigEndian.AppendUint64(nil, number))
			<-time.After(time.Duration(rng.IntN(1000)) * time.Microsecond)
		}
		if err := errors.Join(conn.SetDeadline(time.Time{}), conn.Close()); err != nil {
			c.t.Error(err)
		}
	}
}
