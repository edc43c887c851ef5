package access

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
)

// Denials can be provoked, so their lines in the log are limited. For each identity, address and right
// there is one line a minute, which has the number of denials that were left out. Beyond maxDenied of
// these combinations, all others share one line. So there are at most some 260 lines a minute.
const (
	deniedEvery = time.Minute
	maxDenied   = 256
)

// audit writes the log of denied calls, and of actions that others may ask about.
type audit struct {
	log hclog.Logger

	mu     sync.Mutex
	denied map[denialKey]*denialCount // at most maxDenied, and the zero key for all others
}

// denialKey identifies denials that share a line: of an identity, an address and a right. The zero
// key is for all beyond maxDenied.
type denialKey struct{ identity, host, right string }

// rightOf returns the right that was missing, "" if the denial has another reason.
func rightOf(err error) string {
	if denied := (*sema.DeniedError)(nil); errors.As(err, &denied) {
		return denied.Right
	}
	return ""
}

type denialCount struct {
	since      time.Time // of the line that was logged
	suppressed int
}

// Audit records a security-relevant action, such as a forced release or a membership change,
// whether or not it succeeded. details are alternating keys and values, as in hclog.
func (c *Control) Audit(action, identity, from string, err error, details ...any) {
	args := append([]any{"identity", identity, "from", from}, details...)
	if err != nil {
		c.audit.log.Warn(action+" failed", append(args, "error", err)...)
		return
	}
	c.audit.log.Info(action, args...)
}

// Denied records a rejected request. identity is "" for an unauthenticated caller. from is the
// caller's address; its port is ignored.
func (c *Control) Denied(identity, from, method string, err error) {
	c.audit.logDenial(time.Now(), identity, from, method, err)
}

func (a *audit) logDenial(now time.Time, identity, from, method string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	host, _, splitErr := net.SplitHostPort(from)
	if splitErr != nil {
		host = from
	}
	who := denialKey{identity, host, rightOf(err)}
	d := a.denied[who]
	if d == nil {
		if len(a.denied) >= maxDenied {
			who = denialKey{}
			d = a.denied[who]
		}
		if d == nil {
			d = new(denialCount)
			if a.denied == nil {
				a.denied = map[denialKey]*denialCount{}
			}
			a.denied[who] = d
		}
	}
	if !d.since.IsZero() && now.Sub(d.since) < deniedEvery {
		d.suppressed++
		return
	}
	args := []any{"identity", identity, "from", from, "method", method, "error", err}
	if d.suppressed > 0 {
		args = append(args, "suppressed", d.suppressed)
	}
	d.since, d.suppressed = now, 0
	a.log.Warn("denied", args...)
}

// flush logs the denials that were only counted since the last line of their key. It also removes
// keys without denials for some time, or all keys if all is set.
func (a *audit) flush(now time.Time, all bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for who, d := range a.denied {
		if !all && now.Sub(d.since) < deniedEvery {
			continue
		}
		if d.suppressed == 0 {
			delete(a.denied, who)
			continue
		}
		args := []any{"identity", who.identity, "from", who.host, "right", who.right, "suppressed", d.suppressed}
		if who == (denialKey{}) {
			args = []any{"suppressed", d.suppressed, "of", "many identities and addresses"}
		}
		a.log.Warn("further requests denied", args...)
		d.since, d.suppressed = now, 0
	}
}
