package dispatch

import (
	"path"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/telemetry/histogram"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Calls counts the requests of the sema.v1.Sema and sema.v1.Swapper services, over any protocol. A nil Calls counts
// nothing.
type Calls struct {
	methods  []*methodCalls                         // by command index; nil for a command that is not counted
	acquires [sema.ForcedReleased + 1]atomic.Uint64 // by status
	open     atomic.Int64
	streams  atomic.Int64
}

type methodCalls struct {
	name    string
	codes   [wire.CallCodes]atomic.Uint64
	latency *histogram.Histogram
}

// NewCalls returns a Calls with all counters at zero.
func NewCalls() *Calls {
	c := &Calls{methods: make([]*methodCalls, len(commands))}
	for _, cmd := range commands {
		service, name := path.Split(cmd.method)
		lockMethod := service == "/"+semav1.Sema_ServiceDesc.ServiceName+"/" && !cmd.external
		if cmd == cmdSwap || lockMethod {
			c.methods[cmd.index] = &methodCalls{name: name, latency: histogram.Durations(
				250*time.Microsecond, 500*time.Microsecond, time.Millisecond, 2500*time.Microsecond, 5*time.Millisecond,
				10*time.Millisecond, 25*time.Millisecond, 50*time.Millisecond, 100*time.Millisecond, 250*time.Millisecond,
				500*time.Millisecond, time.Second, 2500*time.Millisecond, 5*time.Second, 10*time.Second)}
		}
	}
	return c
}

// CallsOf holds the statistics of one method.
type CallsOf struct {
	Method string             // the protocol's method name, such as "Acquire"
	Codes  map[string]uint64  // number of calls by result code; always includes "OK"
	Took   histogram.Snapshot // nanoseconds from reading the request to the response
}

// Read returns the statistics of each method.
func (c *Calls) Read() []CallsOf {
	var all []CallsOf
	for _, m := range c.methods {
		if m == nil {
			continue
		}
		of := CallsOf{Method: m.name, Codes: map[string]uint64{}, Took: m.latency.Read()}
		for code := range m.codes {
			if n := m.codes[code].Load(); n > 0 || code == 0 {
				of.Codes[wire.CodeName(code)] += n
			}
		}
		all = append(all, of)
	}
	return all
}

// Acquires returns the number of Acquire and Wait calls that returned the given status.
func (c *Calls) Acquires(s sema.Status) uint64 { return c.acquires[s].Load() }

// Open returns the numbers of pending calls and open Exchange streams.
func (c *Calls) Open() (calls, exchanges int) { return int(c.open.Load()), int(c.streams.Load()) }

// of returns the counters of a command, or nil if it is not counted.
func (c *Calls) of(cmd *command) *methodCalls {
	if c == nil || cmd.external {
		return nil
	}
	return c.methods[cmd.index]
}

func (c *Calls) begin(cmd *command) {
	if c.of(cmd) != nil {
		c.open.Add(1)
	}
}

// end runs before the response is sent, so that a client that has its response finds it counted.
func (c *Calls) end(cmd *command, err error, received time.Time) {
	if m := c.of(cmd); m != nil {
		m.codes[wire.CodeNumber(err)].Add(1)
		m.latency.Observe(int64(time.Since(received)))
		c.open.Add(-1)
	}
}

func (c *Calls) countAcquire(s sema.Status) {
	if c != nil && int(s) < len(c.acquires) {
		c.acquires[s].Add(1)
	}
}

func (c *Calls) countStreams(delta int64) {
	if c != nil {
		c.streams.Add(delta)
	}
}
