package cluster

import (
	"cmp"
	"fmt"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/host"
	"github.com/semanode/sema/internal/telemetry/asynclog"
	"github.com/semanode/sema/internal/telemetry/histogram"
	"github.com/semanode/sema/transport"
)

// A Collector exports a node's counters and state to Prometheus. It reads them on demand, in O(1) plus
// O(n) in the number of open streams, and never blocks on the disk.
//
// Only the leader exports the gauges that only it knows or that are the same on all nodes, so that sums
// over nodes are correct. Counters belong to each node: a former leader still exports what it counted
// as leader.
type metrics struct{ node *Node }

var _ prometheus.Collector = metrics{}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("sema_"+name, help, labels, nil)
}

// The metrics. docs/metrics.md is generated from them.
var (
	descBuild = describe("build_info", "Sema and Go versions of this build. Always 1.", "version", "go")

	descCalls     = describe("calls_total", "Completed requests by source, method and status code. The source is client, peer (forwarded by another node) or process (the embedding program). An acquire that finds the lock busy counts as OK.", "from", "method", "code")
	descCallTook  = describe("call_seconds", "Time from receiving a request to its response.", "from", "method")
	descAcquires  = describe("acquires_total", "Completed acquires, including those that waited in a queue, by status.", "from", "status")
	descOpenCalls = describe("open_calls", "Requests in flight, including those that wait in a queue.", "from")
	descExchanges = describe("open_exchanges", "Open multiplexed streams from clients and forwarding nodes.", "from")

	descGrants      = describe("grants_total", "Locks granted, either immediately or to the first waiter in a queue.", "to")
	descEnded       = describe("holds_ended_total", "Locks that ended, by cause: released (by the holder, or after the minimum hold time), expired (reclaimed for a waiter or a new acquire), swept (after the retention period), forced (by an administrator) or undone (the client left before it learned of the grant).", "how")
	descWaited      = describe("wait_seconds", "Wall-clock time spent in a queue before the grant.")
	descHeld        = describe("hold_seconds", "Wall-clock time from the grant of a lock to its end.")
	descEntrySize   = describe("entry_commands", "Commands per log entry proposed by this node.")
	descEntryTook   = describe("entry_seconds", "Time from proposing a log entry to receiving its results.")
	descOverloaded  = describe("overloaded_total", "Commands rejected because the proposal queue was full.")
	descDisk        = describe("disk_write_seconds", "Time to write and sync log entries, or the Raft term and vote.", "what")
	descDiskSlow    = describe("disk_slow_operations", "Disk operations in progress for more than a tenth of the watchdog timeout.")
	descDiskBytes   = describe("log_store_bytes", "Disk size of the Raft log, term and vote, sampled every 15 s.")
	descSnapshots   = describe("snapshots_total", "Snapshots taken by this node, by result.", "result")
	descSnapshot    = describe("snapshot_bytes", "Size of the last snapshot taken by this node.")
	descSnapshotFor = describe("snapshot_seconds", "Time taken to write the last snapshot. The node keeps serving during that time.")
	descRestores    = describe("snapshot_restores_total", "Snapshots restored by this node, at startup or from the leader.")

	descLogLost = describe("log_lines_lost_total", "Log lines dropped because the log output was too slow or blocked.")

	descState     = describe("raft_state", "1 for the node's current Raft state.", "state")
	descTerm      = describe("raft_term", "Current Raft term.")
	descCommit    = describe("raft_commit_index", "Index of the last log entry known to be committed.")
	descApplied   = describe("raft_applied_index", "Index of the last log entry applied.")
	descLevel     = describe("log_level", "Feature level of the Raft log, raised once all members support a higher one. Below 2, quotas on locks and waiters are not enforced.")
	descContact   = describe("raft_last_contact_seconds", "Time since the last contact with the leader. 0 on the leader.")
	descVoters    = describe("voting_members", "Voting members known to this node.")
	descChanges   = describe("leader_changes_total", "Leader changes seen by this node.")
	descHasLeader = describe("has_leader", "1 if the node has a leader.")
	descReady     = describe("ready", "1 if the node is ready for requests, as reported by /readyz.")

	descUnchecked   = describe("access_unchecked_nodes", "Nodes known to check clients less strictly than others, because they have no access file or require no client certificate. Their clients can bypass access control.")
	descAccessFiles = describe("access_files", "Distinct access files known to be in use in the cluster. With more than one, nodes may authorize requests differently.")

	descHolds       = describe("holds", "Locks held, including released ones within their minimum hold time. Each holder of a name counts once.")
	descNames       = describe("held_names", "Names with at least one holder.")
	descFinished    = describe("finished_holds", "Released locks that are kept until their minimum hold time ends.")
	descTickets     = describe("tickets", "Waiters in all queues.")
	descOverdue     = describe("overdue_holds", "Expired locks not yet reclaimed. Counted every second, or less often if counting would take more than 1% of the time.")
	descQueue       = describe("queue_commands", "Commands in the proposal queue.")
	descQueueMax    = describe("queue_limit_commands", "Capacity of the proposal queue. Further commands are rejected.")
	descStateBytes  = describe("state_bytes", "Memory used by the replicated state: locks, queues and client records.")
	descStateLimit  = describe("state_limit_bytes", "This node's memory limit for the replicated state. The smallest limit of all nodes applies to the cluster. Absent if there is no limit.")
	descWaiting     = describe("waiting_calls", "Requests waiting for a lock at this node.")
	descWaitingMax  = describe("waiting_limit_calls", "Maximum number of requests that can wait for a lock at this node.")
	descDiskFree    = describe("disk_free_bytes", "Free space on the disk of the data directory.")
	descDiskNeeded  = describe("disk_needed_bytes", "Free space below which the disk is considered full.")
	descFull        = describe("full_total", "Acquires that this node rejected as leader for lack of capacity: state memory, one client's half of it, or disk space on a majority of the nodes.", "what")
	descBiggest     = describe("state_biggest_share", "Share of state memory used by the largest client. 0 while the state is small.")
	descClusterTime = describe("cluster_time_seconds", "Cluster time, which advances only while there is a leader.")
	descClockLag    = describe("cluster_time_lag_seconds", "How far the wall clock has advanced beyond the monotonic clock in this leader's term. It grows if the machine is suspended or the wall clock is set.")
	descLease       = describe("lease_age_seconds", "Time since a quorum last confirmed this leader. Once it exceeds the lease, the leader contacts a quorum before it reports a lock as busy. It grows while the cluster is idle.")
)

// registerMetrics registers the node's metrics with Config.Metrics, if that is set.
func (n *Node) registerMetrics() error {
	if n.cfg.Metrics == nil {
		return nil
	}
	if err := n.cfg.Metrics.Register(metrics{n}); err != nil {
		return fmt.Errorf("register metrics: %w; give each node in a process its own registry, or add a label with prometheus.WrapRegistererWith", err)
	}
	n.registered = true
	return nil
}

func (n *Node) unregister() {
	if n.registered {
		n.cfg.Metrics.Unregister(metrics{n})
	}
}

// Describe implements [prometheus.Collector].
func (m metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descBuild, descCalls, descCallTook, descAcquires, descOpenCalls, descExchanges,
		descGrants, descEnded, descWaited, descHeld, descEntrySize, descEntryTook, descOverloaded, descDisk, descDiskSlow, descDiskBytes,
		descSnapshots, descSnapshot, descSnapshotFor, descRestores, descState, descTerm, descCommit, descApplied, descLevel, descContact, descVoters, descChanges,
		descHasLeader, descReady, descLogLost, descUnchecked, descAccessFiles, descCertificate, descCertificateBegin, descHolds, descNames, descFinished, descTickets, descOverdue, descQueue, descQueueMax,
		descStateBytes, descStateLimit, descWaiting, descWaitingMax, descDiskFree, descDiskNeeded, descFull, descBiggest, descClusterTime, descClockLag, descLease} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (m metrics) Collect(ch chan<- prometheus.Metric) {
	out := metricWriter{ch}
	out.gauge(descBuild, 1, cmp.Or(m.node.cfg.Version, buildVersion()), runtime.Version())
	out.calls("client", m.node.counters.clients)
	out.calls("peer", m.node.counters.peers)
	out.calls("process", m.node.counters.inProcess)
	m.work(out)
	m.disk(out)
	m.raft(out)
	m.room(out)
	out.counter(descLogLost, asynclog.Lost(m.node.cfg.Logger, m.node.cfg.AuditLogger))
	m.access(out)
	m.certificates(out)
	if l := m.node.leader.Load(); l != nil {
		m.leader(out, l)
	}
}

// access exports the differences between the nodes' access modes.
func (m metrics) access(out metricWriter) {
	all := transport.AccessControlOf(m.node.memberAccess())
	out.gauge(descUnchecked, float64(len(all.Less)))
	out.gauge(descAccessFiles, float64(all.Files))
}

// work exports the effects of this node's log entries.
func (m metrics) work(out metricWriter) {
	t := m.node.counters
	out.counter(descGrants, t.grantedImmediately.Load(), "free")
	out.counter(descGrants, t.grantedFromQueue.Load(), "line")
	for how := range t.ended {
		out.counter(descEnded, t.ended[how].Load(), endCauseNames[how])
	}
	out.seconds(descWaited, t.waited)
	out.seconds(descHeld, t.held)
	out.histogram(descEntrySize, t.entryCommands, 1)
	out.seconds(descEntryTook, t.entryTook)
	out.counter(descOverloaded, t.overloaded.Load())
}

func (m metrics) disk(out metricWriter) {
	t := m.node.counters
	out.seconds(descDisk, t.logWrites, "log")
	out.seconds(descDisk, t.termWrites, "term")
	out.gauge(descDiskSlow, float64(m.node.store.SlowOperations()))
	if bytes := t.diskBytes.Load(); bytes >= 0 {
		out.gauge(descDiskBytes, float64(bytes))
	}
	s := &t.snapshots
	out.counter(descSnapshots, s.taken.Load(), "ok")
	out.counter(descSnapshots, s.failed.Load(), "failed")
	out.gauge(descSnapshot, float64(s.bytes.Load()))
	out.gauge(descSnapshotFor, time.Duration(s.took.Load()).Seconds())
	out.counter(descRestores, s.restored.Load())
}

// capacity exports the memory and disk space that is available for more locks.
func (m metrics) room(out metricWriter) {
	r := m.node.ownCapacity()
	out.gauge(descStateBytes, float64(r.State))
	if r.StateMost > 0 {
		out.gauge(descStateLimit, float64(r.StateMost))
		out.gauge(descWaiting, float64(r.Waits))
		out.gauge(descWaitingMax, float64(r.WaitsMost))
	}
	if r.DiskNeeded > 0 {
		out.gauge(descDiskFree, float64(r.DiskFree))
		out.gauge(descDiskNeeded, float64(r.DiskNeeded))
	}
	for kind, count := range m.node.capacity.Rejections() {
		out.counter(descFull, count, kind)
	}
}

func (m metrics) raft(out metricWriter) {
	r := m.node.raft
	state := r.State()
	for s := raft.Follower; s <= raft.Shutdown; s++ {
		out.gauge(descState, boolGauge(s == state), stateName(s))
	}
	out.gauge(descTerm, float64(r.CurrentTerm()))
	out.gauge(descCommit, float64(r.CommitIndex()))
	out.gauge(descApplied, float64(r.AppliedIndex()))
	out.gauge(descLevel, float64(m.node.machine.Level()))
	out.gauge(descContact, m.node.sinceContact().Seconds())
	voters := 0
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	out.gauge(descVoters, float64(voters))
	out.counter(descChanges, m.node.counters.leaderChanges.Load())
	leader, _ := m.node.watcher.get()
	out.gauge(descHasLeader, boolGauge(leader.ID != ""))
	out.gauge(descReady, boolGauge(len(m.node.Unready()) == 0))
}

// leader exports the metrics that only the leader has.
func (m metrics) leader(out metricWriter, l *leader) {
	counts := m.node.machine.Counts()
	out.gauge(descHolds, float64(counts.Holds))
	out.gauge(descNames, float64(counts.Names))
	out.gauge(descFinished, float64(counts.Finished))
	out.gauge(descTickets, float64(counts.Tickets))
	if m.node.counters.expiredCountedAt.Load() >= int64(l.clock.start) {
		out.gauge(descOverdue, float64(m.node.counters.expired.Load()))
	}
	out.gauge(descQueue, float64(l.queued.Load()))
	out.gauge(descQueueMax, maxQueued)
	out.gauge(descBiggest, float64(m.node.capacity.LargestShare())/100)
	now := l.clock.now()
	out.gauge(descClusterTime, time.Duration(now).Seconds())
	out.gauge(descClockLag, l.lag().Seconds())
	age := m.node.cfg.Host.Clock.Monotonic() - time.Duration(l.lease.confirmed.Load())
	out.gauge(descLease, age.Seconds())
}

// lag returns how far the wall clock has advanced beyond the monotonic clock during this term. Slewing
// affects both, so the difference changes only if the wall clock is set or the machine is suspended.
func (l *leader) lag() time.Duration { return monotonicZero(l.node.cfg.Host.Clock).Sub(l.startedAt) }

// monotonicZero returns the wall time at which the monotonic clock was zero.
func monotonicZero(c host.Clock) time.Time { return c.Wall().Add(-c.Monotonic()) }

// metricWriter sends values to Prometheus.
type metricWriter struct{ ch chan<- prometheus.Metric }

func (s metricWriter) gauge(d *prometheus.Desc, v float64, labels ...string) {
	s.ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func (s metricWriter) counter(d *prometheus.Desc, v uint64, labels ...string) {
	s.ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
}

func (s metricWriter) seconds(d *prometheus.Desc, h *histogram.Histogram, labels ...string) {
	s.histogram(d, h, float64(time.Second), labels...)
}

func (s metricWriter) histogram(d *prometheus.Desc, h *histogram.Histogram, unit float64, labels ...string) {
	s.snapshot(d, h.Read(), unit, labels...)
}

func (s metricWriter) snapshot(d *prometheus.Desc, read histogram.Snapshot, unit float64, labels ...string) {
	buckets := make(map[float64]uint64, len(read.Upto))
	for bound, n := range read.Upto {
		buckets[float64(bound)/unit] = n
	}
	s.ch <- prometheus.MustNewConstHistogram(d, read.Count, read.Sum/unit, buckets, labels...)
}

func (s metricWriter) calls(from string, c *transport.Calls) {
	for _, m := range c.Read() {
		for code, n := range m.Codes {
			s.counter(descCalls, n, from, m.Method, code)
		}
		s.snapshot(descCallTook, m.Took, float64(time.Second), from, m.Method)
	}
	for status := sema.Acquired; status <= sema.ForcedReleased; status++ {
		s.counter(descAcquires, c.Acquires(status), from, status.String())
	}
	calls, exchanges := c.Open()
	s.gauge(descOpenCalls, float64(calls), from)
	s.gauge(descExchanges, float64(exchanges), from)
}

func boolGauge(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// buildVersion returns the version of this module from the binary's build information.
func buildVersion() string {
	const module = "github.com/semanode/sema"
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "(devel)"
	}
	if info.Main.Path == module && info.Main.Version != "" {
		return info.Main.Version
	}
	for _, dep := range info.Deps {
		if dep.Path == module {
			return dep.Version
		}
	}
	return "(devel)"
}

// countExpired counts the expired locks periodically until the term ends. The deadline heap does not
// reflect renewals, so it reads all deadlines from the state, one page at a time. It uses at most 1% of
// the time.
func (l *leader) countExpired() {
	m, clock := l.node.counters, l.node.cfg.Host.Clock
	pause := time.NewTimer(0)
	defer pause.Stop()
	for {
		select {
		case <-l.ctx.Done():
			return
		case <-pause.C:
		}
		began, expired := clock.Monotonic(), int64(0)
		for next, more := "", true; more && l.ctx.Err() == nil; more = next != "" {
			now := l.clock.now()
			next = l.node.machine.Deadlines(next, deadlinePage, func(d fsm.Deadline) {
				if d.At <= now && !d.Finished {
					expired++
				}
			})
		}
		m.expired.Store(expired)
		m.expiredCountedAt.Store(int64(clock.Raw()))
		pause.Reset(max(time.Second, 100*(clock.Monotonic()-began)))
	}
}
