package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/semanode/sema"
	"github.com/semanode/sema/backup"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
)

// RestoreConfig describes the node that a backup is restored to: one founding member of a new cluster. Everything
// except ID, DataDir and LogStore must be the same for all founding members. A node that was restored with other
// values belongs to another cluster, and cannot talk to them.
type RestoreConfig struct {
	// ID is the id of the node. It must be one of Peers.
	ID string
	// DataDir must be empty or not exist.
	DataDir string
	// Peers are the founding members of the new cluster.
	Peers []Peer
	// ClusterName is the name of the new cluster. Nil: that of the old one. The nodes must be opened with the same
	// name.
	ClusterName *string
	// LogStore as in [Config].
	LogStore LogStore
	// Generation makes the tokens of the new cluster higher than all that the old one has granted since the backup.
	// Zero stands for the lowest number that does so, [fsm.NextGeneration]. That is right for the first restore, and
	// for a backup of the cluster that was restored last. For any other backup, older or newer, give a number that is
	// higher than that of all earlier restores. Otherwise tokens repeat, which the backup alone cannot reveal.
	Generation uint64
	// DropHolds leaves out all holds, and the lines for them.
	DropHolds bool
	// DropPrefixes leaves out the holds on names that start with any of these.
	DropPrefixes []string
}

// Validate checks the configuration. It returns all faults, joined. Each is a [sema.InvalidError].
func (c RestoreConfig) Validate() error {
	errs := []error{member.ValidateID("id", c.ID)}
	if c.DataDir == "" {
		errs = append(errs, member.Invalid("data-dir", "", "a directory"))
	}
	if len(c.Peers) == 0 {
		errs = append(errs, member.Invalid("peers", "", "the initial members of the new cluster"))
	} else {
		errs = append(errs, member.ValidateFounder(c.ID, toMembers(c.Peers)))
	}
	if c.LogStore != "" && c.LogStore != WAL && c.LogStore != BoltDB {
		errs = append(errs, member.Invalid("log-store", string(c.LogStore), string(WAL)+" or "+string(BoltDB)))
	}
	if c.Generation > fsm.MaxGeneration {
		errs = append(errs, member.Invalid("generation", strconv.FormatUint(c.Generation, 10), fmt.Sprintf("at most %d", fsm.MaxGeneration)))
	}
	if c.DropHolds && len(c.DropPrefixes) > 0 {
		errs = append(errs, member.Invalid("drop-prefix", c.DropPrefixes[0], "no prefix together with drop-holds, which drops all locks"))
	}
	for _, prefix := range c.DropPrefixes {
		if err := sema.ValidateName(prefix); err != nil {
			errs = append(errs, member.Invalid("drop-prefix", prefix, "a name prefix of 1 to 512 bytes of UTF-8; use drop-holds to drop all locks"))
		}
	}
	return errors.Join(errs...)
}

// Restored is the result of [Restore].
type Restored struct {
	Backup     backup.Summary
	Founding   Founding
	Generation uint64
	LastToken  uint64 // all tokens of the new cluster are higher
	Holds      int    // how many the new cluster begins with
	Dropped    int    // how many holds of the backup were left out
}

// Restore turns a backup into the data directory of one node of a new cluster. Do this for every founding member,
// with the same file, and then open the nodes with [Open]. While it runs, nobody else can restore into the directory,
// and no node starts in it. The whole backup is read and verified before the directory is filled. After an error
// nothing that this call has made is left behind. If the process is killed, the next call removes what is left.
func Restore(ctx context.Context, cfg RestoreConfig, from io.Reader) (Restored, error) {
	if err := cfg.Validate(); err != nil {
		return Restored{}, err
	}
	r, err := datadir.Restore(ctx, datadir.RestoreOptions{
		NodeID: cfg.ID, Dir: cfg.DataDir, Peers: toMembers(cfg.Peers), ClusterName: cfg.ClusterName, LogStore: datadir.LogStore(cfg.LogStore),
		Generation: cfg.Generation, DropHolds: cfg.DropHolds, DropPrefixes: cfg.DropPrefixes,
	}, from)
	if err != nil {
		return Restored{}, err
	}
	made := Founding{NodeID: cfg.ID, ClusterName: r.Founding.ClusterName, ClusterID: r.Founding.ClusterID, Peers: cfg.Peers}
	return Restored{Backup: r.Backup, Founding: made, Generation: r.Generation, LastToken: r.LastToken, Holds: r.Holds, Dropped: r.Dropped}, nil
}
