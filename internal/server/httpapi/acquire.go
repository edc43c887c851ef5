package httpapi

import (
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// untilHeader, with the value "queued", ends a numbered wait once it has a queue position.
const untilHeader = "Sema-Wait-Until"

// acquireRequest is the body of an acquire. Only the name is required.
type acquireRequest struct {
	Name    string    `json:"name"`
	Owner   string    `json:"owner"`
	TTL     *duration `json:"ttl"`
	Timeout *duration `json:"timeout"` // another name for TTL
	Wait    duration  `json:"wait"`    // how long to wait in the FIFO queue
	// Attempt is an idempotency key that the caller chooses: requests with the same key take effect
	// once. If Client is set, it is a sequence number.
	Attempt    *string `json:"attempt"`
	Client     string  `json:"client"`
	LowestOpen uint64  `json:"lowestOpen"`
	Retry      bool    `json:"retry"` // the request was sent before, and its response was lost

	Permits int          `json:"permits"`
	Weight  int          `json:"weight"`
	Shared  bool         `json:"shared"`
	AtLeast duration     `json:"atLeast"`
	AtMost  duration     `json:"atMost"`
	Also    partsRequest `json:"also"`
}

// refusalJSON is the response to an acquire that was not granted. For a multi-lock, it describes the blocking name.
type refusalJSON struct {
	Status          sema.Status   `json:"status"`
	Name            string        `json:"name"`
	Holder          string        `json:"holder,omitempty"`      // or the holder whose lock was just reclaimed
	HolderToken     token         `json:"holderToken,omitempty"` // omitted if the caller may not read the name
	HolderTimeout   duration      `json:"holderTimeout,omitempty"`
	HolderExpiresAt time.Time     `json:"holderExpiresAt,omitzero"`
	HolderCreatedAt time.Time     `json:"holderCreatedAt,omitzero"`
	HolderUpdatedAt time.Time     `json:"holderUpdatedAt,omitzero"`
	Waiting         int           `json:"waiting"`
	Cutoff          *cutoffJSON   `json:"cutoff,omitempty"`
	WaitingFor      string        `json:"waitingFor,omitempty"` // set if Holder has only reserved the name
	Limit           *LimitJSON    `json:"limit,omitempty"`
	Deadlock        *DeadlockJSON `json:"deadlock,omitempty"` // set if the wait ended in a suspected deadlock
}

func refused(info sema.Info, deadlock *sema.Deadlock) response {
	body := refusalJSON{
		Status: info.Status, Name: info.Name,
		Holder: info.Owner, HolderToken: token(info.Token),
		HolderTimeout: duration(info.Timeout), HolderExpiresAt: info.ExpiresAt.UTC(),
		HolderCreatedAt: info.CreatedAt.UTC(), HolderUpdatedAt: info.UpdatedAt.UTC(),
		Waiting: info.Waiting, Cutoff: cutoffToJSON(info), WaitingFor: info.WaitingFor(), Limit: LimitToJSON(info.Limit())}
	if deadlock != nil {
		shown := DeadlockToJSON(*deadlock)
		body.Deadlock = &shown
	}
	return response{status: http.StatusConflict, body: body}
}

// acquire responds with 200 only if the caller holds the lock.
func (a *api) acquire(r *http.Request, req *acquireRequest) (response, error) {
	backend := a.Backend(r)
	caller := backend.Identity()
	in, err := req.toTransport(caller, r.RemoteAddr)
	if err != nil {
		return response{}, err
	}
	if in.Under, err = parseUnder(r); err != nil {
		return response{}, err
	}
	ctx := r.Context()
	op := a.newOperation(backend)
	wait := time.Duration(req.Wait)
	if req.Attempt == nil {
		info, attempt, err := op.acquireUnkeyed(ctx, a.allocators.get(caller), in, wait)
		if err != nil {
			return response{}, err
		}
		return op.acquired(info, func() error {
			op := a.newOperation(backend)
			return op.undo(ctx, req.Name, attempt)
		}), nil
	}

	if wait > 0 {
		op.leaderSeen = time.Now()
	}
	var info sema.Info
	if req.Client != "" {
		info, err = op.acquireNumbered(ctx, in, wait, r.Header.Get(untilHeader) == "queued")
	} else {
		in.Attempt = namedAttempt(caller, req.Owner, req.Name, *req.Attempt)
		if info, err = op.acquireText(ctx, in, wait); err == nil && info.Status == sema.Acquired && !grantedAs(in, info) {
			return response{}, &sema.InvalidError{Field: "attempt", Value: *req.Attempt,
				Limit: "a new value, or the same TTL and lock options as the request that acquired the lock"}
		}
	}
	// An earlier request may have acquired the lock long ago, but the caller may count the TTL from this one. Only a
	// numbered attempt shows whether it was sent before.
	if err == nil && info.Status == sema.Acquired && (req.Client == "" || req.Retry) {
		if wait > 0 {
			op.leaderSeen = time.Now() // the grant came from a leader
		}
		info, err = op.renewGrant(ctx, info)
	}
	reply := op.acquired(info, nil)
	if req.Client != "" {
		reply.client = in.Attempt.Client
	} else if err == nil && info.Status == sema.Acquired && info.Owner != in.Owner { // the default owners differ
		a.log.Warn(sharedAttemptWarning, "name", info.Name, "holder", info.Owner, "from", r.RemoteAddr)
		reply.body = sharedGrant(info)
	}
	return reply, op.result(err)
}

// grantedAs reports whether a lock has the TTL and options of a request. They differ if an earlier request with the
// same attempt acquired it with others.
func grantedAs(req wire.AcquireRequest, hold sema.Info) bool {
	var terms sema.Terms
	if req.Terms != nil {
		terms = *req.Terms
	}
	return hold.Timeout == req.Timeout && hold.Sharing().Terms.Canonical() == terms
}

// acquired returns the response to an acquire. If undo is not nil, it is called when a grant cannot be delivered.
func (op *operation) acquired(info sema.Info, undo func() error) response {
	if info.Status != sema.Acquired {
		return refused(info, op.deadlock)
	}
	return response{status: http.StatusOK, body: heldLock(info), undelivered: undo}
}

// toTransport converts the request, except for a text attempt. It returns all validation errors, joined.
func (req *acquireRequest) toTransport(caller, from string) (in wire.AcquireRequest, err error) {
	also, alsoErr := req.Also.toParts()
	terms := sema.Terms{Permits: req.Permits, Weight: req.Weight, Shared: req.Shared,
		AtLeast: time.Duration(req.AtLeast), AtMost: time.Duration(req.AtMost), Also: also}
	ttl, ttlErr := req.validTTL()
	in = wire.AcquireRequest{Name: req.Name, Owner: req.Owner, Timeout: ttl}
	if in.Owner == "" {
		in.Owner = defaultOwner(caller, from)
	}
	errs := []error{in.Validate(), ttlErr, terms.ValidateFor(req.Name), alsoErr}
	if req.Wait < 0 {
		errs = append(errs, &sema.InvalidError{Field: "wait", Value: time.Duration(req.Wait).String(), Limit: "0s or more"})
	}
	numbers := clientAttempt{caller, req.Client, req.Attempt, req.LowestOpen}
	if numbers.given() {
		in.Retry = req.Retry
		in.Attempt, err = numbers.toTransport()
		errs = append(errs, err)
	} else if req.Attempt != nil {
		errs = append(errs, validateAttempt(*req.Attempt))
	}
	in.Terms = terms.Pointer()
	return in, errors.Join(errs...)
}

// validTTL returns the TTL from either of its fields. If that is invalid, it returns the default, and an error that names
// the field which the caller used.
func (req *acquireRequest) validTTL() (time.Duration, error) {
	field := "ttl"
	given := req.TTL
	if given == nil {
		field = "timeout"
		given = req.Timeout
	}
	if given == nil {
		return sema.DefaultTimeout, nil
	}
	ttl := time.Duration(*given)
	if req.Timeout != nil && *req.Timeout != *given {
		return sema.DefaultTimeout, &sema.InvalidError{Field: "timeout", Value: time.Duration(*req.Timeout).String(),
			Limit: "no value, or that of ttl, for which it is another name; to limit the wait, set wait"}
	}
	if invalid, ok := errors.AsType[*sema.InvalidError](sema.ValidateTimeout(ttl)); ok {
		invalid.Field = field
		return sema.DefaultTimeout, invalid
	}
	return ttl, nil
}

// defaultOwner returns the owner for a request without one: the caller's identity, or else its address.
func defaultOwner(caller, from string) string {
	if caller != "" {
		return caller
	}
	if host, _, err := net.SplitHostPort(from); err == nil && host != "" {
		return host
	}
	return "unknown"
}
