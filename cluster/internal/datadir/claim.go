package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/server/nodesocket"
)

// Owner is the node that a directory is claimed for.
type Owner struct {
	NodeID      string
	ClusterName string
	Namespace   string // optional
	// Peers lists the initial members. Join lists addresses of members of an existing cluster to join.
	// A new directory needs one of the two. With both, the node joins unless it is among the peers.
	Peers []member.Peer
	Join  []string
	// LogStore is optional. By default an existing directory keeps its log store, and a new one uses
	// [DefaultLogStore].
	LogStore LogStore
}

// Claim verifies that a directory belongs to owner, or claims it if it is empty. It never overwrites
// data. A joining node does not know its cluster yet, so Claim returns a record without a cluster ID
// and does not write it. The node calls [Create] later. Only a joining node can claim a directory that has
// a [MissingMark].
func Claim(dir string, owner Owner) (f BootstrapRecord, err error) {
	defer func() { err = explainPermission(dir, err) }()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return BootstrapRecord{}, fmt.Errorf("data directory: %w", err)
	}
	f, err = ReadRecord(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return claimEmpty(dir, owner)
	}
	if err != nil {
		return f, err
	}
	if !f.Bootstrapped && !f.Joined && len(owner.Peers) > 0 && !exists(filepath.Join(dir, boltFile)) {
		return claimEmpty(dir, owner) // the first start failed before writing anything, for example because of a wrong address
	}
	return f, f.BelongsTo(owner, dir)
}

const keepDirectory = "use another directory only if this data is from the wrong cluster, " +
	"because a new cluster would grant locks that are still held"

// BelongsTo returns an error if the record does not match owner.
func (f BootstrapRecord) BelongsTo(owner Owner, dir string) error {
	if NamespacesConflict(f.Namespace, owner.Namespace) { // first, because the other errors advise how to start the node
		return fmt.Errorf("data directory %s belongs to a cluster in the namespace %q, not %q: "+
			"a clone can break the original cluster, so restore a backup to an empty directory instead; "+
			"if the cluster has moved and the original will never run again, set SEMANODE_NAMESPACE (--namespace) to %q (Config.Namespace)",
			dir, f.Namespace, owner.Namespace, f.Namespace)
	}
	if f.NodeID != owner.NodeID {
		return fmt.Errorf("data directory %s belongs to node %q, not %q: start with --id %s (Config.ID), or use another directory",
			dir, f.NodeID, owner.NodeID, f.NodeID)
	}
	if owner.ClusterName != f.ClusterName && (!f.Joined || owner.ClusterName != "") { // the name is optional for a node that joined
		return fmt.Errorf("data directory %s belongs to the cluster named %q, not %q: start with --cluster-name %q (Config.ClusterName); %s",
			dir, f.ClusterName, owner.ClusterName, f.ClusterName, keepDirectory)
	}
	if list := member.FormatPeers(owner.Peers); len(owner.Peers) > 0 && list != f.Peers {
		return fmt.Errorf("data directory %s belongs to a cluster with the initial members %s, not %s: "+
			"set --peers (Config.Peers) to the initial members or omit it, and add nodes with --join (Config.Join); %s",
			dir, f.Peers, list, keepDirectory)
	}
	if owner.LogStore != "" && owner.LogStore != f.Store() {
		return fmt.Errorf("data directory %s stores its log in %s, not %s: omit --log-store (Config.LogStore), "+
			"or stop the node and run semanode log-store convert --data-dir %s --to %s",
			dir, f.Store(), owner.LogStore, dir, owner.LogStore)
	}
	return nil
}

// NamespacesConflict reports whether a and b are different namespaces. An empty one matches any other.
func NamespacesConflict(a, b string) bool { return a != "" && b != "" && a != b }

func claimEmpty(dir string, owner Owner) (BootstrapRecord, error) {
	if exists(filepath.Join(dir, restoreMark)) {
		return BootstrapRecord{}, incompleteRestoreError(dir)
	}
	marked := CheckNotMarked(dir)
	if marked != nil && len(owner.Join) == 0 {
		return BootstrapRecord{}, marked
	}
	if err := checkUnused(dir); err != nil {
		return BootstrapRecord{}, cmp.Or(marked, err)
	}
	f, err := NewRecord(owner)
	if err != nil {
		return f, err
	}
	f = f.withStore(cmp.Or(owner.LogStore, DefaultLogStore))
	if f.Joined {
		return f, nil
	}
	if marked != nil { // an initial member, which has lost its disk
		return f.Rejoining(), nil
	}
	return f, Write(dir, f)
}

// checkUnused returns an error if a directory without a node.json contains files that a node cannot ignore.
func checkUnused(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	ignored := []string{"lost+found", nodesocket.Name, snapshotDir, MissingMark}
	for _, e := range entries {
		name := e.Name()
		if !slices.Contains(ignored, name) && !strings.HasPrefix(name, RecordFile) {
			return fmt.Errorf("data directory %s contains %s but no %s, so it does not belong to a node: "+
				"use an empty directory", dir, name, RecordFile)
		}
	}
	return nil
}

// NewRecord returns the record for a node's first start. It is also used for disks without a
// directory.
func NewRecord(owner Owner) (BootstrapRecord, error) {
	f := BootstrapRecord{Format: boltFormat, NodeID: owner.NodeID, ClusterName: owner.ClusterName,
		Incarnation: member.NewIncarnation(), Peers: member.FormatPeers(owner.Peers)}
	isInitialMember := slices.ContainsFunc(owner.Peers, func(p member.Peer) bool { return p.ID == owner.NodeID })
	switch {
	// After a disk loss, it would bootstrap a second cluster if no other node responded.
	case len(owner.Join) > 0 && isInitialMember && len(owner.Peers) == 1:
		return BootstrapRecord{}, member.Invalid("join", strings.Join(owner.Join, ","), "either peers or join (Config.Peers or Config.Join), not both, "+
			"on the first start of a single-node cluster: the node could not detect whether the cluster already exists")
	case len(owner.Join) > 0 && !isInitialMember:
		f.Format = joinedFormat
		f.Joined = true
		return f, nil
	case len(owner.Peers) == 0:
		return BootstrapRecord{}, member.Invalid("peers", "", "the initial members, or nodes to join, on a node's first start (Config.Peers or Config.Join)")
	}
	return f.WithClusterID(), nil
}

// Rejoining returns the record for an initial member that lost the disk it was bootstrapped with, and
// must join as a new node. As for any joining node, the cluster ID is not known yet.
func (f BootstrapRecord) Rejoining() BootstrapRecord {
	joining := BootstrapRecord{NodeID: f.NodeID, ClusterName: f.ClusterName, Incarnation: member.NewIncarnation(), Peers: f.Peers, Joined: true}
	return joining.withStore(f.Store())
}

// Write replaces node.json atomically and durably.
func Write(dir string, f BootstrapRecord) error { return publish(dir, f, osfile.Rename) }

// Create is like [Write], but fails if node.json already exists.
func Create(dir string, f BootstrapRecord) error {
	return publish(dir, f, func(from, to string) error {
		if err := os.Link(from, to); err != nil { // fails if the target exists
			return err
		}
		return osfile.Remove(from)
	})
}

func publish(dir string, f BootstrapRecord, put func(from, to string) error) error {
	data, err := json.MarshalIndent(f, "", "  ")
	if err != nil {
		return err
	}
	file, err := os.CreateTemp(dir, RecordFile+".*")
	if err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	_, err = file.Write(append(data, '\n'))
	err = errors.Join(err, file.Sync(), file.Close())
	if err == nil {
		err = put(file.Name(), filepath.Join(dir, RecordFile))
	}
	if err != nil {
		return errors.Join(fmt.Errorf("data directory: %w", err), osfile.Remove(file.Name()))
	}
	return osfile.SyncDir(dir)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
