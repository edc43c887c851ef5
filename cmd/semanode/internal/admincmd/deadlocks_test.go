package admincmd

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/transport"
)

// deadlockedNode reports one waiter, inner, whose job holds a lock of each name.
type deadlockedNode struct {
	fakenode.Default
	names  []string
	owners map[string][]string // of the holders of the readable names
}

func (n deadlockedNode) Deadlocks(context.Context, wire.DeadlocksRequest) ([]sema.Deadlock, error) {
	return []sema.Deadlock{{Waiters: []sema.DeadlockWaiter{{Owner: "inner", Holds: n.names, WaitingFor: "next"}}}}, nil
}

func (n deadlockedNode) Get(_ context.Context, req sema.GetRequest) (got sema.GetResult, err error) {
	if n.owners[req.Name] == nil {
		return got, sema.ErrDenied
	}
	for i, owner := range n.owners[req.Name] {
		got.Info = sema.Info{Status: sema.Acquired, Name: req.Name, Owner: owner, Token: uint64(i + 1)}
		got.Holders = append(got.Holders, got.Info)
	}
	return got, nil
}

func TestDeadlockReportNamesOnlyRealHolders(t *testing.T) {
	node := deadlockedNode{names: []string{"own", "nested", "shared", "ambiguous", sema.HiddenName}, owners: map[string][]string{
		"own": {"inner"}, "nested": {"outer"}, "shared": {"other", "inner"}, "ambiguous": {"other", "outer"}}}
	c := client.NewLocal(transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: node}), nil)
	defer c.Close()
	report, err := findDeadlocks(t.Context(), c, "")
	must(t, err)

	const wantText = `  inner waits for "next"
    and holds "own"
    under outer, which holds "nested"
    and holds "shared"
    while its job holds "ambiguous"
    while its job holds "(hidden)"
`
	if got := report.text(output.Printer{}); !strings.Contains(got, wantText) {
		t.Errorf("got\n%swant\n%s", got, wantText)
	}
	var table strings.Builder
	must(t, report.printTable(output.Printer{W: &table, Width: 80}, time.Time{}))
	rows := strings.Join(strings.Fields(table.String()), " ")
	for _, want := range []string{"own inner holding", "nested outer holding", "ambiguous - holding", "next inner waiting"} {
		if !strings.Contains(rows, want) {
			t.Errorf("no row has %q:\n%s", want, table.String())
		}
	}
}
