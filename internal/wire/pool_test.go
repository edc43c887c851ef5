package wire_test

import (
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

func TestPoolQueueOwnerIsValidAndRecognized(t *testing.T) {
	for owner, kept := range map[string]string{
		"alice":                                 "alice",
		strings.Repeat("x", sema.MaxOwnerBytes): strings.Repeat("x", 243),
		strings.Repeat("é", sema.MaxOwnerBytes/2): strings.Repeat("é", 121),
	} {
		got := wire.PoolQueueOwner(owner)
		if want := kept + " (pool queue)"; got != want || sema.ValidateOwner(got) != nil {
			t.Errorf("got %q, want the valid owner %q", got, want)
		}
		if !wire.IsPoolQueueOwner(got) || wire.IsPoolQueueOwner(owner) {
			t.Errorf("want %q to be the owner of a queue, but not %q", got, owner)
		}
	}
}
