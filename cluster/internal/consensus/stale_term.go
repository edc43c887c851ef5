package consensus

import (
	"errors"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/lib/failpoint"
)

// A leader runs one replication goroutine per follower. It reads the next entries and their predecessor
// from the log, one at a time, and sends them with the term in which the leader was elected. Raft does
// not stop these goroutines when the leader is deposed. One of them may read an entry from its own
// term, followed by one that the next leader has overwritten. A follower that has not seen the new term
// would accept both as the old leader's log, and the replicas would diverge. The transport therefore
// sends nothing for a term that has ended.
//
// It is enough to check the term after the request is built. Raft updates its term before it writes any
// entry from another leader. If the term still matches the request, all its entries came from this
// leader's own log. If the node is deposed after the check, the follower receives a valid request late,
// which raft handles correctly.

var errDeposed = errors.New("a newer term has begun")

// newerTerm returns the latest term known to this node if it is later than the term of an outgoing
// request, and 0 otherwise. That includes terms from responses that raft has not adopted yet, because
// it must first persist them. If that write hung, raft would keep sending heartbeats for the old term
// and prevent their recipients from electing a new leader.
func (t *Transport) newerTerm(request uint64) uint64 {
	r := t.raft.Load()
	if r == nil || failpoint.On(failpoint.StaleSenders) {
		return 0
	}
	if now := max(r.CurrentTerm(), t.newestTerm.Load()); now > request {
		return now
	}
	return 0
}

// termBeyondSender returns the highest term of the entries in a request if it is later than the
// sender's term, and 0 otherwise. Such requests come from older versions, which do not check the term
// before they send.
func termBeyondSender(req *raft.AppendEntriesRequest) uint64 {
	latest := req.PrevLogTerm
	for _, e := range req.Entries {
		latest = max(latest, e.Term)
	}
	if latest <= req.Term || failpoint.On(failpoint.StaleSenders) {
		return 0
	}
	return latest
}
