package backup

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Source identifies where a backup was taken from.
type Source int

// The backup sources. Their values are part of the file format.
const (
	Leader    Source = 1 // includes everything acknowledged before the backup started
	Stale     Source = 2 // the local state of one node, which may have lagged
	Directory Source = 3 // the log of a stopped node, possibly with unacknowledged entries
)

// String returns the name that the CLI prints. Scripts depend on it.
func (s Source) String() string {
	switch s {
	case Leader:
		return "leader"
	case Stale:
		return "stale"
	case Directory:
		return "directory"
	}
	return fmt.Sprintf("source %d", int(s))
}

// Header holds a backup's metadata.
type Header struct {
	ClusterID   [16]byte
	ClusterName string // may be empty
	NodeID      string // the node that the backup was taken from
	Source      Source
	Members     []Member // cluster membership; informational

	Taken time.Time // wall-clock time; informational
	Facts fsm.Facts // summary of the state in the backup
}

// Member is a node of the cluster that a backup was taken from.
type Member struct {
	ID, RaftAddr string
	Voter        bool
}

const (
	// maxHeaderBytes is enough for maxMembers with the longest ids and host names. It is small because
	// a decoded message takes many times the memory.
	maxHeaderBytes = 64 << 10
	maxMembers     = 100
	// maxIndex is greater than every valid index and term. A restored cluster continues from those of
	// its backup, so they must not overflow.
	maxIndex = 1 << 62
)

func (h Header) encode() ([]byte, error) {
	m := &semav1.BackupHeader{
		ClusterId:   h.ClusterID[:],
		ClusterName: h.ClusterName,
		NodeId:      h.NodeID,
		Source:      semav1.BackupSource(h.Source),
		Index:       h.Facts.Index,
		Term:        h.Facts.Term,
		Clock:       int64(h.Facts.Clock),
		Taken:       h.Taken.UnixNano(),
		LastToken:   h.Facts.LastToken,
		Holds:       uint64(h.Facts.Holds),
		Waiting:     uint64(h.Facts.Waiting),
		Clients:     uint64(h.Facts.Clients),

		RestoresFromClock: h.Facts.RestoresFromClock,
	}
	for _, member := range h.Members {
		m.Members = append(m.Members, &semav1.BackupMember{Id: member.ID, RaftAddr: member.RaftAddr, Voter: member.Voter})
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("header: %w", err)
	}
	if len(body) > maxHeaderBytes || len(h.Members) > maxMembers {
		return nil, fmt.Errorf("header too large: %d bytes and %d members (limits: %d and %d)",
			len(body), len(h.Members), maxHeaderBytes, maxMembers)
	}
	return body, nil
}

func decodeHeader(body []byte) (Header, error) {
	var m semav1.BackupHeader
	if err := proto.Unmarshal(body, &m); err != nil {
		return Header{}, errors.New("cannot decode the header")
	}
	const maxCount = 1 << 40 // limit for the counts of holds, waiters and clients; fits a 64-bit int
	switch {
	case len(m.GetClusterId()) != 16:
		return Header{}, fmt.Errorf("cluster ID has %d bytes, want 16", len(m.GetClusterId()))
	case m.GetSource() < semav1.BackupSource_BACKUP_SOURCE_LEADER || m.GetSource() > semav1.BackupSource_BACKUP_SOURCE_DIRECTORY:
		return Header{}, fmt.Errorf("unknown source %d", m.GetSource())
	case m.GetClock() < 0:
		return Header{}, fmt.Errorf("negative cluster time %d", m.GetClock())
	case max(m.GetIndex(), m.GetTerm()) >= maxIndex:
		return Header{}, fmt.Errorf("last entry has index %d and term %d, want both below %d", m.GetIndex(), m.GetTerm(), uint64(maxIndex))
	case max(m.GetHolds(), m.GetWaiting(), m.GetClients()) > maxCount:
		return Header{}, fmt.Errorf("header counts out of range: %d locks, %d waiters and %d clients",
			m.GetHolds(), m.GetWaiting(), m.GetClients())
	case len(m.GetMembers()) > maxMembers:
		return Header{}, fmt.Errorf("too many members: %d (limit %d)", len(m.GetMembers()), maxMembers)
	}
	h := Header{
		ClusterID:   [16]byte(m.GetClusterId()),
		ClusterName: m.GetClusterName(),
		NodeID:      m.GetNodeId(),
		Source:      Source(m.GetSource()),
		Taken:       time.Unix(0, m.GetTaken()).UTC(),
		Facts: fsm.Facts{
			Index:     m.GetIndex(),
			Term:      m.GetTerm(),
			Clock:     fsm.Time(m.GetClock()),
			LastToken: m.GetLastToken(),
			Holds:     int(m.GetHolds()),
			Waiting:   int(m.GetWaiting()),
			Clients:   int(m.GetClients()),

			RestoresFromClock: m.GetRestoresFromClock(),
		},
	}
	for _, member := range m.GetMembers() {
		h.Members = append(h.Members, Member{ID: member.GetId(), RaftAddr: member.GetRaftAddr(), Voter: member.GetVoter()})
	}
	return h, nil
}
