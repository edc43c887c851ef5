package httpapi

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/session"
	"github.com/semanode/sema/transport"
)

// acquireRequest asks for a semaphore. Only the name is required.
type acquireRequest struct {
	Name    string    `json:"name"`
	Owner   string    `json:"owner"`
	Timeout *duration `json:"timeout"`
	Wait    duration  `json:"wait"` // in line, first come, first served
	// Attempt is a text that the caller made up for this acquire. The same request with the same text has its effect once.
	// With Client it is a number.
	Attempt    *string `json:"attempt"`
	Client     string  `json:"client"`
	LowestOpen uint64  `json:"lowestOpen"`
	Retry      bool    `json:"retry"` // it was sent before, and its answer was lost

	Permits int      `json:"permits"`
	Weight  int      `json:"weight"`
	Shared  bool     `json:"shared"`
	AtLeast duration `json:"atLeast"`
}

// refusalJSON is the answer to an acquire that was not granted.
type refusalJSON struct {
	Status          sema.Status `json:"status"`
	Name            string      `json:"name"`
	Holder          string      `json:"holder,omitempty"`      // or who held until a moment ago
	HolderToken     token       `json:"holderToken,omitempty"` // left out if the caller may not read the name
	HolderTimeout   duration    `json:"holderTimeout,omitempty"`
	HolderExpiresAt time.Time   `json:"holderExpiresAt,omitzero"`
	HolderCreatedAt time.Time   `json:"holderCreatedAt,omitzero"`
	HolderUpdatedAt time.Time   `json:"holderUpdatedAt,omitzero"`
	Waiting         int         `json:"waiting"`
}

func refused(info sema.Info) answer {
	return answer{status: http.StatusConflict, body: refusalJSON{Status: info.Status, Name: info.Name, Holder: info.Owner, HolderToken: token(info.Token),
		HolderTimeout: duration(info.Timeout), HolderExpiresAt: info.ExpiresAt.UTC(), HolderCreatedAt: info.CreatedAt.UTC(), HolderUpdatedAt: info.UpdatedAt.UTC(),
		Waiting: info.Waiting}}
}

// acquire answers with 200 only if the caller holds.
func (a *api) acquire(r *http.Request, req *acquireRequest) (answer, error) {
	ctx, cancel := a.untilStopped(r.Context())
	defer cancel()
	caller := a.Caller(ctx)
	in, err := req.toTransport(caller, r.RemoteAddr)
	if err != nil {
		return answer{}, err
	}
	if req.Client != "" {
		info, err := a.sessions.of(caller).Numbered(ctx, in, time.Duration(req.Wait))
		return acquired(info, nil, err)
	}
	if req.Attempt != nil {
		in.Attempt = namedAttempt(caller, req.Owner, req.Name, *req.Attempt)
		info, err := a.sessions.of(caller).ObtainNamed(ctx, in, time.Duration(req.Wait))
		if err == nil && !grantedAs(in, info) {
			err = &sema.InvalidError{Field: "attempt", Value: *req.Attempt, Limit: "a new value, or the same timeout and lock options as the request that acquired the lock"}
		}
		return acquired(info, nil, err)
	}
	s := a.sessions.of(caller)
	var got session.Granted
	if req.Wait > 0 {
		waiting, cancel := context.WithTimeout(ctx, time.Duration(req.Wait))
		defer cancel()
		got, err = s.Obtain(waiting, session.ObtainRequest{AcquireRequest: in, Wait: true})
	} else {
		trying, cancel := withinAnswerTime(ctx)
		defer cancel()
		got, err = s.Try(trying, in)
	}
	return acquired(got.Info, func() { _ = s.GiveBack(ctx, got, context.Canceled) }, err)
}

// grantedAs reports whether a hold is what a request asks for. The hold of an attempt may be that of an earlier request
// with a shorter timeout, or with others beside it.
func grantedAs(req transport.AcquireRequest, hold sema.Info) bool {
	var terms sema.Terms
	if req.Terms != nil {
		terms = *req.Terms
	}
	return hold.Timeout == req.Timeout && hold.Sharing().Terms.Canonical() == terms
}

// acquired returns the answer to an acquire. giveBack undoes it if the caller has gone; nil if the caller may come back
// for it.
func acquired(info sema.Info, giveBack func(), err error) (answer, error) {
	var held *sema.HeldError
	switch {
	case errors.As(err, &held):
		info = held.Info
		info.Status = sema.OwnedBySomeoneElse
		return refused(info), nil
	case err != nil:
		return answer{}, err
	case info.Status != sema.Acquired:
		return refused(info), nil
	}
	return answer{status: http.StatusOK, body: heldToJSON(info), undelivered: giveBack}, nil
}

// untilStopped returns a context that also ends when the node stops, so that callers who wait turn to another one.
func (a *api) untilStopped(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(a.Stopping, func() { cancel(sema.ErrClosed) })
	return ctx, func() { stop(); cancel(nil) }
}

// toTransport returns the request without the attempt that has a text, or all that is wrong with it.
func (req *acquireRequest) toTransport(caller, from string) (in transport.AcquireRequest, err error) {
	terms := sema.Terms{Permits: req.Permits, Weight: req.Weight, Shared: req.Shared, AtLeast: time.Duration(req.AtLeast)}
	in = transport.AcquireRequest{Name: req.Name, Owner: req.Owner, Timeout: sema.DefaultTimeout}
	if in.Owner == "" {
		in.Owner = defaultOwner(caller, from)
	}
	if req.Timeout != nil {
		in.Timeout = time.Duration(*req.Timeout)
	}
	faults := []error{in.Validate(), terms.Validate()}
	if req.Wait < 0 {
		faults = append(faults, &sema.InvalidError{Field: "wait", Value: time.Duration(req.Wait).String(), Limit: "0s or more"})
	}
	numbers := clientAttempt{caller, req.Client, req.Attempt, req.LowestOpen}
	if numbers.given() {
		in.Retry = req.Retry
		in.Attempt, err = numbers.toTransport()
		faults = append(faults, err)
	} else if req.Attempt != nil {
		faults = append(faults, validateAttempt(*req.Attempt))
	}
	in.Terms = terms.Pointer()
	return in, errors.Join(faults...)
}

// defaultOwner tells people who holds if the caller does not say: its name in the access file or, without one, its
// address.
func defaultOwner(caller, from string) string {
	if caller != "" {
		return caller
	}
	if host, _, err := net.SplitHostPort(from); err == nil && host != "" {
		return host
	}
	return "unknown"
}
