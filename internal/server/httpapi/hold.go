package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// holdRequest identifies a held lock by its name and fencing token.
type holdRequest struct {
	Name  string `json:"name"`
	Token token  `json:"token"`
}

// heldJSON describes a lock that the caller holds.
type heldJSON struct {
	Status    sema.Status `json:"status"` // ACQUIRED
	Name      string      `json:"name"`
	Owner     string      `json:"owner"`
	Token     token       `json:"token"`
	Timeout   duration    `json:"timeout"`
	ExpiresAt time.Time   `json:"expiresAt,omitzero"`
	CreatedAt time.Time   `json:"createdAt,omitzero"`
	Permits   int         `json:"permits,omitempty"` // omitted only for a shared lock
	Weight    int         `json:"weight,omitempty"`  // at least 1, which shows a client that the lock's mode is known
	Shared    bool        `json:"shared,omitempty"`
	Slots     []int       `json:"slots,omitempty"`
	Fence     string      `json:"fence"`
	AtMost    duration    `json:"atMost,omitempty"`
	Also      []partJSON  `json:"also,omitempty"`
	Cutoff    *cutoffJSON `json:"cutoff,omitempty"`
	Warning   string      `json:"warning,omitempty"`
}

// heldLock is a response body that becomes a heldJSON only when it is encoded, because that may list 10,000 slots.
type heldLock sema.Info

// sharedGrant is a heldLock that another address acquired. That is not an error, because a retry may take another route.
type sharedGrant sema.Info

const sharedAttemptWarning = "attempt was already granted to another address, so two clients may hold the lock: use a random attempt and an owner"

// expand returns the value to encode for a response body.
func expand(body any) any {
	switch body := body.(type) {
	case heldLock:
		return heldToJSON(sema.Info(body))
	case sharedGrant:
		held := heldToJSON(sema.Info(body))
		held.Warning = sharedAttemptWarning
		return held
	}
	return body
}

func heldToJSON(info sema.Info) heldJSON {
	terms := info.Sharing().Terms
	if !terms.Shared {
		terms.Permits = max(1, terms.Permits)
	}
	return heldJSON{Status: sema.Acquired, Name: info.Name, Owner: info.Owner, Token: token(info.Token), Timeout: duration(info.Timeout),
		ExpiresAt: info.ExpiresAt.UTC(), CreatedAt: info.CreatedAt.UTC(), Slots: info.Slots(), Fence: info.Fence(),
		Permits: terms.Permits, Weight: max(1, terms.Weight), Shared: terms.Shared,
		AtMost: duration(terms.AtMost), Also: partsToJSON(info), Cutoff: cutoffToJSON(info)}
}

func (a *api) touch(r *http.Request, req *holdRequest) (response, error) {
	if err := validateHold(req.Name, req.Token); err != nil {
		return response{}, err
	}
	info, err := a.renew(r.Context(), a.Backend(r), wire.TouchRequest{Name: req.Name, Token: uint64(req.Token)})
	return response{status: http.StatusOK, body: heldLock(info)}, err
}

func validateHold(name string, t token) error {
	if err := sema.ValidateName(name); err != nil || t != 0 {
		return err
	}
	return &sema.InvalidError{Field: "token", Value: "0", Limit: "the fencing token that acquire returned"}
}

// releaseRequest identifies a lock by its token, or by the attempt that may have acquired it.
type releaseRequest struct {
	Name       string  `json:"name"`
	Token      token   `json:"token"`
	Client     string  `json:"client"`
	Attempt    *string `json:"attempt"`
	LowestOpen uint64  `json:"lowestOpen"`
}

type releasedJSON struct {
	Name     string `json:"name"`
	Token    token  `json:"token,omitempty"`
	Released bool   `json:"released"` // always true
}

// errMaybeReleased is the result of a release whose retry found the lock gone. The first try may have released it, or it
// may have been lost long before.
var errMaybeReleased = &sema.OutcomeUnknownError{
	Cause: errors.New("the lock is no longer held, but it is unknown whether this request released it")}

// release releases the caller's lock. It fails if the lock is not held, even if the semaphore is free, because another
// client may have held it in the meantime. It continues if the caller disconnects.
func (a *api) release(r *http.Request, req *releaseRequest) (response, error) {
	backend := a.Backend(r)
	in, err := req.toTransport(backend)
	if err != nil {
		return response{}, err
	}
	op := a.newOperation(backend)
	err = op.release(context.WithoutCancel(r.Context()), func(ctx context.Context) error {
		released, err := backend.Release(ctx, in)
		if err == nil && !released {
			return sema.ErrNotHeld
		}
		return err
	})
	return response{status: http.StatusOK, body: releasedJSON{req.Name, req.Token, true}}, err
}

// release retries a release or a forced release, and returns the error to report.
func (op *operation) release(ctx context.Context, try func(context.Context) error) error {
	op.priority = wire.PriorityEssential
	err := op.call(ctx, try)
	if op.submitted && (errors.Is(err, sema.ErrNotHeld) || errors.Is(err, sema.ErrNotFound)) {
		return errMaybeReleased
	}
	return op.result(err)
}

// toTransport converts the request. It returns all validation errors, joined.
func (req *releaseRequest) toTransport(backend Backend) (in wire.ReleaseRequest, err error) {
	in = wire.ReleaseRequest{Name: req.Name, Token: uint64(req.Token)}
	by := clientAttempt{client: req.Client, attempt: req.Attempt, lowestOpen: req.LowestOpen}
	if !by.given() {
		return in, validateHold(req.Name, req.Token)
	}
	by.caller = backend.Identity()
	in.Attempt, err = by.toTransport()
	if req.Token != 0 {
		err = errors.Join(err, &sema.InvalidError{Field: "token", Value: strconv.FormatUint(in.Token, 10),
			Limit: "either a token or an attempt, not both"})
	}
	return in, errors.Join(err, in.Validate())
}

// endedJSON describes a lock that was force-released.
type endedJSON struct {
	Status      sema.Status `json:"status"` // FORCED_RELEASED
	Name        string      `json:"name"`
	Owner       string      `json:"owner,omitempty"`
	HolderToken token       `json:"holderToken"`
	Timeout     duration    `json:"timeout,omitempty"`
	ExpiresAt   time.Time   `json:"expiresAt,omitzero"`
	CreatedAt   time.Time   `json:"createdAt,omitzero"`
	UpdatedAt   time.Time   `json:"updatedAt,omitzero"`
}

func (a *api) forceRelease(r *http.Request, req *holdRequest) (response, error) {
	in := wire.ForceReleaseRequest{Name: req.Name, Token: uint64(req.Token)}
	if err := in.Validate(); err != nil {
		return response{}, err
	}
	var info sema.Info
	op := a.newOperation(a.Backend(r))
	err := op.release(r.Context(), func(ctx context.Context) (err error) {
		info, err = op.backend.ForceRelease(ctx, in)
		return err
	})
	return response{status: http.StatusOK, body: endedJSON{
		Status: sema.ForcedReleased, Name: info.Name, Owner: info.Owner, HolderToken: token(info.Token),
		Timeout: duration(info.Timeout), ExpiresAt: info.ExpiresAt.UTC(),
		CreatedAt: info.CreatedAt.UTC(), UpdatedAt: info.UpdatedAt.UTC()}}, err
}
