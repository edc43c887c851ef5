package fence

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"time"
)

// A requestBody wraps the body of an admitted request, so that reads fail once a higher token has
// arrived. It also interrupts a Read that is blocked on a stalled client, because that handler would
// never check its context.
type requestBody struct {
	io.ReadCloser
	conn *http.ResponseController

	mu      sync.Mutex
	reading bool
	stale   bool
}

// Read implements [io.Reader]. It fails with [ErrStale] after abort.
func (body *requestBody) Read(p []byte) (int, error) {
	body.mu.Lock()
	if body.stale {
		body.mu.Unlock()
		return 0, ErrStale
	}
	body.reading = true
	body.mu.Unlock()

	n, err := body.ReadCloser.Read(p)

	body.mu.Lock()
	defer body.mu.Unlock()
	body.reading = false
	if body.stale && err != nil && !errors.Is(err, io.EOF) {
		err = ErrStale
	}
	return n, err
}

// abort makes Read fail from now on. It does not block, and must not be called after the handler has
// returned.
//
// It sets a deadline on the connection only during a Read. With HTTP/1, net/http keeps reading from the
// connection after the end of the body to detect a disconnect. It would mistake the deadline for one,
// and immediately cancel the context of every later request on that connection. This can still happen
// if the Read returns at the same moment, in which case [Gate.serve] closes the connection.
func (body *requestBody) abort() {
	body.mu.Lock()
	defer body.mu.Unlock()
	body.stale = true
	if body.reading {
		_ = body.conn.SetReadDeadline(time.Unix(1, 0)) // not every ResponseWriter supports deadlines
	}
}
