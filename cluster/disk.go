package cluster

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/cluster/internal/consensus"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/internal/lib/system/workdir"
	"github.com/semanode/sema/internal/lib/telemetry/ratelimit"
)

// bootstrapRecord holds the bootstrap record of a running node.
type bootstrapRecord struct {
	mu    sync.Mutex
	value datadir.BootstrapRecord
}

func (r *bootstrapRecord) get() datadir.BootstrapRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.value
}

func (r *bootstrapRecord) set(value datadir.BootstrapRecord) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.value = value
}

// serverID returns this node's name in the Raft configuration.
func (r *bootstrapRecord) serverID() raft.ServerID { return r.get().ServerID() }

// clusterID returns the cluster ID in hexadecimal, or "" during bootstrap.
func (r *bootstrapRecord) clusterID() string {
	id, known := r.get().Cluster()
	if !known {
		return ""
	}
	return hex.EncodeToString(id[:])
}

// bootstrapKey is the key of the bootstrap record on a disk from Config.Host, where it is stored with
// the votes. In a data directory the record is a separate file.
var bootstrapKey = []byte(datadir.RecordFile)

// openDisk verifies that the disk belongs to this node, or claims it if it is new. It returns the
// bootstrap record.
func (n *Node) openDisk() (datadir.BootstrapRecord, error) {
	owner := datadir.Owner{NodeID: n.cfg.ID, ClusterName: n.cfg.ClusterName, Namespace: n.cfg.Namespace,
		Peers: toMembers(n.cfg.Peers), Join: n.cfg.Join}
	if n.cfg.Host.OpenDisk == nil {
		n.directory = filepath.Clean(workdir.Absolute(n.cfg.DataDir))
		owner.LogStore = datadir.LogStore(n.cfg.LogStore)
		return datadir.Claim(n.cfg.DataDir, owner)
	}
	var err error
	if n.disk, err = n.cfg.Host.OpenDisk(); err != nil {
		return datadir.BootstrapRecord{}, fmt.Errorf("disk: %w", err)
	}
	data, err := n.disk.Get(bootstrapKey)
	if err != nil && err.Error() != consensus.KeyNotFound {
		return datadir.BootstrapRecord{}, fmt.Errorf("disk: %w", err)
	}
	if len(data) == 0 {
		record, err := datadir.NewRecord(owner)
		if err != nil || record.Joined { // a joining node claims the disk once it has found its cluster
			return record, err
		}
		return record, n.writeRecord(record)
	}
	record, err := datadir.ParseRecord(data, datadir.RecordFile)
	if err != nil {
		return record, err
	}
	return record, record.BelongsTo(owner, n.cfg.DataDir)
}

// openLog opens the log, votes and snapshots in the data directory.
func (n *Node) openLog(record datadir.BootstrapRecord) error {
	if n.disk != nil {
		return datadir.RemoveStaleLog(n.disk, n.disk) // a disk from Config.Host is already open
	}
	disk, err := datadir.Open(datadir.Options{
		Dir: n.cfg.DataDir, Record: record, Level: n.ownLevel(), MaxState: n.memory.StartLimit(),
		SegmentSize: n.cfg.LogSegmentSize, Logger: n.log,
		Short: n.space.TooFullForLog,
	})
	if err != nil {
		return n.memory.Explain(err)
	}
	n.disk = disk
	n.space.SetLog(disk)
	if n.cfg.Host.WrapDisk != nil {
		n.disk = n.cfg.Host.WrapDisk(n.disk)
	}
	return nil
}

// openStore wraps the disk in the store, whose watchdog times every operation.
func (n *Node) openStore() {
	slowLog := &slowDiskLog{watchdogTimeout: n.cfg.WatchdogTimeout, log: n.log, limit: ratelimit.New(10*time.Second, 2)}
	keepWaiting := func() bool { return n.isRunning() && n.diskStalls.shouldWait() } // diskStalls is nil until Raft runs
	n.store = consensus.NewStore(consensus.StoreConfig{Disk: n.disk, Clock: n.cfg.Host.Clock,
		Timeout: n.cfg.WatchdogTimeout, KeepWaiting: keepWaiting, SlowWrite: n.cfg.ElectionTimeout / 4,
		Fail: n.fail, OnSlow: slowLog.report, Logger: n.log, LogWrites: n.counters.LogWrites, TermWrites: n.counters.TermWrites})
	slowLog.slowAfter = n.store.SlowAfter()
}

// claimDisk writes the bootstrap record of a joining node. If the disk is not open, it had no record at
// startup and must still have none, because another process may have claimed it since.
func (n *Node) claimDisk(record datadir.BootstrapRecord) error {
	if n.disk == nil {
		return datadir.Create(n.cfg.DataDir, record)
	}
	return n.writeRecord(record)
}

// writeRecord replaces the bootstrap record.
func (n *Node) writeRecord(record datadir.BootstrapRecord) error {
	if n.cfg.Host.OpenDisk == nil {
		return datadir.Write(n.cfg.DataDir, record)
	}
	data, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return n.disk.Set(bootstrapKey, data)
}

// setRecord stores the bootstrap record. If the cluster ID is known, the Raft port accepts that
// cluster's members from now on.
func (n *Node) setRecord(record datadir.BootstrapRecord) {
	n.record.set(record)
	if id, known := record.Cluster(); known {
		n.mux.Found(id)
	}
}
