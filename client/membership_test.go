package client_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// RemoveNode looks up the member name once, and sends that name in every retry.
func TestRemoveNodeRetriesWithSameMember(t *testing.T) {
	lost := &sema.OutcomeUnknownError{Cause: errors.New("the response was lost")}
	notFound := sema.ErrNotFound
	first := wire.RemoveRequest{ID: "n1", Member: "n1@1"}
	for _, tc := range []struct {
		what    string
		names   []string // the result of each lookup; "" if the node denies it
		results []error  // the result of each removal
		want    error
		sent    []wire.RemoveRequest
	}{
		{"first try succeeds", []string{"n1@1"}, []error{nil}, nil, []wire.RemoveRequest{first}},
		{"response lost", []string{"n1@1", "n1@2"}, []error{lost, lost, nil}, nil, []wire.RemoveRequest{first, first, first}},
		{"response lost, then node rejoins", []string{"n1@1", "n1@2"}, []error{lost, notFound}, nil, []wire.RemoveRequest{first, first}},
		{"removed by another client", []string{"n1@1", "n1@1"}, []error{notFound}, sema.ErrNotFound, []wire.RemoveRequest{first}},
		{"rejoined with a new disk", []string{"n1@1", "n1@2"}, []error{notFound}, sema.ErrMembership, []wire.RemoveRequest{first}},
		{"no lookup, so no removal", []string{""}, []error{nil}, sema.ErrDenied, nil},
	} {
		t.Run(tc.what, virtual(func(t *testing.T) {
			node := serve(t, nil)
			node.names = tc.names
			results := slices.Clone(tc.results)
			var sent []wire.RemoveRequest
			node.Intercept(func(_ context.Context, req any, apply func() error) error {
				removal, ok := req.(wire.RemoveRequest)
				if !ok {
					return apply()
				}
				sent = append(sent, removal)
				err := results[0]
				results = results[1:]
				return err
			})
			if err := dial(t, node.addr).RemoveNode(withTimeout(t, testutil.Timeout), "n1", false); !errors.Is(err, tc.want) {
				t.Errorf("RemoveNode = %v, want %v", err, tc.want)
			}
			if !slices.Equal(sent, tc.sent) {
				t.Errorf("sent %+v, want %+v", sent, tc.sent)
			}
		}))
	}
}

// Member implements [wire.Backend].
func (m *testNode) Member(ctx context.Context, id string) (name string, err error) {
	if len(m.names) == 0 {
		return m.Node.Member(ctx, id)
	}
	if name = m.names[0]; name == "" {
		return "", sema.ErrDenied
	}
	m.names = m.names[1:]
	return name, nil
}
