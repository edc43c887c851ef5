package oracle

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
)

// AttemptKind is the kind of idempotency key in an HTTP request.
type AttemptKind uint8

// The kinds of idempotency keys.
const (
	NoAttempt       AttemptKind = iota
	TextAttempt                 // "attempt" is a random text
	NumberedAttempt             // "client" is a random text, and "attempt" a number
)

// Request is one HTTP request and its response. The requests of an acquire or a change of a limit all belong to one [Op]:
// the first try, retries, copies made by a proxy, and the release that cancels a numbered attempt.
// Every other request has an Op of its own.
type Request struct {
	Op      int  // the ID of the op
	Kind    Kind // Wait only if this request has "wait"
	Attempt AttemptKind
	Node    string // the ID of the node that it was sent to
	Copy    bool   // a proxy repeated the bytes of an earlier request

	Start, End time.Duration

	Status int    // the HTTP status, or 0 if no response arrived
	Code   string // the error code or acquire status in the response
	Token  uint64 // the token of the lock that was granted, or of the lock that caused a rejection
}

// String describes the request in one line.
func (r *Request) String() string {
	what := [...]string{NoAttempt: "no attempt", TextAttempt: "text attempt", NumberedAttempt: "numbered attempt"}[r.Attempt]
	if r.Copy {
		what += ", copy"
	}
	response := "no response"
	if r.Status != 0 {
		response = fmt.Sprintf("%d %s", r.Status, r.Code)
	}
	if r.Token != 0 {
		response += fmt.Sprintf(", token %d", r.Token)
	}
	return fmt.Sprintf("%s to %s: HTTP %s (%s) at %s -> %s", clock(r.Start), clock(r.End), r.Kind, what, r.Node, response)
}

// noEffect reports whether the response guarantees that this request changed nothing.
func (r *Request) noEffect() bool {
	return r.Status == http.StatusServiceUnavailable || r.Status == http.StatusTooManyRequests || r.Status == http.StatusNotImplemented
}

func (r *Request) acquires() bool { return r.Kind == Acquire || r.Kind == Wait }

// rejected reports whether the request is an acquire that got 409.
func (r *Request) rejected() bool { return r.acquires() && r.Status == http.StatusConflict }

// httpVerdicts are the checks of History.Requests.
var httpVerdicts = []verdict{
	{"rejection is final", eachRequest(grantedDespiteRejection)},
	{"not blocked by itself", eachRequest(rejectedByOwnLock)},
	{"attempt finished", eachRequest(falselyFinished)},
	{"retry renews", eachRequest(expiredAfterRetry)},
	{"release is truthful", eachRequest(falselyReleased)},
	{"responds without a leader", eachRequest(stuckWithoutLeader)},
	{"expected status", eachRequest(unexpectedStatus)},
}

// HTTP checks the responses in h.Requests against the guarantees of the HTTP API. It requires a
// journal. The package documentation lists the checks.
func HTTP(h History, j Journal, l Limits) Report { return judge(h, j, l, httpVerdicts...) }

// httpCall is an op with its HTTP requests.
type httpCall struct {
	*evidence
	op       *Op
	requests []*Request // in the order in which they ended
	tokens   []uint64   // the locks that the log granted to op, or the lock that op names
}

// httpCalls groups the requests by op.
func (e *evidence) httpCalls() (calls []*httpCall) {
	byOp := map[int]*httpCall{}
	for i := range e.history.Requests {
		r := &e.history.Requests[i]
		c := byOp[r.Op]
		if c == nil {
			c = &httpCall{evidence: e, op: e.ops[r.Op]}
			c.tokens = e.log.grantedTo[requester{c.op.Name, c.op.Owner}]
			if c.op.Token != 0 {
				c.tokens = []uint64{c.op.Token}
			}
			byOp[r.Op] = c
			calls = append(calls, c)
		}
		c.requests = append(c.requests, r)
	}
	return calls
}

// eachRequest returns a check that reports the first request of each call for which check returns a
// description of an error.
func eachRequest(check func(*httpCall, *Request) string) func(*evidence) finding {
	return func(e *evidence) (f finding) {
		if e.log == nil {
			return finding{skipped: "a journal is needed to check HTTP responses"}
		}
		for _, c := range e.overHTTP {
			for _, r := range c.requests {
				if text := check(c, r); text != "" {
					f.add(newViolation(text, []*Op{c.op}, c.describe()...))
					break
				}
			}
		}
		return f.summarized()
	}
}

// describe returns lines about the requests of the call and about its locks.
func (c *httpCall) describe() (lines []string) {
	for _, r := range c.requests {
		lines = append(lines, r.String())
	}
	for _, token := range c.tokens {
		lines = append(lines, c.log.describe(token)...)
	}
	return lines
}

// lostBy reports whether the holder could no longer use the lock at that time.
func (l *replayedLog) lostBy(token uint64, at time.Duration) bool {
	end, ok := l.lost[token]
	return ok && end.entry.At <= at
}

// grantedDespiteRejection finds an attempt that has a lock at or after a final rejection. A 409 is
// final for every attempt except a numbered one that waits, which keeps its queue position. A 503
// or 429 describes only its own request, so it is final only if every request of the attempt got one.
// Even then, a limit must not reject an attempt that has its lock already.
func grantedDespiteRejection(c *httpCall, r *Request) string {
	numberedTry := r.Attempt == NumberedAttempt && r.Kind == Acquire
	final := r.rejected() && (r.Attempt == TextAttempt || numberedTry)
	if r.acquires() && r.Attempt != NoAttempt && r.noEffect() {
		final = !slices.ContainsFunc(c.requests, func(other *Request) bool { return !other.noEffect() })
	}
	for _, token := range c.tokens {
		limited := r.acquires() && r.Status == http.StatusTooManyRequests && c.log.grants[token].entry.At < r.Start
		if (final || limited) && !c.log.lostBy(token, r.End) {
			return fmt.Sprintf("%s got %d for %q at %s, but held token %d then or later",
				c.op.Owner, r.Status, c.op.Name, clock(r.End), token)
		}
	}
	return ""
}

// rejectedByOwnLock finds a rejection that names the attempt's own lock as the holder.
func rejectedByOwnLock(c *httpCall, r *Request) string {
	if r.rejected() && slices.Contains(c.tokens, r.Token) && !c.log.lostBy(r.Token, r.End) {
		return fmt.Sprintf("%s was rejected at %s because of its own lock on %q, token %d", c.op.Owner, clock(r.End), c.op.Name, r.Token)
	}
	return ""
}

// falselyFinished finds an ATTEMPT_FINISHED for an attempt that never had a lock, can still renew it, or
// lost it because a node released it while the caller was waiting for it.
func falselyFinished(c *httpCall, r *Request) string {
	if r.Status != http.StatusGone {
		return ""
	}
	if r.Attempt == NumberedAttempt && c.abandonedBy(r.End) {
		return ""
	}
	if at, ok := c.log.refused[requester{c.op.Name, c.op.Owner}]; ok && at <= r.End && r.Attempt == NumberedAttempt && r.Kind == Wait {
		return "" // an earlier request got 429, which is final, unlike a 409 for such a wait
	}
	for _, token := range c.tokens {
		if at, ok := c.log.cutOff[token]; ok && at <= r.End {
			return ""
		}
		if c.log.lostBy(token, r.End) && !c.log.lost[token].byAttempt {
			return ""
		}
	}
	return fmt.Sprintf("%s got ATTEMPT_FINISHED for %q at %s, but had no lock that was released or had expired",
		c.op.Owner, c.op.Name, clock(r.End))
}

// abandonedBy reports whether the caller had begun to cancel a numbered attempt at that time, or
// could have raised lowestOpen above it.
func (c *httpCall) abandonedBy(at time.Duration) bool {
	cancels := func(r *Request) bool { return r.Kind == Release && r.Start <= at }
	returned := c.op.Outcome != Pending && c.op.End < at
	return returned || slices.ContainsFunc(c.requests, cancels)
}

// expiredAfterRetry finds a lock of a text attempt that expired less than its TTL after the start of
// a request that returned it. A caller may compute its deadline from that request alone.
func expiredAfterRetry(c *httpCall, r *Request) string {
	end, lost := c.log.lost[r.Token]
	reclaimed := end.by == fsm.Expire || end.by == fsm.Acquire
	if !lost || r.Attempt != TextAttempt || r.Status != http.StatusOK || !reclaimed {
		return ""
	}
	if until := r.Start + c.op.Timeout - sema.DriftMargin(c.op.Timeout); end.entry.At < until {
		return fmt.Sprintf("%s got token %d of %q, valid until at least %s, but it expired at %s",
			c.op.Owner, r.Token, c.op.Name, clock(until), clock(end.entry.At))
	}
	return ""
}

// falselyReleased finds a release by token that got 200, although no release took effect during the
// request. Repeating the release of a lock that is kept for its minimum hold time also gets 200.
func falselyReleased(c *httpCall, r *Request) string {
	if c.op.Kind != Release || r.Status != http.StatusOK {
		return ""
	}
	during := func(at time.Duration) bool { return r.Start <= at && at <= r.End }
	if slices.ContainsFunc(c.log.released[c.op.Token], during) {
		return ""
	}
	return fmt.Sprintf("%s got 200 for the release of %q, token %d, which released nothing", c.op.Client, c.op.Name, c.op.Token)
}

// stuckWithoutLeader finds a wait with an attempt that a node without a leader left unanswered.
func stuckWithoutLeader(c *httpCall, r *Request) string {
	if r.Kind != Wait || r.Attempt == NoAttempt {
		return ""
	}
	for _, p := range c.leaderless[r.Node].during(c.op.Client, r.Start, r.End) {
		if took := min(r.End, p.To) - max(r.Start, p.From); took > p.Limit {
			return fmt.Sprintf("a wait of %s was pending for %v at %s, which had no leader from %s to %s; the limit is %v",
				c.op.Client, took, r.Node, clock(p.From), clock(p.To), p.Limit)
		}
	}
	return ""
}

// levelDelay is how long after storing a higher feature level a leader may still reject its features.
const levelDelay = time.Minute

// unexpectedStatus finds a status that a valid, authorized request must never get.
func unexpectedStatus(c *httpCall, r *Request) string {
	raised := c.log.levelAt[c.op.level()]
	nothingToEnd := r.Status == http.StatusNotFound && r.Code == "NOT_FOUND" && (r.Kind == Revoke || r.Kind == Force)
	beforeLevelRaised := r.Status == http.StatusNotImplemented && raised != 0 && r.Start <= raised+levelDelay
	if nothingToEnd || beforeLevelRaised {
		return ""
	}
	switch r.Status {
	case 0, http.StatusOK, http.StatusRequestTimeout, http.StatusConflict, http.StatusGone, http.StatusTooManyRequests,
		http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return ""
	}
	return fmt.Sprintf("a valid request of %s got %d %s", c.op.Client, r.Status, r.Code)
}
