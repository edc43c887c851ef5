package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/fsm"
)

// RestoreConfig describes the node to restore a backup to, which is one initial member of a new
// cluster. All fields except ID, DataDir and LogStore must be the same for every initial member. A
// node restored with different values belongs to a different cluster and cannot communicate with
// the others.
type RestoreConfig struct {
	// ID is the node's ID. It must be in Peers.
	ID string
	// DataDir must be empty or not exist.
	DataDir string
	// Peers lists the initial members of the new cluster.
	Peers []Peer
	// ClusterName is the name of the new cluster. If nil, the old cluster's name is used. The nodes
	// must be opened with the same name.
	ClusterName *string
	// LogStore is the same as [Config.LogStore].
	LogStore LogStore
	// Generation is needed only if the tokens of an earlier cluster are ahead of the clock. Otherwise leave
	// it zero: the new cluster's fencing tokens then continue from the clock of its first leader, which is
	// correct for any backup and any number of restores.
	//
	// If the backup's own tokens are ahead of the clock, zero selects [fsm.NextGeneration]. That is
	// correct for a backup of the most recently restored cluster. For any other backup, set a value higher
	// than that of every earlier restore. Otherwise tokens repeat, and Restore cannot detect this.
	Generation uint64
	// DropHolds omits all locks and their queues.
	DropHolds bool
	// DropPrefixes omits the locks on names that start with any of these prefixes.
	DropPrefixes []string
}

// Validate checks the configuration and returns all errors, joined. Each is a [sema.InvalidError].
func (c RestoreConfig) Validate() error {
	errs := []error{member.ValidateID("id", c.ID)}
	if c.ClusterName != nil {
		errs = append(errs, validateClusterName(*c.ClusterName))
	}
	if c.DataDir == "" {
		errs = append(errs, member.Invalid("data-dir", "", "a directory"))
	}
	if len(c.Peers) == 0 {
		errs = append(errs, member.Invalid("peers", "", "the initial members of the new cluster"))
	} else {
		errs = append(errs, member.ValidateFounder(c.ID, toMembers(c.Peers)))
	}
	errs = append(errs, cmp.Or(c.LogStore, DefaultLogStore).validate("log-store"))
	if c.Generation > fsm.MaxGeneration {
		errs = append(errs, member.Invalid("generation", strconv.FormatUint(c.Generation, 10),
			fmt.Sprintf("at most %d", fsm.MaxGeneration)))
	}
	if c.DropHolds && len(c.DropPrefixes) > 0 {
		errs = append(errs, member.Invalid("drop-prefix", c.DropPrefixes[0], "no prefix together with drop-holds, which drops all locks"))
	}
	for _, prefix := range c.DropPrefixes {
		if err := sema.ValidateName(prefix); err != nil {
			errs = append(errs, member.Invalid("drop-prefix", prefix,
				"a name prefix of 1 to 512 bytes of UTF-8; use drop-holds to drop all locks"))
		}
	}
	return errors.Join(errs...)
}

// Restored is the result of [Restore].
type Restored struct {
	Backup     BackupSummary
	Founding   Founding
	Generation uint64       // the tokens start here or at the clock, whichever is higher; can be 0
	LastToken  uint64       // all tokens of the new cluster are higher
	Holds      int          // locks that the new cluster starts with
	Dropped    int          // locks in the backup that were omitted
	Limits     []sema.Limit // all of the backup, even if locks were omitted
}

// Restore creates the data directory of one node of a new cluster from a backup. Call it for every
// initial member with the same file, and then start the nodes with [Open].
//
// Restore locks the directory against other restores and against starting nodes. It reads and
// verifies the whole backup before it fills the directory. On error it removes everything that it
// created. If the process is killed, the next call removes the leftovers.
func Restore(ctx context.Context, cfg RestoreConfig, from io.Reader) (Restored, error) {
	if err := cfg.Validate(); err != nil {
		return Restored{}, err
	}
	r, err := datadir.Restore(ctx, datadir.RestoreOptions{
		NodeID: cfg.ID, Dir: cfg.DataDir, Peers: toMembers(cfg.Peers), ClusterName: cfg.ClusterName,
		LogStore: datadir.LogStore(cfg.LogStore), Generation: cfg.Generation,
		DropHolds: cfg.DropHolds, DropPrefixes: cfg.DropPrefixes,
	}, from)
	if err != nil {
		return Restored{}, err
	}
	made := Founding{NodeID: cfg.ID, ClusterName: r.Record.ClusterName, ClusterID: r.Record.ClusterID, Peers: cfg.Peers, Generation: r.Generation}
	return Restored{Backup: r.Backup, Founding: made, Generation: r.Generation, LastToken: r.LastToken, Holds: r.Holds,
		Dropped: r.Dropped, Limits: r.Limits}, nil
}
