package fakenode

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/wire"
)

// maxListed limits the holders and waiters that a watch reports for one semaphore.
const maxListed = 100

// watcher is an active Watch call. Node.mu guards its fields.
type watcher struct {
	prefix  string
	restart bool            // send the full state again
	changed map[string]bool // keyed by name
	ended   []sema.EndedHold
	wake    chan struct{} // capacity 1; signals pending changes
}

// Watch implements [wire.Backend].
func (n *Node) Watch(ctx context.Context, req wire.WatchRequest, send func(wire.EncodedChange) error) error {
	w := &watcher{prefix: req.Prefix, wake: make(chan struct{}, 1)}
	started := false
	err := n.serve(ctx, req, func() error {
		n.state()
		n.watchers[w] = struct{}{}
		started = true
		return nil
	})
	if err != nil || !started {
		return err
	}
	defer func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		delete(n.watchers, w)
	}()
	n.mu.Lock()
	all := n.semaphores(w.prefix)
	n.mu.Unlock()
	for change := (sema.Change{Semaphores: all, Synced: true}); ; change = n.takeChange(w) {
		if err := send(wire.AppendChange(nil, change)); err != nil {
			return err
		}
		select {
		case <-w.wake:
		case <-ctx.Done():
			return apierror.FromContext(ctx)
		}
	}
}

// RestartWatches restarts all watches, as a node does after it installs a snapshot.
func (n *Node) RestartWatches() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for w := range n.watchers {
		w.restart = true
		wakeup.Signal(w.wake)
	}
}

// Watching returns the number of active Watch calls.
func (n *Node) Watching() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.watchers)
}

// takeChange returns and clears the pending changes of w.
func (n *Node) takeChange(w *watcher) sema.Change {
	n.mu.Lock()
	defer n.mu.Unlock()
	var change sema.Change
	if w.restart {
		change = sema.Change{Restart: true, Semaphores: n.semaphores(w.prefix), Synced: true}
	} else {
		for _, name := range slices.Sorted(maps.Keys(w.changed)) {
			change.Semaphores = append(change.Semaphores, n.semaphore(name))
		}
		change.Ended = w.ended
	}
	w.restart = false
	w.changed = nil
	w.ended = nil
	return change
}

// semaphores describes all held semaphores with the given prefix. n.mu must be held.
func (n *Node) semaphores(prefix string) (all []sema.Semaphore) {
	for _, info := range n.state().List(prefix, "", fsm.MaxWaiting, 0).Infos {
		all = append(all, n.semaphore(info.Name))
	}
	return all
}

// semaphore describes one semaphore. n.mu must be held.
func (n *Node) semaphore(name string) sema.Semaphore {
	d, held := n.state().Describe(name, fsm.Wanted{Line: maxListed, Holders: maxListed})
	if !held {
		return sema.Semaphore{Name: name}
	}
	s := sema.Semaphore{Name: name, Line: d.Line, Waiting: d.Info.Waiting, Reservations: d.Reservations, Reserved: d.Reserved}
	if d.Info.Token != 0 {
		s.Holders = d.Holders
		s.Holding = max(1, d.Info.Sharing().Holders)
	}
	return s
}

// notifyWatchers passes the changes of one command to the watchers. n.mu must be held.
func (n *Node) notifyWatchers(changed []string, ended []sema.EndedHold) {
	for w := range n.watchers {
		for _, name := range changed {
			if !strings.HasPrefix(name, w.prefix) {
				continue
			}
			if w.changed == nil {
				w.changed = map[string]bool{}
			}
			w.changed[name] = true
			wakeup.Signal(w.wake)
		}
		for _, e := range ended {
			if strings.HasPrefix(e.Name, w.prefix) {
				w.ended = append(w.ended, e)
			}
		}
	}
}
