package httpapi

import (
	"net/http"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

type revokeRequest struct {
	Name  string   `json:"name"`
	Token token    `json:"token"`
	Grace duration `json:"grace"` // how long the holder may continue to renew
}

// revokedJSON describes a revoked lock, which its holder still has.
type revokedJSON struct {
	Name string `json:"name"`
	holderJSON
}

// revoke ends the renewals of a lock. It does not wait for the holder to stop.
func (a *api) revoke(r *http.Request, req *revokeRequest) (response, error) {
	in := wire.RevokeRequest{Name: req.Name, Token: uint64(req.Token), Grace: time.Duration(req.Grace)}
	if err := in.Validate(); err != nil {
		return response{}, err
	}
	op := a.newOperation(a.Backend(r))
	info, err := invoke(r.Context(), &op, op.backend.Revoke, in)
	return response{status: http.StatusOK, body: revokedJSON{info.Name, holderToJSON(info)}}, op.result(err)
}

// cutoffJSON describes when the renewals of a lock end. See [sema.Cutoff].
type cutoffJSON struct {
	Reason       string    `json:"reason"`
	At           time.Time `json:"at,omitzero"`
	RenewableFor duration  `json:"renewableFor"`
}

// cutoffToJSON returns nil if the lock has no cutoff.
func cutoffToJSON(info sema.Info) *cutoffJSON {
	c := info.Cutoff()
	if c.Reason == 0 {
		return nil
	}
	return &cutoffJSON{c.Reason.String(), c.At.UTC(), duration(c.In)}
}
