package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport"
)

// holdRequest names a hold.
type holdRequest struct {
	Name  string `json:"name"`
	Token token  `json:"token"`
}

// heldJSON is a hold that the caller has.
type heldJSON struct {
	Status    sema.Status `json:"status"` // ACQUIRED
	Name      string      `json:"name"`
	Owner     string      `json:"owner"`
	Token     token       `json:"token"`
	Timeout   duration    `json:"timeout"`
	ExpiresAt time.Time   `json:"expiresAt,omitzero"`
	CreatedAt time.Time   `json:"createdAt,omitzero"`
	Slots     []int       `json:"slots,omitempty"`
	Fence     string      `json:"fence"`
}

func heldToJSON(info sema.Info) heldJSON {
	return heldJSON{Status: sema.Acquired, Name: info.Name, Owner: info.Owner, Token: token(info.Token), Timeout: duration(info.Timeout),
		ExpiresAt: info.ExpiresAt.UTC(), CreatedAt: info.CreatedAt.UTC(), Slots: info.Slots(), Fence: info.Fence()}
}

func (a *api) touch(r *http.Request, req *holdRequest) (answer, error) {
	ctx, cancel := withinAnswerTime(r.Context())
	defer cancel()
	info, err := a.Client.TouchToken(ctx, req.Name, uint64(req.Token))
	return answer{status: http.StatusOK, body: heldToJSON(info)}, err
}

// releaseRequest names a hold, or the attempt that may have acquired one.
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
	Released bool   `json:"released"` // true
}

// release ends the caller's hold. If there is none any more, that is an error, even if the semaphore is free: somebody
// else may have held it in the meantime.
//
// It goes on if the caller hangs up, who wants the hold to end in any case.
func (a *api) release(r *http.Request, req *releaseRequest) (answer, error) {
	ctx, cancel := withinAnswerTime(context.WithoutCancel(r.Context()))
	defer cancel()
	released, err := a.end(ctx, req)
	if err == nil && !released {
		err = sema.ErrNotHeld
	}
	return answer{status: http.StatusOK, body: releasedJSON{req.Name, req.Token, true}}, err
}

func (a *api) end(ctx context.Context, req *releaseRequest) (released bool, err error) {
	by := clientAttempt{a.Caller(ctx), req.Client, req.Attempt, req.LowestOpen}
	if !by.given() {
		return a.Client.ReleaseToken(ctx, req.Name, uint64(req.Token))
	}
	in := transport.ReleaseRequest{Name: req.Name}
	in.Attempt, err = by.toTransport()
	if req.Token != 0 {
		err = errors.Join(err, &sema.InvalidError{Field: "token", Value: strconv.FormatUint(uint64(req.Token), 10), Limit: "either a token or an attempt, not both"})
	}
	if err = errors.Join(err, in.Validate()); err != nil {
		return false, err
	}
	return a.Client.Backend().Release(ctx, in)
}

// endedJSON is a hold that was ended by force.
type endedJSON struct {
	Status      sema.Status `json:"status"` // FORCED_RELEASED
	Name        string      `json:"name"`
	Owner       string      `json:"owner,omitempty"` // left out if the answer was lost on the way to this node
	HolderToken token       `json:"holderToken"`
	Timeout     duration    `json:"timeout,omitempty"`
	ExpiresAt   time.Time   `json:"expiresAt,omitzero"`
	CreatedAt   time.Time   `json:"createdAt,omitzero"`
	UpdatedAt   time.Time   `json:"updatedAt,omitzero"`
}

func (a *api) forceRelease(r *http.Request, req *holdRequest) (answer, error) {
	in := transport.ForceReleaseRequest{Name: req.Name, Token: uint64(req.Token)}
	if err := in.Validate(); err != nil {
		return answer{}, err
	}
	ctx, cancel := withinAnswerTime(r.Context())
	defer cancel()
	info, err := a.Client.Backend().ForceRelease(ctx, in)
	return answer{status: http.StatusOK, body: endedJSON{Status: sema.ForcedReleased, Name: info.Name, Owner: info.Owner, HolderToken: token(info.Token),
		Timeout: duration(info.Timeout), ExpiresAt: info.ExpiresAt.UTC(), CreatedAt: info.CreatedAt.UTC(), UpdatedAt: info.UpdatedAt.UTC()}}, err
}
