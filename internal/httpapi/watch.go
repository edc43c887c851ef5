package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/semanode/sema"
)

const (
	// streamAlive is how often something is sent in a stream without news. Proxies close connections that are silent for
	// longer than about a minute.
	streamAlive = 15 * time.Second
	// streamWriteTime is how long a reader may take for a piece of a stream.
	streamWriteTime = 30 * time.Second
)

type watchRequest struct {
	Prefix string `json:"prefix"`
}

// changeJSON is what has changed. Fields without a value are left out.
type changeJSON struct {
	Restart    bool             `json:"restart,omitempty"` // what was told before counts no more
	Semaphores []semaphoreJSON  `json:"semaphores,omitempty"`
	Ended      []endedWatchJSON `json:"ended,omitempty"`
	Synced     bool             `json:"synced,omitempty"` // all that there was has been told
}

// endedWatchJSON is a hold that ended otherwise than by its holder's wish.
type endedWatchJSON struct {
	Name        string    `json:"name"`
	Owner       string    `json:"owner"`
	HolderToken token     `json:"holderToken"`
	Forced      bool      `json:"forced,omitempty"` // by an administrator; otherwise its time was over
	At          time.Time `json:"at,omitzero"`
}

func changeToJSON(c sema.Change) changeJSON {
	out := changeJSON{Restart: c.Restart, Synced: c.Synced}
	for _, s := range c.Semaphores {
		out.Semaphores = append(out.Semaphores, semaphoreToJSON(s))
	}
	for _, e := range c.Ended {
		out.Ended = append(out.Ended, endedWatchJSON{e.Name, e.Owner, token(e.Token), e.Forced, e.At.UTC()})
	}
	return out
}

// watch sends changes as server-sent events until the caller hangs up or the node stops. The first one of each stream
// is a restart, so that a browser, which connects again by itself, forgets what it knew.
func (a *api) watch(w http.ResponseWriter, r *http.Request, req *watchRequest) {
	ctx, cancel := a.untilStopped(r.Context())
	defer cancel()
	changes := watchChanges(ctx, func(yield func(sema.Change, error) bool) { a.Client.Watch(ctx, req.Prefix)(yield) })
	defer func() {
		cancel()
		for range changes { // until its goroutine has ended
		}
	}()
	a.sendChanges(w, r, changes)
}

// change is one step of a watch: the last one may be an error.
type change struct {
	sema.Change
	err error
}

// watchChanges passes changes on until ctx ends. Then it closes the channel.
func watchChanges(ctx context.Context, all func(func(sema.Change, error) bool)) <-chan change {
	changes := make(chan change)
	go func() { // ends with ctx
		defer close(changes)
		all(func(c sema.Change, err error) bool {
			select {
			case changes <- change{c, err}:
				return err == nil
			case <-ctx.Done():
				return false
			}
		})
	}()
	return changes
}

// sendChanges writes the stream. An error that comes before anything else is answered like any other.
func (a *api) sendChanges(w http.ResponseWriter, r *http.Request, changes <-chan change) {
	s := eventStream{w: w, control: http.NewResponseController(w)}
	alive := time.NewTicker(streamAlive)
	defer alive.Stop()
	first := true
	for {
		var err error
		select {
		case c, ok := <-changes:
			switch {
			case !ok:
				return
			case c.err != nil && !s.begun:
				errorAnswer(c.err).write(w, r)
				return
			case c.err != nil:
				_ = s.send("event: error\ndata: ", errorAnswer(c.err).body)
				return
			}
			c.Restart, first = c.Restart || first, false
			err = s.send("data: ", changeToJSON(c.Change))
		case <-alive.C:
			err = s.sendText(":\n\n")
		}
		if err != nil || r.Method == http.MethodHead { // the client is gone or too slow, or wants only the headers
			return
		}
	}
}

// eventStream is a stream of server-sent events.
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
		header.Set("X-Accel-Buffering", "no") // nginx would collect events otherwise
	}
	_ = s.control.SetWriteDeadline(time.Now().Add(streamWriteTime)) // not supported in unit tests
	if _, err := s.w.Write([]byte(text)); err != nil {
		return err
	}
	return s.control.Flush()
}
