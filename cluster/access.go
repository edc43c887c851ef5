package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/semanode/sema/access"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/transport"
)

// Each node checks the calls that come in at its own port. So a single node that lacks an access file, or asks
// clients for no certificate, opens the whole cluster to everybody. To notice this, the nodes tell each other how
// they check clients: it is part of the status for which the leader asks each member once a second, and each follower
// asks the leader. So the leader knows of a change within a second, and all others within two.
//
// Members that check less than others are only reported. Otherwise access control could not be introduced one node
// after the other. But if the access file says that access control is required, new nodes that check less are
// refused.

// openAccess reads the access file, if one is configured. The node does not start with a faulty
// one: whether to serve everybody or nobody would be a guess.
func (n *Node) openAccess() (err error) {
	if n.cfg.AccessFile == "" {
		return nil
	}
	n.access, err = access.Open(access.Config{File: n.cfg.AccessFile, Logger: n.log, AuditLogger: n.cfg.AuditLogger})
	return err
}

// closeAccess is called when no server runs any more. It is idempotent.
func (n *Node) closeAccess() {
	if n.access != nil {
		n.access.Close()
	}
}

// ownAccess says how this node checks clients, as [transport.NodeStatus.Access] has it.
func (n *Node) ownAccess() string {
	if n.grpcLis == nil || n.access == nil {
		return n.accessWithoutFile
	}
	sum := n.access.Policy().Sum()
	return fmt.Sprintf("%x", sum[:8])
}

// accessWithoutFile says how a node checks clients that has no access file.
func (c Config) accessWithoutFile() string {
	if c.GRPCAddr == "" {
		return transport.AccessNone
	}
	certificate, known := needsCertificate(c.TLS)
	switch {
	case !known:
		return ""
	case certificate:
		return transport.AccessCertificate
	}
	return transport.AccessOpen
}

// accessByMember is what a node knows of how the other members check clients.
type accessByMember struct {
	mu      sync.Mutex
	members map[string]lastAccess // by node id; bounded by the membership
	log     accessLog
}

// lastAccess is the last answer of a member.
type lastAccess struct {
	access     string
	unanswered int // questions since then
}

// noteAnswer records how a member says that it checks clients, or that it did not answer this leader.
func (a *accessByMember) noteAnswer(member, access string, answered bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.members == nil {
		a.members = map[string]lastAccess{}
	}
	if m := a.members[member]; answered {
		a.members[member] = lastAccess{access: access}
	} else {
		m.unanswered++
		a.members[member] = m
	}
}

// toldByLeader replaces what this node knows of the others by what the leader knows.
func (a *accessByMember) toldByLeader(members map[string]string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.members = map[string]lastAccess{}
	for id, access := range members {
		a.members[id] = lastAccess{access: access}
	}
}

// of returns what is known of the members, by node id. One that no longer answers is left out.
func (a *accessByMember) of(servers []raft.Server) map[string]string {
	a.mu.Lock()
	defer a.mu.Unlock()
	known := map[string]string{}
	for _, s := range servers {
		if m, heard := a.members[member.NodeID(s.ID)]; heard && m.unanswered < maxUnanswered {
			known[member.NodeID(s.ID)] = m.access
		}
	}
	maps.DeleteFunc(a.members, func(id string, _ lastAccess) bool {
		return !slices.ContainsFunc(servers, func(s raft.Server) bool { return member.NodeID(s.ID) == id })
	})
	return known
}

// memberAccess returns how the members check clients, this node among them, by node id.
func (n *Node) memberAccess() map[string]string {
	known := n.accessByMember.of(n.raft.GetConfiguration().Configuration().Servers)
	known[n.cfg.ID] = n.ownAccess()
	return known
}

// bypasses reports whether a new node checks clients less strictly than the access file requires. Two kinds of nodes
// are let in: those without a port for clients, and older versions, which do not say how they check.
func (n *Node) bypasses(access string) bool {
	return n.access != nil && n.access.Policy().Required() && (access == transport.AccessOpen || access == transport.AccessCertificate)
}

// logAccess logs what has changed in how the members check clients.
func (n *Node) logAccess() {
	known := n.memberAccess()
	n.accessByMember.mu.Lock()
	defer n.accessByMember.mu.Unlock()
	n.accessByMember.log.report(n.log, time.Now(), known)
}

const (
	// accessLogPeriod is how often the same difference between the nodes is logged while it lasts.
	accessLogPeriod = 24 * time.Hour
	// accessFilesGrace is how long the nodes may have different access files before that is logged. Operators replace
	// them one after the other.
	accessFilesGrace = 10 * time.Minute
)

// accessLog remembers what was logged about the members' access.
type accessLog struct {
	bypassedBy     string    // the nodes that check less than the others; "": none
	bypassLoggedAt time.Time // when that was logged last
	differSince    time.Time // when the files became different; zero: they are the same
	differLoggedAt time.Time // when that was logged last; zero: it was not
}

func (s *accessLog) report(log hclog.Logger, now time.Time, known map[string]string) {
	all := transport.AccessControlOf(known)
	less := strings.Join(all.Less, ", ")
	switch {
	case less != "" && (less != s.bypassedBy || now.Sub(s.bypassLoggedAt) >= accessLogPeriod):
		s.bypassLoggedAt = now
		log.Warn("access control can be bypassed: a node lacks a setting that others have, so its clients have full access",
			"node", less, "lacks", all.Lacks, "others", strings.Join(all.More, ", "))
	case less == "" && s.bypassedBy != "":
		log.Info("access control is no longer bypassed on any reachable node")
	}
	s.bypassedBy = less
	switch {
	case all.Files < 2:
		s.differSince, s.differLoggedAt = time.Time{}, time.Time{}
	case s.differSince.IsZero():
		s.differSince = now
	case now.Sub(s.differSince) >= accessFilesGrace && (s.differLoggedAt.IsZero() || now.Sub(s.differLoggedAt) >= accessLogPeriod):
		s.differLoggedAt = now
		var files []string
		for _, id := range all.More {
			files = append(files, id+"="+known[id])
		}
		log.Warn("nodes have different access files: deploy the same file to all nodes", "sha256", strings.Join(files, ", "))
	}
}
