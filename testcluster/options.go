package testcluster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema/cluster"
)

// Options configures a test cluster. The zero value gives three nodes with in-memory disks and a
// network latency of 0.2 to 1 ms.
type Options struct {
	// Nodes is the number of nodes, named n1 to n<Nodes>. The default is 3.
	Nodes int
	// OnDisk makes nodes use a real log store with files under tb.TempDir(). A killed node then loses
	// nothing, because only in-memory disks can lose unsynced data.
	OnDisk bool
	// LogStore is the log store for OnDisk. The default is [cluster.DefaultLogStore].
	LogStore cluster.LogStore
	// MinLatency and MaxLatency bound the network latency when no fault is active. If both are zero,
	// they default to 0.2 ms and 1 ms.
	MinLatency, MaxLatency time.Duration
	// ElectionTimeout is the nodes' election timeout. The default is [cluster.ElectionTimeout]. A test
	// spends most of its real time on messages between idle nodes, about 30 per node and election
	// timeout, so a longer timeout makes virtual time pass faster.
	ElectionTimeout time.Duration
	// Tune, if set, can modify each node's configuration before the node starts.
	Tune func(*cluster.Config)
	// Seed determines which faults are injected, when and where, how long holders are paused, and the
	// network latency. If it is zero, each run uses a different seed and so covers different cases.
	// Leave it zero in tests that you commit.
	//
	// A failing test prints its seed ("seed 42"). To reproduce the failure, set Seed and run the test
	// several times (-count 20). The same seed gives the same schedule but not the same run, because
	// Raft's timers and goroutine scheduling remain random.
	Seed uint64
	// LogLevel is the level of the node logs that a failing test prints. The default is Info.
	LogLevel hclog.Level
}

// within returns an error if an option is outside [low, high].
func within[T int | time.Duration](name string, value, low, high T) error {
	if value < low || value > high {
		return fmt.Errorf("testcluster: %s is %v: want %v to %v", name, value, low, high)
	}
	return nil
}

const (
	maxWorkers  = 1000
	maxDuration = 10_000 * time.Hour
)

// maxNodes limits the size of a cluster. Raft gains nothing from more nodes.
const maxNodes = 9

func (o Options) withDefaults() (Options, error) {
	o.Nodes = cmp.Or(o.Nodes, 3)
	if err := within("Nodes", o.Nodes, 1, maxNodes); err != nil {
		return o, err
	}
	if o.MinLatency == 0 && o.MaxLatency == 0 {
		o.MinLatency, o.MaxLatency = 200*time.Microsecond, time.Millisecond
	}
	if o.MinLatency < 0 || o.MaxLatency < o.MinLatency {
		return o, fmt.Errorf("testcluster: MinLatency is %v and MaxLatency is %v: want 0 <= MinLatency <= MaxLatency", o.MinLatency, o.MaxLatency)
	}
	o.ElectionTimeout = cmp.Or(o.ElectionTimeout, cluster.ElectionTimeout)
	o.Seed = cmp.Or(o.Seed, rand.Uint64N(1<<32)+1)
	o.LogLevel = cmp.Or(o.LogLevel, hclog.Info)
	return o, nil
}
