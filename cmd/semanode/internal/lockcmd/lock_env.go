package lockcmd

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/child"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// environment returns the environment for a command that runs under hold.
func environment(hold sema.Info, owner string) []string {
	var mine holds
	var own []string
	for i, part := range hold.Parts() {
		mine = append(mine, enclosingHold{part.Name, hold.Token, owner})
		suffix := ""
		if i > 0 {
			suffix = "_" + strconv.Itoa(i+1)
		}
		own = append(own, "SEMA_FENCE"+suffix+"="+part.Fence)
		if len(part.Slots) > 0 {
			own = append(own, "SEMA_SLOT"+suffix+"="+strconv.Itoa(part.Slots[0]), "SEMA_SLOTS"+suffix+"="+output.JoinSlots(part.Slots))
		}
	}
	own = append(enclosingHolds(os.Getenv).variables(mine...), own...)
	// This lock may have no slots or fewer names than an enclosing lock, whose variables must not show through.
	return child.SetEnv(slices.DeleteFunc(os.Environ(), describesName), own...)
}

// describesName reports whether an environment entry holds the fence or slots of one name.
func describesName(entry string) bool {
	key, _, _ := strings.Cut(entry, "=")
	if base := strings.TrimRight(key, "0123456789"); base != key && strings.HasSuffix(base, "_") {
		key = strings.TrimSuffix(base, "_")
	}
	return key == "SEMA_FENCE" || key == "SEMA_SLOT" || key == "SEMA_SLOTS"
}
