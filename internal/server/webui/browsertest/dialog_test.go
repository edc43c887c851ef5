package browsertest_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
)

func TestDialogShowsFactsBeforeButtonOnPhone(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("n", sema.MaxNameBytes)
	holder := cannedHolder("alice", time.Hour)
	holder["also"] = []object{{"name": "schema"}}
	s := scene{status: incident().status, semaphores: cannedLocks(holder, name)}
	p := open(t, s.serve(t), chromedp.EmulateViewport(390, 664))
	p.press("#semaphores button")
	p.press("#semaphores .details .danger")
	p.shows("#release", "Last renewal", "Also releases")
	p.until(`document.getElementById('release').scrollTop === 0`)
	p.until(`document.getElementById('release-also').getBoundingClientRect().bottom <
		document.getElementById('release-confirm').getBoundingClientRect().top`)
}

func TestDialogIgnoresSecondTapOfDoubleTap(t *testing.T) {
	t.Parallel()
	p := open(t, incident().serve(t)+"?open=billing/leader", phone, useVirtualTime)
	p.shows(".holders", "billing-1")
	for _, button := range []string{".danger", ".primary"} { // the second dialog must not inherit the first one's readiness
		p.until(`(() => {
			window.afterSecondTap = null;
			document.querySelector('.details ` + button + `').click();
			setTimeout(() => {
				document.getElementById('release-confirm').click();
				afterSecondTap = document.getElementById('release').innerText;
			}, 120);
			return true;
		})()`)
		p.until(`afterSecondTap`)
		if text := p.value(`afterSecondTap`); !strings.Contains(text, "this lock?") {
			t.Errorf("the second tap has confirmed the dialog:\n%s", text)
		}
		p.press("#release-confirm")
		p.until(`!document.getElementById('release-title').innerText.includes('this lock?')`)
		p.press("#release-cancel")
	}
}

func TestDialogClosesAtBack(t *testing.T) {
	t.Parallel()
	p := open(t, incident().serve(t)+"?view=history")
	p.press("#to-locks")
	p.press("#semaphores button")
	p.press("#semaphores .details .danger")
	p.until(`!history.back()`)
	p.shows("#records", "billing/leader")
	p.hides("#release")
}

func TestDialogOffersNoActionForHolderThatIsGone(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	token := c.hold(by, "job", "alice")
	p := open(t, c.url(0))
	p.press(row("job") + " button")
	p.press(details("job") + " .danger")
	p.focus("#release-confirm")
	c.release(by, "job", token)
	p.hides("#release-confirm")
	p.shows("#release-progress", "This holder no longer holds the lock.")
	p.lacks("This is unsafe")
	p.focused("release-cancel")
}

func TestDialogOffersTheRetryThatItAdvises(t *testing.T) {
	t.Parallel()
	var tries atomic.Int32
	s := incident()
	s.intercept = func(w http.ResponseWriter, r *http.Request) bool {
		isFirstTry := r.URL.Path == "/v1/force-release" && tries.Add(1) == 1
		if isFirstTry {
			w.WriteHeader(http.StatusGatewayTimeout)
		}
		return isFirstTry
	}
	p := open(t, s.serve(t))
	p.press("#semaphores button")
	p.press("#semaphores .details .danger")
	p.press("#release-confirm")
	p.shows("#release", "It is safe to try again.", "This is unsafe.", "Try again")
	p.press("#release-confirm")
	p.shows("#release-error", "You do not have permission")
	p.hides("#release-confirm")
}

func TestDialogReportsEarlierRevocation(t *testing.T) {
	t.Parallel()
	c := startNodes(t, 1, "")
	by := c.client(0)
	token := c.hold(by, "job", "alice")
	p := open(t, c.url(0))
	p.press(row("job") + " button")
	p.press(details("job") + " .primary")
	p.lacks("already revoked")
	_, err := by.Revoke(t.Context(), "job", token, time.Hour)
	testutil.Must(t, err)
	p.shows("#release", "This lock is already revoked")
}
