package consensus

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/failpoint"
)

var errMoved = errors.New("the member has moved to another address")

// AddressOf returns a member's address, or "" if it is not one of the members.
func AddressOf(members []raft.Server, id raft.ServerID) string {
	for _, s := range members {
		if s.ID == id {
			return string(s.Address)
		}
	}
	return ""
}

// hasMoved reports whether a response from addr must be discarded because the member now has another address. Raft
// would keep its pipeline to the old one, and count those acknowledgements although the disk at the new address lacks
// the entries.
func (t *Transport) hasMoved(id raft.ServerID, addr raft.ServerAddress) bool {
	r := t.raft.Load()
	if r == nil || failpoint.On(failpoint.CopiesAccepted) {
		return false
	}
	now := AddressOf(r.GetConfiguration().Configuration().Servers, id)
	return now != "" && now != string(addr)
}

// LacksMembership reports whether this node has certainly not received the membership that was committed at the index.
func (r *Raft) LacksMembership(index uint64) bool {
	if index > r.LastIndex() {
		return true
	}
	var e raft.Log
	return r.log.GetLog(index, &e) == nil && e.Type != raft.LogConfiguration
}
