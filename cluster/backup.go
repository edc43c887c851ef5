package cluster

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/backup"
	"github.com/semanode/sema/cluster/internal/datadir"
	"github.com/semanode/sema/transport"
)

// errSaving rejects a second concurrent backup. Each backup costs memory, because the state machine
// keeps a copy of everything that changes while it is written.
var errSaving = fmt.Errorf("%w: another backup of this node is in progress", sema.ErrOverloaded)

// Save implements [transport.Saver]. It applies an entry of its own before it copies the state, so the
// backup contains everything that was acknowledged before the call, even if this node is deposed while
// writing it.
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
		if _, err := b.barrier(ctx); err != nil {
			return err
		}
	}
	header := b.backupHeader(source)
	state, err := b.machine.Backup()
	if err != nil {
		return err
	}
	defer state.Release()
	if facts := state.Facts(); facts.Index > 0 {
		header.Facts = facts
	} else { // nothing was applied since startup, and the state machine does not know the index of a restored snapshot
		index, term := header.Facts.Index, header.Facts.Term
		header.Facts = facts
		header.Facts.Index, header.Facts.Term = index, term
	}
	begun := time.Now()
	if err := backup.Write(to, header, state.WriteSnapshot); err != nil {
		return err
	}
	b.log.Info("backup taken", "source", source, "index", header.Facts.Index, "holds", header.Facts.Holds,
		"took", time.Since(begun).Round(time.Millisecond).String())
	return nil
}

// backupHeader describes this node and its cluster. The index and term are those of the last entry that
// Raft applied.
func (n *Node) backupHeader(source backup.Source) backup.Header {
	record := n.record.get()
	h := backup.Header{ClusterName: record.ClusterName, NodeID: n.cfg.ID, Source: source, Taken: n.cfg.Host.Clock.Wall()}
	h.ClusterID, _ = record.Cluster()
	h.Members = datadir.BackupMembers(n.latestMembership())
	h.Facts.Index, h.Facts.Term = n.raft.AppliedIndex(), n.raft.CurrentTerm()
	return h
}
