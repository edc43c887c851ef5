//go:build linux

package conformance

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/driver"
	"github.com/semanode/sema/tests/conformance/internal/judge"
	"github.com/semanode/sema/tests/conformance/internal/nodes"
	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/schedule"
	"github.com/semanode/sema/tests/conformance/protocol"
)

const (
	probeName = "probe"
	// minStall is the delay of a ping from which the driver counts as stalled, and from which a direct read is slow.
	minStall = 100 * time.Millisecond
	// minFailover is the duration of a direct read from which the cluster may have been without a leader. It is the
	// election timeout minus the time between two reads.
	minFailover = 750*time.Millisecond - judge.Interval
)

// meter measures the delays that the clients of a seedRun experience.
type meter struct {
	origin  protocol.Micros
	stopped chan struct{}
	tasks   sync.WaitGroup

	mu       sync.Mutex
	measured judge.Measurements
	stalls   map[*driver.Driver][]judge.Span
	outages  [schedule.Nodes]int // in progress
	lastRead time.Duration       // when a direct read last succeeded
}

// startMeter starts to measure. The caller must call stop, unless there is an error.
func startMeter(ctx context.Context, cluster *nodes.Cluster, subjects []*subject) (*meter, error) {
	acquiring, cancel := context.WithTimeout(ctx, poll.Patience)
	defer cancel()
	token, err := cluster.Observer().Acquire(acquiring, probeName, probeName)
	if err != nil {
		return nil, err
	}
	m := &meter{origin: protocol.Now(), stopped: make(chan struct{}), stalls: map[*driver.Driver][]judge.Span{}}
	m.measured.Nodes = make([]judge.Node, len(cluster.Nodes()))
	for i, node := range cluster.Nodes() {
		renew := func(ctx context.Context) error { return node.RenewThroughProxy(ctx, probeName, token) }
		m.repeat(func(due time.Duration) {
			m.tasks.Go(func() { // a slow probe must not delay the next
				p := judge.Probe{Span: judge.Span{From: due, To: m.now()}}
				if m.worthProbing(i) {
					p = m.probe(ctx, due, renew)
				}
				m.update(func() { m.measured.Nodes[i].Probes = append(m.measured.Nodes[i].Probes, p) })
			})
		})
	}
	read := func(ctx context.Context) error {
		_, err := cluster.Observer().Get(ctx, probeName)
		return err
	}
	m.repeat(func(due time.Duration) {
		p := m.probe(ctx, due, read)
		m.update(func() {
			if !p.OK || p.Length() > minFailover {
				m.measured.Failovers = append(m.measured.Failovers, p.Span)
			}
			m.measured.Reads++
			if p.Length() > minStall {
				m.measured.SlowReads++
			}
			if p.OK {
				m.lastRead = p.To
			}
		})
	})
	for _, s := range subjects {
		m.repeat(func(due time.Duration) {
			s.must(s.driver.Ping(ctx))
			if ping := (judge.Span{From: due, To: m.now()}); ping.Length() > minStall {
				m.update(func() { m.stalls[s.driver] = append(m.stalls[s.driver], ping) })
			}
		})
	}
	return m, nil
}

// repeat calls f in the background until the meter stops. A measurement counts from when it was due, so that it includes
// a stall of the suite.
func (m *meter) repeat(f func(due time.Duration)) {
	m.tasks.Go(func() {
		for due := time.Duration(0); !closed(m.stopped); time.Sleep(judge.Interval) {
			f(due)
			due = m.now() + judge.Interval
		}
	})
}

func (m *meter) probe(ctx context.Context, due time.Duration, call func(context.Context) error) judge.Probe {
	ctx, cancel := context.WithTimeout(ctx, judge.MaxResponseTime)
	defer cancel()
	err := call(ctx)
	return judge.Probe{Span: judge.Span{From: due, To: m.now()}, OK: err == nil}
}

// worthProbing reports whether a probe could show that the node works. Other probes count as failed without being sent.
// They would pile up, each with new connections, and keep an overloaded machine from recovering.
func (m *meter) worthProbing(node int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.outages[node] == 0 && m.now()-m.lastRead < judge.Spare
}

// beginOutage records an outage of a node that lasts until end is called.
func (m *meter) beginOutage(node int) (end func()) {
	from := m.now()
	m.update(func() { m.outages[node]++ })
	return func() {
		m.update(func() {
			m.outages[node]--
			m.measured.Nodes[node].Outages = append(m.measured.Nodes[node].Outages, judge.Span{From: from, To: m.now()})
		})
	}
}

func (m *meter) update(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *meter) now() time.Duration                      { return m.offset(protocol.Now()) }
func (m *meter) offset(at protocol.Micros) time.Duration { return (at - m.origin).Duration() }

// stop ends the measurements, once they cover a renewal that has just started.
func (m *meter) stop() {
	const tail = 3 * time.Second
	time.Sleep(tail)
	close(m.stopped)
	m.tasks.Wait()
	for _, n := range m.measured.Nodes {
		slices.SortFunc(n.Probes, func(a, b judge.Probe) int { return cmp.Compare(a.From, b.From) })
	}
}

// measurements returns those for one driver. The meter must have stopped.
func (m *meter) measurements(d *driver.Driver) judge.Measurements {
	measured := m.measured
	measured.Stalls = m.stalls[d]
	return measured
}
