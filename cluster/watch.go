package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/transport"
)

var _ transport.Watcher = backend{}

// Watch implements [transport.Watcher]. It returns as soon as the node begins to shut down.
func (b backend) Watch(ctx context.Context, req transport.WatchRequest, send func(transport.EncodedChange) error) error {
	if err := req.Validate(); err != nil {
		return err
	}
	err := b.watches.watch(ctx, req, send)
	if errors.Is(err, sema.ErrClosed) {
		return b.closedError()
	}
	return err
}

// watchedPrefixes returns the prefixes of all names that a request covers, in ascending order. None is
// a prefix of another.
func watchedPrefixes(req transport.WatchRequest) (prefixes []string) {
	if len(req.Within) == 0 {
		return []string{req.Prefix}
	}
	for _, within := range req.Within {
		switch {
		case strings.HasPrefix(within, req.Prefix):
			prefixes = append(prefixes, within)
		case strings.HasPrefix(req.Prefix, within):
			prefixes = append(prefixes, req.Prefix)
		}
	}
	return prefixes
}

// MaxWatches limits the watches per node, because each takes memory and increases the notification
// delay.
const maxWatches = 5000

// A Hub serves the watches of one node. While there are any, they share a [changeFeed].
type watches struct {
	machine  *fsm.Machine
	stopping <-chan struct{} // closed when the node begins to shut down
	running  sync.WaitGroup  // the feeds' goroutines

	mu     sync.Mutex
	closed bool
	feed   *changeFeed // nil if there are no watches
}

// A subscriber is one call of [Hub.Watch].
type watch struct {
	wake chan struct{} // signals that there may be new messages
}

// Watch sends the current state and then each change, until ctx is done or send fails. It returns
// [sema.ErrClosed] when the node stops.
func (ws *watches) watch(ctx context.Context, req transport.WatchRequest, send func(transport.EncodedChange) error) error {
	feed, w, err := ws.join()
	if err != nil {
		return err
	}
	defer ws.leave(feed, w)
	r := reader{feed: feed, prefixes: watchedPrefixes(req), send: send}
	err = r.sendState(ctx, false)
	for err == nil {
		select {
		case <-w.wake:
			err = r.sendChanges(ctx)
		case <-ws.stopping:
			err = sema.ErrClosed
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// join adds a subscriber, and starts the feed if necessary.
func (ws *watches) join() (*changeFeed, *watch, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.closed {
		return nil, nil, sema.ErrClosed
	}
	if ws.feed == nil {
		ws.feed = newChangeFeed(ws.machine)
		ws.running.Go(ws.feed.run)
	}
	w := &watch{wake: make(chan struct{}, 1)}
	if !ws.feed.add(w) {
		return nil, nil, &sema.FullError{Of: fmt.Sprintf("this node already serves %d watches", maxWatches), Advice: "watch another node, or share one watch among several consumers"}
	}
	return ws.feed, w, nil
}

func (ws *watches) leave(feed *changeFeed, w *watch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if feed.remove(w) == 0 && ws.feed == feed {
		ws.endFeed()
	}
}

// Close stops the feed and waits for it. Calls of Watch return on their own, because the node is
// stopping.
func (ws *watches) close() {
	ws.mu.Lock()
	ws.closed = true
	if ws.feed != nil {
		ws.endFeed()
	}
	ws.mu.Unlock()
	ws.running.Wait()
}

// endFeed stops the feed. The next subscriber starts a new one. mu is held.
func (ws *watches) endFeed() {
	close(ws.feed.stop)
	ws.feed = nil
}

// add adds a subscriber. It returns false if there are too many.
func (f *changeFeed) add(w *watch) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.watches) == maxWatches {
		return false
	}
	f.watches = append(f.watches, w)
	return true
}

// remove removes a subscriber and returns the number that remain.
func (f *changeFeed) remove(w *watch) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watches = slices.DeleteFunc(slices.Clone(f.watches), func(other *watch) bool { return other == w })
	return len(f.watches)
}
