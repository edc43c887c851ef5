package main

import (
	"testing"

	"github.com/semanode/sema/examples/internal/tlsnode"
)

// The example works unchanged, except for the addresses.
func TestExample(t *testing.T) {
	t.Chdir(t.TempDir())
	endpoint, node := tlsnode.Serve(t, nil)
	endpoints = []string{endpoint}
	main() // exits the process on any error
	if len(node.Requests()) == 0 || node.Holder("nightly-report").Token != 0 {
		t.Errorf("got %d requests and holder %+v, want at least one request and no holder", len(node.Requests()), node.Holder("nightly-report"))
	}
}
