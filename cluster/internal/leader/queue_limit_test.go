package leader

import (
	"testing"

	"github.com/semanode/sema/fsm"
)

func TestLimitUsesTheLaneOfRenewals(t *testing.T) {
	if !new(Leader).hasPriority(&fsm.Command{Kind: fsm.SetLimit}) {
		t.Error("a flood of acquires can delay a limit")
	}
}
