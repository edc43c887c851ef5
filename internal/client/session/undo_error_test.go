package session

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/semanode/sema"
)

func TestFailedUndoDoesNotReportNoEffect(t *testing.T) {
	err := undoFailed(sema.ErrOutcomeUnknown, fmt.Errorf("%w: refused", sema.ErrNoLeader))
	if !errors.Is(err, sema.ErrOutcomeUnknown) || errors.Is(err, sema.ErrNoLeader) || !strings.Contains(err.Error(), "refused") {
		t.Errorf("got %v, want only ErrOutcomeUnknown, with the text of the undo's error", err)
	}
}
