package transport_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// touchNode returns the given outcomes from TouchAll.
type touchNode struct {
	fakenode.Node
	outcomes []wire.TouchOutcome
}

func (n *touchNode) TouchAll(context.Context, wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	return n.outcomes, nil
}

func TestTouchAllReturnsOutcomesInOrder(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		ctx := testContext(t)
		req := wire.TouchAllRequest{Attempt: sema.Attempt{Client: sema.ClientID(id16(7)), LowestOpen: 3}}
		for i := range 300 {
			m := acquireA()
			m.Name = fmt.Sprint("n", i)
			m.Attempt = nil
			held, err := leader.client.Acquire(ctx, m)
			if err != nil {
				t.Fatal(err)
			}
			h := wire.HoldID{Name: m.Name, Token: held.GetInfo().GetToken()}
			if i%3 == 0 {
				h.Token += 1000 // not the holder's token
			}
			req.Holds = append(req.Holds, h)
		}
		for _, target := range []*testNode{leader, follower} {
			resp, err := target.client.TouchAll(ctx, wire.TouchAllToWire(req))
			if err != nil {
				t.Fatalf("through %s: %v", target.id, err)
			}
			outcomes := wire.OutcomesFromWire(resp)
			if len(outcomes) != len(req.Holds) {
				t.Fatalf("through %s: got %d outcomes for %d renewals", target.id, len(outcomes), len(req.Holds))
			}
			for i, o := range outcomes {
				gone := i%3 == 0
				touched := leader.Holder(req.Holds[i].Name).ExpiresAt
				wrongRenewal := !gone && (o.Err != nil || !o.ExpiresAt.Equal(touched))
				if gone != errors.Is(o.Err, sema.ErrNotHeld) || wrongRenewal {
					t.Errorf("through %s: touch %d: %+v, want ErrNotHeld = %v, expiry %v", target.id, i, o, gone, touched)
				}
			}
			requests := leader.Requests()
			if got := requests[len(requests)-1]; !reflect.DeepEqual(got, req) {
				t.Errorf("through %s: the leader received %+v, want %+v", target.id, got, req)
			}
		}
	})
}

// The error of each renewal is sent as a number. Errors of package sema keep their identity. Any other
// error arrives as an unknown outcome, never as a success or a definite failure.
func TestTouchOutcomeErrorsRoundTrip(t *testing.T) {
	virtual(t, func(t *testing.T) {
		n := new(touchNode)
		c := serveBackend(t, "n1", n, nil, nil).client
		var want []error
		add := func(err, comesBackAs error) {
			n.outcomes = append(n.outcomes, wire.TouchOutcome{Err: err})
			want = append(want, comesBackAs)
		}
		add(nil, nil)
		for _, row := range wireErrors {
			add(row.sentinel, row.sentinel)
			add(fmt.Errorf("touch %q: %w", "a", row.sentinel), row.sentinel)
		}
		add(&sema.OutcomeUnknownError{Cause: sema.ErrNotHeld}, sema.ErrOutcomeUnknown)
		add(&sema.NotLeaderError{Leader: sema.Leader{ID: "n2"}}, sema.ErrNotLeader)
		add(errors.New("disk on fire"), sema.ErrOutcomeUnknown)
		add(context.DeadlineExceeded, sema.ErrOutcomeUnknown)
		resp, err := c.TouchAll(testContext(t), &semav1.TouchAllRequest{})
		if err != nil || len(resp.GetOutcomes()) != len(want) {
			t.Fatalf("got %d outcomes, %v, want %d", len(resp.GetOutcomes()), err, len(want))
		}
		for i, got := range wire.OutcomesFromWire(resp) {
			if !errors.Is(got.Err, want[i]) {
				t.Errorf("%v came back as %v, want %v", n.outcomes[i].Err, got.Err, want[i])
			}
			for _, row := range wireErrors {
				if errors.Is(got.Err, row.sentinel) && row.sentinel != want[i] {
					t.Errorf("%v came back as %v, which matches %v", n.outcomes[i].Err, got.Err, row.sentinel)
				}
			}
		}
		for i, row := range wireErrors {
			if code := resp.GetOutcomes()[1+2*i].GetError(); code != row.code {
				t.Errorf("%v has code %d, want %d", row.sentinel, code, row.code)
			}
		}
	})
}

func TestUnknownTouchCodeIsAnError(t *testing.T) {
	m := &semav1.TouchAllResponse{Outcomes: []*semav1.TouchOutcome{{Error: 99}, {Error: -1}, nil}}
	got := wire.OutcomesFromWire(m)
	for i, number := range []string{"99", "-1"} {
		if got[i].Err == nil || !strings.Contains(got[i].Err.Error(), number) {
			t.Errorf("code %s became %v", number, got[i].Err)
		}
		for _, row := range wireErrors {
			if errors.Is(got[i].Err, row.sentinel) {
				t.Errorf("code %s matches %v", number, row.sentinel)
			}
		}
	}
	if got[2].Err != nil || !got[2].ExpiresAt.IsZero() {
		t.Errorf("an empty outcome became %+v", got[2])
	}
	if none := wire.OutcomesFromWire(nil); len(none) != 0 {
		t.Errorf("a nil response became %+v", none)
	}
}

// manyHolds returns a request for n locks with names of the given length.
func manyHolds(n, nameBytes int) *semav1.TouchAllRequest {
	m := new(semav1.TouchAllRequest)
	for range n {
		m.Holds = append(m.Holds, &semav1.Hold{Name: strings.Repeat("x", nameBytes), Token: 1})
	}
	return m
}

func TestTouchAllRejectsInvalidRequests(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		short := manyHolds(1, 1)
		short.Attempt = &semav1.Attempt{Client: id16(1)[:15]}
		none := manyHolds(1, 1)
		none.Attempt = &semav1.Attempt{LowestOpen: 1}
		bad := manyHolds(3, 1)
		bad.Holds[1].Name = "a\nb"
		node := serve(t, "n1", nil)
		for _, tc := range []struct {
			what  string
			m     *semav1.TouchAllRequest
			code  codes.Code
			field string
		}{
			{"too many locks", manyHolds(wire.MaxTouches+1, 1), codes.InvalidArgument, "holds"},
			{"too large a message", manyHolds(wire.MaxTouches, 20), codes.ResourceExhausted, ""},
			{"a lock without a name", manyHolds(1, 0), codes.InvalidArgument, "name"},
			{"too long a name", manyHolds(2, sema.MaxNameBytes+1), codes.InvalidArgument, "name"},
			{"a bad name among others", bad, codes.InvalidArgument, "name"},
			{"a client of 15 bytes", short, codes.InvalidArgument, "attempt.client"},
			{"no client", none, codes.InvalidArgument, "attempt.client"},
		} {
			_, err := node.client.TouchAll(testContext(t), tc.m)
			field := ""
			if invalid, ok := errors.AsType[*sema.InvalidError](wire.ErrorFromStatus(err)); ok {
				field = invalid.Field
			}
			if status.Code(err) != tc.code || field != tc.field {
				t.Errorf("%s (%d bytes): %v with field %q, want %v and %q", tc.what, proto.Size(tc.m), err, field, tc.code, tc.field)
			}
		}
		if n := len(node.Requests()); n != 0 {
			t.Errorf("the backend received %d requests", n)
		}
	})
}

// The largest TouchAll request and its response each fit in one message.
func TestLargestTouchAllFitsInMessage(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		n := &touchNode{outcomes: make([]wire.TouchOutcome, wire.MaxTouches)}
		for i := range n.outcomes {
			n.outcomes[i].ExpiresAt = cannedTime.Add(time.Duration(i))
		}
		leader := serveBackend(t, "n1", n, nil, nil)
		follower := serve(t, "n2", newPeers(t))
		follower.follow("n1", leader.addr)
		resp, err := follower.client.TouchAll(testContext(t), manyHolds(wire.MaxTouches, 8))
		if err != nil {
			t.Fatal(err)
		}
		if got := wire.OutcomesFromWire(resp); !reflect.DeepEqual(got, n.outcomes) {
			t.Error("the outcomes differ from the backend's")
		}
	})
}
