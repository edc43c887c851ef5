package access

import (
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
)

// Any caller can provoke denials, so their log lines are rate-limited. Each combination of identity,
// address and permission gets one line per minute, which includes the number of suppressed denials.
// Beyond maxDenied combinations, the rest share one line. That makes about 260 lines per minute at
// most.
const (
	deniedEvery = time.Minute
	maxDenied   = 256
)

// audit logs denied requests and security-relevant actions.
type audit struct {
	log hclog.Logger

	mu     sync.Mutex
	denied map[denialKey]*denialCount // at most maxDenied entries, plus the zero key
}

// denialKey identifies the denials that share a log line. The zero key stands for all combinations
// beyond maxDenied.
type denialKey struct{ identity, host, right string }

// rightOf returns the missing permission, or "" if the denial has another cause.
func rightOf(err error) string {
	if denied, ok := errors.AsType[*sema.DeniedError](err); ok {
		return denied.Right
	}
	return ""
}

type denialCount struct {
	since      time.Time // when the last line was logged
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
	key := denialKey{identity, host, rightOf(err)}
	if a.denied[key] == nil && len(a.denied) >= maxDenied {
		key = denialKey{}
	}
	d := a.denied[key]
	if d == nil {
		d = new(denialCount)
		a.denied[key] = d
	}
	if !d.since.IsZero() && now.Sub(d.since) < deniedEvery {
		d.suppressed++
		return
	}
	args := []any{"identity", identity, "from", from, "method", method, "error", err}
	if d.suppressed > 0 {
		args = append(args, "suppressed", d.suppressed)
	}
	d.since = now
	d.suppressed = 0
	a.log.Warn("denied", args...)
}

// flush logs the number of suppressed denials for each key whose interval is over, or for every key if
// all is set. It removes such keys if they have no suppressed denials.
func (a *audit) flush(now time.Time, all bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for key, d := range a.denied {
		if !all && now.Sub(d.since) < deniedEvery {
			continue
		}
		if d.suppressed == 0 {
			delete(a.denied, key)
			continue
		}
		args := []any{"identity", key.identity, "from", key.host, "right", key.right, "suppressed", d.suppressed}
		if key == (denialKey{}) {
			args = []any{"suppressed", d.suppressed, "of", "many identities and addresses"}
		}
		a.log.Warn("further requests denied", args...)
		d.since = now
		d.suppressed = 0
	}
}
