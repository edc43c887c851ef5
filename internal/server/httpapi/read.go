package httpapi

import (
	"errors"
	"net/http"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// maxHolders is the maximum number of holders reported for one semaphore.
const maxHolders = 100

type getRequest struct {
	Name  string `json:"name"`
	Line  int    `json:"line"`  // number of waiters to return
	Stale bool   `json:"stale"` // read this node's state, without a quorum
}

// getJSON is the response to a get.
type getJSON struct {
	semaphoreJSON
	Free      *bool          `json:"free,omitempty"`      // an exclusive acquire would succeed
	ExpiresIn *duration      `json:"expiresIn,omitempty"` // see [sema.GetResult]
	Deadlocks []DeadlockJSON `json:"deadlocks,omitempty"`
}

func (a *api) get(r *http.Request, req *getRequest) (response, error) {
	in := sema.GetRequest{Name: req.Name, Line: req.Line, Holders: maxHolders, Stale: req.Stale}
	if err := in.Validate(); err != nil {
		return response{}, err
	}
	op := a.newOperation(a.Backend(r))
	op.priority = readPriority(in.Stale)
	got, err := invoke(r.Context(), &op, op.backend.Get, in)
	if errors.Is(err, sema.ErrNotFound) {
		free := true
		return response{status: http.StatusOK,
			body: getJSON{semaphoreJSON: semaphoreToJSON(sema.Semaphore{Name: req.Name}), Free: &free}}, nil
	}
	if err != nil {
		return response{}, err
	}
	s := semaphoreOf(got.Info, got.Holders, got.Line)
	s.Reservations = got.Reservations
	s.Reserved = got.Reserved
	body := getJSON{semaphoreJSON: semaphoreToJSON(s), Deadlocks: allToJSON(got.Deadlocks, DeadlockToJSON)}
	switch {
	case s.Holding == 0, wire.NeverExpires(got.Info): // no deadline: only reserved or awaited, or held without a TTL
		body.Free = new(bool)
	case got.ExpiresIn != nil:
		free := got.Reclaimable()
		body.Free = &free
		body.ExpiresIn = (*duration)(got.ExpiresIn)
	}
	return response{status: http.StatusOK, body: body}, nil
}
