package httpapi

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/semanode/sema"
)

type response struct {
	status int
	body   any // encoded as JSON
	// retryAfter, if set, is sent as the Retry-After header.
	retryAfter time.Duration
	// client, if set, is sent as the Sema-Client-Id header. A caller that numbers its attempts needs it to send the same
	// attempt over both HTTP and gRPC.
	client sema.ClientID
	// undelivered, if set, is called if the client disconnected before it could have received the response.
	undelivered func() error
}

// retrySeconds returns retryAfter, rounded up.
func (a response) retrySeconds() int { return int((a.retryAfter + time.Second - 1) / time.Second) }

// errDisconnected replaces the response to a client that has disconnected. The status must not be 200, in case the client
// has closed only its sending side and still reads it.
var errDisconnected = &requestError{http.StatusServiceUnavailable, "CLOSED", "the client disconnected, so the lock was not acquired"}

// Header values that all responses share. They must not be modified in place.
var (
	jsonType        = []string{"application/json"}
	bearerChallenge = []string{`Bearer realm="sema"`}
)

// hideToken replaces the JSON string "token" with an equivalent escaped form. Otherwise, a client that searches a
// rejection for that text would believe that it holds the lock whenever the holder's name is "token".
func hideToken(body []byte) []byte {
	if plain := []byte(`"token"`); bytes.Contains(body, plain) { // ReplaceAll always copies
		return bytes.ReplaceAll(body, plain, []byte(`"\u0074oken"`))
	}
	return body
}

// encoder is a JSON encoder with a reusable output buffer.
type encoder struct {
	json *json.Encoder
	out  bytes.Buffer
}

// maxPooledBytes keeps the buffers of large responses, such as lists, out of the pool.
const maxPooledBytes = 4 << 10

var encoders = sync.Pool{New: func() any {
	e := new(encoder)
	e.json = json.NewEncoder(&e.out)
	e.json.SetEscapeHTML(false) // the guard's headers stop browsers from treating a response as HTML
	return e
}}

// encode appends a value and a newline to the buffer.
func (e *encoder) encode(v any) {
	if err := e.json.Encode(v); err != nil {
		panic(err) // the type cannot be encoded
	}
}

func (e *encoder) release() {
	if e.out.Cap() <= maxPooledBytes {
		e.out.Reset()
		encoders.Put(e)
	}
}

// write sends the response, with its own status and headers.
func (a response) write(w http.ResponseWriter, r *http.Request) { a.deliver(w, r, response.writeWhole) }

// deliver sends the response with write. It counts as delivered once the connection has accepted it, because a client
// that disconnects after that may have read it, as curl does.
func (a response) deliver(w http.ResponseWriter, r *http.Request, write func(response, http.ResponseWriter) error) {
	if a.undelivered != nil && r.Context().Err() != nil {
		if err := a.undelivered(); err != nil {
			a = errorResponse(&sema.OutcomeUnknownError{Cause: err})
		} else {
			a = errorResponse(errDisconnected)
		}
	}
	// The deadline must outlast the handler, because the server flushes afterwards. The server then clears it.
	conn := http.NewResponseController(w)
	_ = conn.SetWriteDeadline(time.Now().Add(responseTime)) // fails only in tests without a connection
	err := write(a, w)
	if a.undelivered != nil && (err != nil || conn.Flush() != nil) {
		_ = a.undelivered() // the client cannot be notified; the lock expires
	}
}

// writeWhole writes the headers, the status and the body.
func (a response) writeWhole(w http.ResponseWriter) error {
	h := w.Header()
	h["Content-Type"] = jsonType
	if a.status == http.StatusUnauthorized {
		h["Www-Authenticate"] = bearerChallenge
	}
	if a.retryAfter > 0 {
		h.Set("Retry-After", strconv.Itoa(a.retrySeconds()))
	}
	setClientID(h, a.client)
	return a.writeBody(w)
}

// setClientID sets the header Sema-Client-Id, unless id is zero.
func setClientID(h http.Header, id sema.ClientID) {
	if !id.IsZero() {
		h["Sema-Client-Id"] = []string{hex.EncodeToString(id[:])}
	}
}

func (a response) writeBody(w http.ResponseWriter) error {
	e := encoders.Get().(*encoder)
	defer e.release()
	if batch, ok := a.body.(batchJSON); ok {
		return batch.write(w, e)
	}
	if page, ok := a.body.(pageJSON); ok {
		page.encode(e)
	} else {
		e.encode(expand(a.body))
	}
	body := e.out.Bytes()
	if a.status != http.StatusOK {
		body = hideToken(body)
	}
	w.Header()["Content-Length"] = []string{strconv.Itoa(len(body))}
	w.WriteHeader(a.status)
	_, err := w.Write(body)
	return err
}
