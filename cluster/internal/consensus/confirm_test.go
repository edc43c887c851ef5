package consensus

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestConfirmationNeedsVotersInTheCurrentRound(t *testing.T) {
	members := []raft.Server{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "learner", Suffrage: raft.Nonvoter}}
	for name, test := range map[string]struct {
		self     raft.ServerID
		accepted map[raft.ServerID]uint64
		want     bool
	}{
		"no response":             {"a", nil, false},
		"one voter":               {"a", map[raft.ServerID]uint64{"b": 2}, true},
		"a later round":           {"a", map[raft.ServerID]uint64{"b": 3}, true},
		"an earlier round":        {"a", map[raft.ServerID]uint64{"b": 1, "c": 1}, false},
		"a non-voter":             {"a", map[raft.ServerID]uint64{"learner": 2}, false},
		"a removed member":        {"a", map[raft.ServerID]uint64{"gone": 2}, false},
		"removed leader with one": {"gone", map[raft.ServerID]uint64{"b": 2}, false},
		"removed leader with two": {"gone", map[raft.ServerID]uint64{"b": 2, "c": 2}, true},
	} {
		var c confirmations
		for id, round := range test.accepted {
			c.accepted(id, round)
			c.accepted(id, 0) // a late response must not undo that
		}
		if got, _ := c.hasQuorum(2, members, test.self); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
