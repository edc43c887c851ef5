package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"
	"time"
)

// answer is what a caller gets.
type answer struct {
	status int
	body   any // becomes JSON
	// retryAfter, if set, is when it makes sense to ask again.
	retryAfter time.Duration
	// undelivered, if set, is called if the caller cannot have got the answer, because it had gone before.
	undelivered func()
}

// errHungUp is the answer to a caller who is no longer there. Nobody reads it, but it must not be a 200.
var errHungUp = &requestError{http.StatusServiceUnavailable, "CLOSED", "the client disconnected, so the lock was not acquired"}

// hideToken writes the text "token", with its quotes, in another way that means the same in JSON. Somebody may hold who
// calls himself that, and a client that searches the refusal for "token" would believe that it was granted one.
func hideToken(answer []byte) []byte {
	return bytes.ReplaceAll(answer, []byte(`"token"`), []byte(`"\u0074oken"`))
}

// write sends the answer. It counts as delivered once the network has taken it: a caller who hangs up from then on may
// do so because it has read the answer, as curl does.
func (a answer) write(w http.ResponseWriter, r *http.Request) {
	if a.undelivered != nil && r.Context().Err() != nil {
		a.undelivered()
		a = errorAnswer(errHungUp)
	}
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false) // the guard tells browsers that it is no HTML
	if err := encoder.Encode(a.body); err != nil {
		panic(err) // only for a type that has no JSON
	}
	text := body.Bytes()
	if a.status != http.StatusOK {
		text = hideToken(text)
	}
	header := w.Header()
	header.Set("Content-Type", "application/json")
	header.Set("Content-Length", strconv.Itoa(len(text)))
	if a.retryAfter > 0 {
		header.Set("Retry-After", strconv.Itoa(int((a.retryAfter+time.Second-1)/time.Second)))
	}
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(answerTime)) // not supported in unit tests
	w.WriteHeader(a.status)
	_, err := w.Write(text)
	if a.undelivered != nil {
		if err == nil {
			err = control.Flush()
		}
		if err != nil {
			a.undelivered()
		}
	}
	_ = control.SetWriteDeadline(time.Time{}) // other requests may follow on this connection
}
