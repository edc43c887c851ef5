package main

import (
	"testing"

	"github.com/semanode/sema/internal/network/loopback"
)

func TestEmbeddedNodeGrantsLock(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := run(t.Context(), loopback.FreeAddr()); err != nil {
		t.Fatal(err)
	}
}
