package httpapi

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/identity"
)

// leaderHeader lets a client find the leader, and detect a node that has none, without a write to the log.
const leaderHeader = "Sema-Leader"

func (a *api) authenticated(r *http.Request) bool {
	return !a.AccessControl || a.Backend(r).Identity() != ""
}

// reportLeader sets leaderHeader if the caller is authenticated.
func (a *api) reportLeader(w http.ResponseWriter, r *http.Request) {
	if a.Leader == nil || !a.authenticated(r) {
		return
	}
	value := "none"
	if leader, self := a.Leader(); self {
		value = "self"
	} else if leader.ID != "" {
		value = cmp.Or(leader.GRPCAddr, "other")
	}
	w.Header()[leaderHeader] = []string{value}
}

// admit is an [admitFunc]. It rejects the batch of an unauthenticated caller, so that such a caller cannot occupy more
// memory than with a single call.
func (a *api) admit(w http.ResponseWriter, r *http.Request) (maxBytes int64, err error) {
	a.reportLeader(w, r)
	switch {
	case r.URL.Path != batchPath:
		return maxRequestBytes, nil
	case a.authenticated(r):
		return maxBatchBytes, nil
	}
	// An empty call makes the backend explain, log and throttle the denial.
	if _, err := a.Backend(r).TouchAll(r.Context(), wire.TouchAllRequest{}); errors.Is(err, sema.ErrUnauthenticated) {
		return 0, err
	}
	return 0, identity.ErrTemporary // the access rules or an issuer's keys have just changed
}
