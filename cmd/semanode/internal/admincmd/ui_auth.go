package admincmd

import (
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
)

// uiAuth requires a secret for the API of "semanode ui". Any user of this machine can connect to the
// port, and would otherwise act with the permissions of the user who runs the command.
//
// The secret must not appear in a command line, which all users can read. So the browser is started
// with a one-time code, which the web UI exchanges for the secret at /secret. That path also accepts
// the secret itself, so that a new tab can check the secrets that it finds in other tabs.
type uiAuth struct {
	next   http.Handler
	secret string

	mu   sync.Mutex
	code string // empty once it has been used
}

// uiCodePrefix lets the web UI distinguish a code from the secret.
const uiCodePrefix = "once-"

func newUIAuth(next http.Handler) *uiAuth {
	return &uiAuth{next: next, secret: rand.Text(), code: uiCodePrefix + rand.Text()}
}

func (d *uiAuth) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	presented := r.Header.Get("Sema-Secret")
	hasSecret := subtle.ConstantTimeCompare([]byte(presented), []byte(d.secret)) == 1
	switch {
	case r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, "/page/"):
		d.next.ServeHTTP(w, r)
	case r.URL.Path == "/secret" && d.redeemCode(presented), r.URL.Path == "/secret" && hasSecret:
		writeJSON(w, http.StatusOK, map[string]string{"secret": d.secret})
	case !hasSecret:
		w.Header().Set("WWW-Authenticate", "Sema-Secret")
		writeJSON(w, http.StatusUnauthorized, map[string]any{"error": map[string]string{"code": "NO_SECRET",
			"message": "Open the full URL that “semanode ui” printed, including the part after the #."}})
	default:
		d.next.ServeHTTP(w, r)
	}
}

// redeemCode reports whether presented is the one-time code, and if so invalidates it.
func (d *uiAuth) redeemCode(presented string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.code == "" || subtle.ConstantTimeCompare([]byte(presented), []byte(d.code)) != 1 {
		return false
	}
	d.code = ""
	return true
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails only if the browser has disconnected
}
