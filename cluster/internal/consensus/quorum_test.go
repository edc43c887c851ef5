package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestQuorumWithoutTheLeader(t *testing.T) {
	t.Parallel()
	members := func(voters, others int) (all []raft.Server) {
		for i := range voters + others {
			s := raft.Server{ID: raft.ServerID("n" + string(rune('1'+i)))} // n1 leads
			if i >= voters {
				s.Suffrage = raft.Nonvoter
			}
			all = append(all, s)
		}
		return all
	}
	type ack struct {
		id          raft.ServerID
		term, index uint64
	}
	for _, c := range []struct {
		name           string
		voters, others int
		acks           []ack
		want           bool // whether they are a quorum for entry 7 of term 2
	}{
		{"no acknowledgements", 3, 0, nil, false},
		{"one of two", 3, 0, []ack{{"n2", 2, 7}}, false},
		{"the same one twice", 3, 0, []ack{{"n2", 2, 7}, {"n2", 2, 8}}, false},
		{"both", 3, 0, []ack{{"n2", 2, 7}, {"n3", 2, 9}}, true},
		{"one has less", 3, 0, []ack{{"n2", 2, 7}, {"n3", 2, 6}}, false},
		{"late acknowledgement of a lower index", 3, 0, []ack{{"n2", 2, 7}, {"n3", 2, 7}, {"n3", 2, 5}}, true},
		{"acknowledgement from an earlier term", 3, 0, []ack{{"n3", 1, 7}, {"n2", 2, 7}}, false},
		{"late acknowledgement from an earlier term", 3, 0, []ack{{"n2", 2, 7}, {"n3", 1, 7}}, false},
		{"the only other one", 2, 0, []ack{{"n2", 2, 7}}, false},
		{"two of three others", 4, 0, []ack{{"n2", 2, 7}, {"n3", 2, 7}}, false},
		{"three of three others", 4, 0, []ack{{"n2", 2, 7}, {"n3", 2, 7}, {"n4", 2, 7}}, true},
		{"two of four others", 5, 0, []ack{{"n2", 2, 7}, {"n3", 2, 7}}, false},
		{"three of four others", 5, 0, []ack{{"n2", 2, 7}, {"n3", 2, 7}, {"n4", 2, 7}}, true},
		{"non-voter", 3, 1, []ack{{"n2", 2, 7}, {"n4", 2, 7}}, false},
		{"removed member", 3, 0, []ack{{"n2", 2, 7}, {"n4", 2, 7}}, false},
	} {
		f := followerAcks{members: members(c.voters, c.others)}
		for _, a := range c.acks {
			f.acknowledged(a.id, a.term, a.index)
		}
		if got := f.isQuorum(2, 7); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

// A leader with a slow disk commits entries that a quorum of followers has written, up to a limit.
func TestFollowersCommitWithoutSlowLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeaderLog(&slowLog{InmemStore: raft.NewInmemStore()})
		defer l.close()
		if err := l.StoreLogs(entriesFrom(1, maxDeferredEntries+1)); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Millisecond, func() { l.await("n3", 1, maxDeferredEntries+1) })
		for _, c := range []struct {
			index uint64
			want  time.Duration // since the entry was stored
		}{{1, 20 * time.Millisecond}, {maxDeferredEntries, 20 * time.Millisecond}, {maxDeferredEntries + 1, time.Second}} {
			began := time.Now()
			if !l.await("n2", 1, c.index) {
				t.Errorf("await returned false for entry %d", c.index)
			}
			d := time.Since(began)
			tooEarly := c.want == time.Second && d < c.want/2
			if d > c.want || tooEarly {
				t.Errorf("entry %d took %v, want %v", c.index, d, c.want)
			}
		}
	})
}
