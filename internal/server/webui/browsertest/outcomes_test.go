package browsertest_test

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/semanode/sema/internal/testutil"
)

func TestOutcomeIsReportedAfterDialogIsClosed(t *testing.T) {
	t.Parallel()
	refuse := func(status int, code, message string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			http.Error(w, fmt.Sprintf(`{"error": {"code": %q, "message": %q}}`, code, message), status)
		}
	}
	succeed := func(w http.ResponseWriter) { fmt.Fprint(w, "{}") }
	for _, tt := range []struct {
		name, button string
		respond      func(http.ResponseWriter)
		want, why    string
	}{
		{"rejected", ".danger", refuse(503, "OVERLOADED", "too many requests"), "Failed: forced release", "too many requests"},
		{"timed out", ".danger", refuse(504, "OUTCOME_UNKNOWN", "rpc error"), "Unknown: forced release", "may or may not have been released"},
		{"cut off", ".danger", func(w http.ResponseWriter) { fmt.Fprint(w, "{") }, "Unknown: forced release", "safe to try again"},
		{"released", ".danger", succeed, "Done: forced release", "now held by"},
		{"revoked", ".primary", succeed, "Done: revocation", "ends when the holder releases it"},
		{"denied", ".primary", deny, "Failed: revocation", "You do not have permission"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			answer := make(chan struct{})
			s := incident()
			s.semaphores = cannedLocks(cannedHolder("<b>alice", time.Hour), "a", "b")
			s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method != http.MethodPost {
					return false
				}
				select {
				case <-answer:
					tt.respond(w)
				case <-t.Context().Done():
				}
				return true
			}
			p := open(t, s.serve(t)+"?open=a&open=b")
			p.until(`AbortSignal.timeout = () => new AbortController().signal`) // only the server ends the request
			p.press(details("a") + " " + tt.button)
			p.press("#release-confirm")
			p.press("#release-cancel")
			p.shows("#outcomes", "Requested")
			p.press(details("b") + " .danger")

			close(answer)
			p.shows("#outcomes", tt.want+" of a, held by <b>alice.", tt.why)
			p.until(`release.open && document.getElementById('release-error').hidden`) // the dialog of another lock is unaffected
			p.press("#release-cancel")
			p.press("#to-history")
			p.shows("#records", "billing/leader")
			p.until(`outcomes.innerText && outcomes.getBoundingClientRect().bottom <= innerHeight`)
			p.press("#outcomes button")
			p.until(`!outcomes.innerText`)
		})
	}
}

func TestFailedRetryKeepsUnknownOutcome(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	s := incident()
	s.semaphores = cannedLocks(cannedHolder("alice", time.Hour), "a")
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case r.Method != http.MethodPost:
			return false
		case tries.Add(1) == 1:
			http.Error(w, `{"error": {"code": "OUTCOME_UNKNOWN", "message": "timeout"}}`, http.StatusGatewayTimeout)
		default:
			deny(w)
		}
		return true
	}
	p := open(t, s.serve(t)+"?open=a")
	p.press(details("a") + " .danger")
	p.press("#release-confirm")
	p.shows("#release-confirm", "Try again")
	p.press("#release-confirm")
	p.shows("#outcomes", "Unknown: forced release", "An earlier try may have taken effect", "You do not have permission")
}

func TestSuccessNamesNextHolder(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	c.hold(by, "job", "alice")
	p := open(t, c.url(0)+"?open=job")
	granted := make(chan error, 2)
	for _, owner := range []string{"bob", "carol"} {
		go func() {
			_, err := c.client(0).AcquireWait(t.Context(), "job", owner, time.Hour, nil)
			granted <- err
		}()
		p.shows(details("job")+" .line", owner)
	}
	p.press(`[aria-label="Force-release job, held by alice"]`)
	p.press("#release-confirm")
	p.shows("#outcomes", "Done: forced release of job, held by alice. It is now held by “bob”.")
	testutil.Must(t, <-granted)

	p.press(`[aria-label="Revoke job, held by bob"]`)
	p.press("#release-confirm")
	p.shows("#release-progress", "Revoked.")
	bob, err := by.Get(t.Context(), "job")
	testutil.Must(t, err)
	c.release(by, "job", bob.Token)
	p.shows("#release-progress", "Done.", "It is now held by “carol”.")
	p.press("#release-cancel")
	testutil.Must(t, <-granted)

	p.press(`[aria-label="Force-release job, held by carol"]`)
	p.press("#release-confirm")
	p.shows("#outcomes", "held by carol. It now has no holder.")
	p.until(`outcomes.children.length === 1`)
}

func TestFailureOutlastsLaterRequests(t *testing.T) {
	t.Parallel()
	p := open(t, incident().serve(t)+"?open=billing/leader", phone)
	for i := range 2 {
		p.press(".details .danger")
		p.press("#release-confirm")
		p.until(fmt.Sprintf(`outcomes.querySelectorAll('.failed').length === %d`, i+1))
		p.press("#release-cancel")
	}
}
