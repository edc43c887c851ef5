package cluster

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/cluster/internal/metrics"
)

// maxMetricsLocks bounds the number of series that [Config.MetricsLocks] creates.
const maxMetricsLocks = 100

func validateMetricsLocks(locks map[string]int) error {
	if len(locks) > maxMetricsLocks {
		return member.Invalid("metrics-locks", fmt.Sprintf("%d names", len(locks)), fmt.Sprintf("at most %d", maxMetricsLocks))
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(locks)) {
		if invalid, ok := errors.AsType[*sema.InvalidError](sema.ValidateName(name)); ok {
			errs = append(errs, member.Invalid("metrics-locks", invalid.Value, "a name of "+invalid.Limit))
		} else if locks[name] < 0 {
			errs = append(errs, member.Invalid("metrics-locks", fmt.Sprintf("%s=%d", name, locks[name]), "0 or more holders"))
		}
	}
	return errors.Join(errs...)
}

// registerMetrics registers the node's metrics with Config.Metrics, if that is set.
func (n *Node) registerMetrics() error {
	if n.cfg.Metrics == nil {
		return nil
	}
	c := &metrics.Collector{
		Version: n.cfg.Version, Counters: n.counters, Raft: n.raft, Store: n.store, Machine: n.machine, Capacity: n.capacity,
		History: &n.history.Stats, Loggers: []hclog.Logger{n.cfg.Logger, n.cfg.AuditLogger}, Sample: n.sampleMetrics,
		ExpectedHolders: n.cfg.MetricsLocks,
	}
	if err := n.cfg.Metrics.Register(c); err != nil {
		return fmt.Errorf("register metrics: %w; give each node in a process its own registry, "+
			"or add a label with prometheus.WrapRegistererWith", err)
	}
	n.collector = c
	return nil
}

func (n *Node) sampleMetrics() metrics.Sample {
	current, _ := n.watcher.get()
	peer, client, _ := n.certificates.chains()
	callBytes, callRejections := n.waits.CallMemory()
	return metrics.Sample{
		Leader: n.leader.Load(), HasLeader: current.ID != "", Ready: len(n.Unready()) == 0, SinceContact: n.sinceContact(),
		Capacity: n.capacityCheck.own(), Access: n.accessModes.all(),
		PeerCert: peer.FirstToExpire(), ClientCert: client.FirstToExpire(),
		Quarantined: errors.Is(n.Err(), ErrQuarantined), CallBytes: callBytes, CallRejections: callRejections,
		AccessFileRejected: n.accessFileRejected(),
		StaleIssuers:       n.staleIssuers(),
	}
}
