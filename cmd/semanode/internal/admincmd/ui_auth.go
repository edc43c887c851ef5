package admincmd

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
)

// uiDoor lets only those use the cluster through "semanode ui" who know its secret. All users of this machine can
// connect to it, and would have the rights of the one who runs it.
//
// The secret must not be in a command line either, which all users can read. So the browser is started with a code that
// the page exchanges for the secret, and that works once.
type uiDoor struct {
	next   http.Handler
	secret string

	mu   sync.Mutex
	code string // "" once it was used
}

// uiCodePrefix tells the page that it has a code, and not the secret.
const uiCodePrefix = "once-"

func newUIDoor(next http.Handler) *uiDoor {
	return &uiDoor{next: next, secret: rand.Text(), code: uiCodePrefix + rand.Text()}
}

// ServeHTTP implements [http.Handler].
func (d *uiDoor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	shown := r.Header.Get("Sema-Secret")
	switch {
	case r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/page/"):
		d.next.ServeHTTP(w, r)
	case r.URL.Path == "/secret" && d.takeCode(shown):
		answerUI(w, http.StatusOK, map[string]string{"secret": d.secret})
	case subtle.ConstantTimeCompare([]byte(shown), []byte(d.secret)) != 1:
		w.Header().Set("WWW-Authenticate", "Sema-Secret")
		answerUI(w, http.StatusUnauthorized, map[string]any{"error": map[string]string{"code": "NO_SECRET",
			"message": "Open the full URL that “semanode ui” printed, including the part after the #."}})
	default:
		d.next.ServeHTTP(w, r)
	}
}

// takeCode reports whether this is the code, which is void then.
func (d *uiDoor) takeCode(shown string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.code == "" || subtle.ConstantTimeCompare([]byte(shown), []byte(d.code)) != 1 {
		return false
	}
	d.code = ""
	return true
}

func answerUI(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the browser has gone
}
