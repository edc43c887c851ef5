package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

const (
	// keepAliveInterval is how often an idle stream sends a comment. Proxies close connections that are
	// idle for about a minute.
	keepAliveInterval = 15 * time.Second
	// keepAliveComment is a line that readers of server-sent events ignore.
	keepAliveComment = ":\n\n"
	// streamWriteTime limits each write to a stream.
	streamWriteTime = 30 * time.Second
)

type watchRequest struct {
	Prefix string `json:"prefix"`
}

// changeJSON is one event of a watch. Empty fields are omitted.
type changeJSON struct {
	Restart    bool             `json:"restart,omitempty"` // the watcher must discard its state
	Semaphores []semaphoreJSON  `json:"semaphores,omitempty"`
	Ended      []endedWatchJSON `json:"ended,omitempty"`
	Synced     bool             `json:"synced,omitempty"` // the initial state is complete
}

// endedWatchJSON describes a lock that expired or was force-released.
type endedWatchJSON struct {
	Name        string    `json:"name"`
	Owner       string    `json:"owner"`
	HolderToken token     `json:"holderToken"`
	Forced      bool      `json:"forced,omitempty"` // false if the lock expired
	At          time.Time `json:"at,omitzero"`
}

// ChangeToJSON converts a change to the value that an HTTP watch encodes as JSON.
func ChangeToJSON(c sema.Change) any {
	out := changeJSON{Restart: c.Restart, Synced: c.Synced}
	for _, s := range c.Semaphores {
		out.Semaphores = append(out.Semaphores, semaphoreToJSON(s))
	}
	for _, e := range c.Ended {
		out.Ended = append(out.Ended, endedWatchJSON{e.Name, e.Owner, token(e.Token), e.Forced, e.At.UTC()})
	}
	return out
}

// watch sends changes as server-sent events until the caller disconnects, or the node stops or is out of date.
func (a *api) watch(w http.ResponseWriter, r *http.Request, req *watchRequest) {
	in := wire.WatchRequest{Prefix: req.Prefix}
	if err := in.Validate(); err != nil {
		errorResponse(err).write(w, r)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer context.AfterFunc(a.Stopping, cancel)()
	op := a.newOperation(a.Backend(r))
	changes := make(chan change)
	go func() {
		defer close(changes)
		if err := op.watch(ctx, in, changes); ctx.Err() == nil {
			changes <- change{err: err}
		}
	}()
	defer func() {
		cancel()
		for range changes { // until the goroutine has ended
		}
	}()
	a.sendChanges(w, r, changes)
}

// change is one event of a watch, a keepalive of the backend, or the error that ends the watch.
type change struct {
	sema.Change
	isKeepalive bool
	err         error
}

// watch sends changes until ctx is done or the backend rejects the watch. It starts again if the backend only
// interrupts the watch, as it does when the caller's permissions change. Each start is sent as a restart, so that the
// reader discards its state. That includes the first one, because browsers reconnect by themselves.
func (op *operation) watch(ctx context.Context, req wire.WatchRequest, changes chan<- change) error {
	for {
		first := true
		err := op.backend.Watch(ctx, req, func(encoded wire.EncodedChange) error {
			if encoded.IsKeepalive() {
				changes <- change{isKeepalive: true}
				return nil
			}
			var m semav1.WatchResponse
			if err := proto.Unmarshal(encoded, &m); err != nil {
				return err
			}
			c := wire.ChangeFromWire(&m)
			c.Restart = c.Restart || first
			first = false
			changes <- change{Change: c}
			return nil
		})
		rejected := apierror.Documented(err) && !errors.Is(err, sema.ErrOutcomeUnknown)
		if rejected || !op.sleep(ctx, nil, maxPause-rand.N(maxPause/2), maxPause) {
			return cmp.Or(err, sema.ErrClosed)
		}
	}
}

// sendChanges writes the event stream. An error before the first event is sent as an ordinary error
// response, unless the node is out of date. That error is temporary, and a browser's EventSource reconnects only after a
// status of 200.
func (a *api) sendChanges(w http.ResponseWriter, r *http.Request, changes <-chan change) {
	s := eventStream{w: w, control: http.NewResponseController(w)}
	keepAlive := time.NewTicker(keepAliveInterval)
	defer keepAlive.Stop()
	for {
		var err error
		select {
		case c, ok := <-changes:
			switch {
			case !ok && !s.begun:
				errorResponse(sema.ErrClosed).write(w, r)
				return
			case !ok:
				return
			case c.err != nil && !s.begun && !errors.Is(c.err, sema.ErrNotLeader):
				errorResponse(c.err).write(w, r)
				return
			case c.err != nil:
				_ = s.send("event: error\ndata: ", errorResponse(c.err).body)
				return
			case c.isKeepalive:
				err = s.sendText(keepAliveComment)
			default:
				err = s.send("data: ", ChangeToJSON(c.Change))
			}
		case <-keepAlive.C:
			err = s.sendText(keepAliveComment)
		}
		if err != nil || r.Method == http.MethodHead { // the client is gone or too slow, or wants only the headers
			return
		}
	}
}

type eventStream struct {
	w       http.ResponseWriter
	control *http.ResponseController
	begun   bool // the headers were sent
}

func (s *eventStream) send(prefix string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return s.sendText(prefix + string(data) + "\n\n")
}

func (s *eventStream) sendText(text string) error {
	if !s.begun {
		s.begun = true
		header := s.w.Header()
		header.Set("Content-Type", "text/event-stream")
		header.Set("X-Accel-Buffering", "no") // stops nginx from buffering events
	}
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWriteTime)) // not supported in unit tests
	if _, err := s.w.Write([]byte(text)); err != nil {
		return err
	}
	return s.control.Flush()
}
