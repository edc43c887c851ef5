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

// Watch implements [transport.Watcher]. It ends as soon as the node begins to shut down.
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

// watchedPrefixes returns the prefixes of all names that a request is about. They are in ascending order, and none is
// the beginning of another.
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

// maxWatches is how many calls may watch a node: each takes memory, and the time until somebody is told grows with them.
const maxWatches = 5000

// watches has those who watch this node's semaphores. While there are any, they have a [changeFeed].
type watches struct {
	machine  *fsm.Machine
	stopping <-chan struct{} // closed when the node begins to shut down
	running  sync.WaitGroup  // feeds

	mu     sync.Mutex
	closed bool
	feed   *changeFeed // nil: nobody watches
}

// watch is a call that watches.
type watch struct {
	wake chan struct{} // holds a token when there may be something new
}

// watch tells the changes until ctx ends, the node stops or send returns an error.
func (ws *watches) watch(ctx context.Context, req transport.WatchRequest, send func(transport.EncodedChange) error) error {
	feed, w, err := ws.join()
	if err != nil {
		return err
	}
	defer ws.leave(feed, w)
	r := watchReader{feed: feed, prefixes: watchedPrefixes(req), send: send}
	err = r.tellAll(ctx, false)
	for err == nil {
		select {
		case <-w.wake:
			err = r.tellNew(ctx)
		case <-ws.stopping:
			err = sema.ErrClosed
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	return err
}

// join returns what a new call reads from.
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

// close ends the feed, and waits for that. The calls end by themselves, as the node is stopping.
func (ws *watches) close() {
	ws.mu.Lock()
	ws.closed = true
	if ws.feed != nil {
		ws.endFeed()
	}
	ws.mu.Unlock()
	ws.running.Wait()
}

// endFeed ends the feed. The next call begins another one. mu is held.
func (ws *watches) endFeed() {
	close(ws.feed.stop)
	ws.feed = nil
}

// add returns false if there are too many.
func (f *changeFeed) add(w *watch) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.watches) == maxWatches {
		return false
	}
	f.watches = append(f.watches, w)
	return true
}

// remove returns how many are left.
func (f *changeFeed) remove(w *watch) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.watches = slices.DeleteFunc(slices.Clone(f.watches), func(other *watch) bool { return other == w })
	return len(f.watches)
}
