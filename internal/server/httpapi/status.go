package httpapi

import (
	"net/http"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// StatusJSON is the status of a cluster. Term and CommitIndex are the leader's, or 0 if there is no
// leader.
type StatusJSON struct {
	ClusterID    string     `json:"clusterId"`
	Term         uint64     `json:"term"`
	CommitIndex  uint64     `json:"commitIndex"`
	Nodes        []nodeJSON `json:"nodes"`
	Warnings     []string   `json:"warnings,omitempty"`
	FeatureLevel int        `json:"featureLevel,omitempty"` // omitted if unknown
	LimitedNames int        `json:"limitedNames,omitempty"`
	PausedNames  int        `json:"pausedNames,omitempty"`
}

type nodeJSON struct {
	ID           string    `json:"id"`
	RaftAddr     string    `json:"raftAddr"`
	GRPCAddr     string    `json:"grpcAddr"`
	Leader       bool      `json:"leader"`
	State        string    `json:"state"`
	Term         uint64    `json:"term"`
	CommitIndex  uint64    `json:"commitIndex"`
	AppliedIndex uint64    `json:"appliedIndex"`
	Error        string    `json:"error,omitempty"` // why the node is unreachable
	Room         *roomJSON `json:"room,omitempty"`  // omitted if the node is unreachable
	Access       string    `json:"access,omitempty"`
	Version      string    `json:"version,omitempty"`
	MaxLevel     int       `json:"maxFeatureLevel,omitempty"`
	Member       string    `json:"member,omitempty"`
}

// roomJSON is a node's free memory and disk space. Values that are unlimited or unknown are 0.
type roomJSON struct {
	StateBytes      uint64 `json:"stateBytes"`
	StateLimitBytes uint64 `json:"stateLimitBytes"`
	Waiting         uint64 `json:"waiting"`
	WaitingLimit    uint64 `json:"waitingLimit"`
	DiskFreeBytes   uint64 `json:"diskFreeBytes"`
	DiskNeededBytes uint64 `json:"diskNeededBytes"`
}

type statusRequest struct{}

func (a *api) status(r *http.Request, _ *statusRequest) (response, error) {
	op := a.newOperation(a.Backend(r))
	op.priority = wire.PriorityOperator
	st, err := invoke(r.Context(), &op, op.backend.Status, wire.StatusRequest{})
	if err != nil {
		return response{}, err
	}
	return response{status: http.StatusOK, body: StatusToJSON(st)}, nil
}

// StatusToJSON converts a cluster's status to the value that the HTTP API encodes as JSON.
func StatusToJSON(st sema.ClusterStatus) StatusJSON {
	out := StatusJSON{ClusterID: st.ClusterID, Nodes: []nodeJSON{}, Warnings: st.Warnings(), FeatureLevel: st.FeatureLevel()}
	out.LimitedNames, out.PausedNames = st.Limits()
	for _, n := range st.Nodes {
		if n.Leader && n.Term >= out.Term { // a deposed node may still believe that it leads, in an earlier term
			out.Term = n.Term
			out.CommitIndex = n.CommitIndex
		}
		out.Nodes = append(out.Nodes, nodeJSON{
			ID: n.ID, RaftAddr: n.RaftAddr, GRPCAddr: n.GRPCAddr, Leader: n.Leader, State: n.State, Term: n.Term,
			CommitIndex: n.CommitIndex, AppliedIndex: n.AppliedIndex, Error: n.Err, Room: roomToJSON(n.Room), Access: n.Access,
			Version: n.Version, MaxLevel: n.MaxLevel, Member: n.Member})
	}
	return out
}

func roomToJSON(r sema.Room) *roomJSON {
	if r == (sema.Room{}) {
		return nil
	}
	return &roomJSON{r.State, r.StateMost, r.Waits, r.WaitsMost, r.DiskFree, r.DiskNeeded}
}
