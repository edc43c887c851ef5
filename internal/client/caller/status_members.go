package caller

import (
	"github.com/semanode/sema"
)

// sameMember reports whether two statuses describe the same member. A node that is not a member yet has only an ID.
func sameMember(a, b sema.NodeStatus) bool {
	bothNamed := a.Member != "" && b.Member != ""
	if bothNamed {
		return a.Member == b.Member
	}
	return a.ID == b.ID
}
