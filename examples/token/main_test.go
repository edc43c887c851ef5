package main

import (
	"fmt"
	"testing"

	"github.com/semanode/sema/access"
	"github.com/semanode/sema/examples/internal/tlsnode"
	"github.com/semanode/sema/internal/testutil/pkitest"
)

// The example works unchanged, except for the addresses.
func TestExample(t *testing.T) {
	t.Chdir(t.TempDir())
	token := access.NewToken()
	pkitest.Write(t, "nightly.token", []byte(string(token)+"\n"))
	pkitest.Write(t, "access.yaml", fmt.Appendf(nil, `identities:
  - {name: nightly, tokens: [%q]}
rules:
  - {who: [nightly], names: [nightly-], rights: [acquire]}
`, token.Hash()))
	control, err := access.Open(access.Config{File: "access.yaml"})
	if err != nil {
		t.Fatal(err)
	}
	defer control.Close()
	endpoint, node := tlsnode.Serve(t, control)
	endpoints = []string{endpoint}
	main() // exits the process on any error
	if len(node.Requests()) == 0 || node.Holder("nightly-report").Token != 0 {
		t.Errorf("got %d requests and holder %+v, want at least one request and no holder", len(node.Requests()), node.Holder("nightly-report"))
	}
}
