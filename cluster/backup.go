package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/backup"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

var _ transport.Saver = backend{}

// errSaving refuses a second backup at the same time. While one is written, the state machine keeps a copy of all
// that changes, which costs memory.
var errSaving = fmt.Errorf("%w: another backup of this node is in progress", sema.ErrOverloaded)

// Save implements [transport.Saver]. Before it copies the state, it has an entry of its own applied here. So the
// backup has everything that was acknowledged before the call, even if this node is deposed while the backup is
// written.
func (b backend) Save(ctx context.Context, req transport.SaveRequest, to io.Writer) error {
	if !req.Stale {
		if _, err := b.leading(); err != nil {
			return err
		}
	}
	if !b.backupRunning.CompareAndSwap(false, true) {
		return errSaving
	}
	defer b.backupRunning.Store(false)
	source := backup.Stale
	if !req.Stale {
		source = backup.Leader
		// The query is only there to have an entry: once that is applied, so is everything before it.
		if _, err := b.propose(ctx, nil, fsm.Command{Kind: fsm.Query}); err != nil && !errors.Is(err, sema.ErrNotFound) {
			return b.readError(ctx, err)
		}
	}
	header, err := b.backupHeader(source)
	if err != nil {
		return err
	}
	state, err := b.machine.Backup()
	if err != nil {
		return err
	}
	defer state.Release()
	if facts := state.Facts(); facts.Index > 0 {
		header.Facts = facts
	} else { // nothing was applied since the node started, and a restored snapshot does not tell the state machine its index
		index, term := header.Facts.Index, header.Facts.Term
		header.Facts = facts
		header.Facts.Index, header.Facts.Term = index, term
	}
	begun := time.Now()
	if err := backup.Write(to, header, state.WriteSnapshot); err != nil {
		return err
	}
	b.log.Info("backup taken", "source", source, "index", header.Facts.Index, "holds", header.Facts.Holds, "took", time.Since(begun).Round(time.Millisecond).String())
	return nil
}

// backupHeader describes this node and its cluster for a backup. Index and term are those of the entry that raft
// applied last.
func (n *Node) backupHeader(source backup.Source) (backup.Header, error) {
	founding := n.founding.get()
	h := backup.Header{ClusterName: founding.ClusterName, NodeID: n.cfg.ID, Source: source, Taken: n.cfg.Host.Clock.Wall()}
	h.ClusterID, _ = founding.Cluster()
	future := n.raft.GetConfiguration()
	if err := future.Error(); err != nil {
		return h, fmt.Errorf("membership: %w", err)
	}
	h.Members = datadir.BackupMembers(future.Configuration())
	h.Facts.Index, h.Facts.Term = n.raft.AppliedIndex(), n.raft.CurrentTerm()
	return h, nil
}
