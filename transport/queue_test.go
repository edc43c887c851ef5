package transport_test

import (
	"context"
	"errors"
	"math"
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// tickets generates queues of up to five waiters.
var tickets = rapid.Custom(func(t *rapid.T) (line []sema.Ticket) {
	for range rapid.IntRange(0, 5).Draw(t, "length") {
		line = append(line, sema.Ticket{
			Position: int(rapid.Uint32().Draw(t, "position")),
			Owner:    rapid.String().Draw(t, "owner"),
			Since:    time.Unix(0, rapid.Int64Range(0, math.MaxInt64).Draw(t, "since")).UTC(),
			Terms:    rapid.SampledFrom([]sema.Terms{{}, {Permits: 8, Weight: 3}, {Shared: true, AtLeast: time.Second}}).Draw(t, "terms"),
			Also:     rapid.SampledFrom([]sema.Parts{{}, sema.NewParts(sema.Part{Name: "b", Shared: true})}).Draw(t, "also"),
		})
	}
	return line
})

// roundTrip encodes a message and decodes it again.
func roundTrip[M proto.Message](t interface{ Fatal(...any) }, m M) M {
	encoded, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	got := m.ProtoReflect().New().Interface()
	if err := proto.Unmarshal(encoded, got); err != nil {
		t.Fatal(err)
	}
	return got.(M)
}

// queueBackend returns the queues that the test has generated.
type queueBackend struct {
	fakenode.Node
	got  sema.GetResult
	page sema.ListResult
}

func (b *queueBackend) Get(context.Context, sema.GetRequest) (sema.GetResult, error) {
	return b.got, nil
}

func (b *queueBackend) List(context.Context, sema.ListRequest) (sema.ListResult, error) {
	return b.page, nil
}

// Clients receive queues exactly as the backend returns them.
func TestQueuesRoundTrip(t *testing.T) {
	b := &queueBackend{}
	local := transport.NewLocal(transport.ServerConfig{NodeID: "n1", Backend: b})
	rapid.Check(t, func(t *rapid.T) {
		b.got = sema.GetResult{Info: cannedInfo, Line: tickets.Draw(t, "line")}
		b.got.Info.Waiting = int(rapid.Uint32().Draw(t, "waiting"))
		b.page = sema.ListResult{}
		for _, name := range rapid.SliceOfDistinct(rapid.String(), rapid.ID).Draw(t, "names") {
			b.page.Infos = append(b.page.Infos, sema.Info{Name: name, Waiting: len(name)})
			if line := tickets.Draw(t, "line"); line != nil {
				if b.page.Lines == nil {
					b.page.Lines = map[string][]sema.Ticket{}
				}
				b.page.Lines[name] = line
			}
		}
		got, err := local.Get(t.Context(), &semav1.GetRequest{Name: "a"})
		if err != nil {
			t.Fatal(err)
		}
		got = roundTrip(t, got)
		if info, line := wire.InfoFromWire(got.GetInfo()), wire.LineFromWire(got.GetLine()); info != b.got.Info || !reflect.DeepEqual(line, b.got.Line) {
			t.Fatalf("%+v came back as %+v and %+v", b.got, info, line)
		}
		page, err := local.List(t.Context(), new(semav1.ListRequest))
		if err != nil {
			t.Fatal(err)
		}
		page = roundTrip(t, page)
		for i := range page.GetLines()[min(1, len(page.GetLines())):] {
			if before, name := page.GetLines()[i].GetName(), page.GetLines()[i+1].GetName(); before >= name {
				t.Fatalf("the queue of %q comes before that of %q", before, name)
			}
		}
		if lines := wire.LinesFromWire(page.GetLines()); !reflect.DeepEqual(lines, b.page.Lines) {
			t.Fatalf("%+v came back as %+v", b.page.Lines, lines)
		}
		for i, info := range wire.InfosFromWire(page.GetInfos()) {
			if info != b.page.Infos[i] {
				t.Fatalf("%+v came back as %+v", b.page.Infos[i], info)
			}
		}
	})
}

func TestMissingQueueFieldsAreZero(t *testing.T) {
	if got := wire.LineFromWire([]*semav1.Ticket{nil, {}}); len(got) != 2 || got[0] != (sema.Ticket{}) || got[1] != got[0] {
		t.Errorf("empty tickets became %+v", got)
	}
	if got := wire.LineFromWire(nil); got != nil {
		t.Errorf("a nil queue became %+v", got)
	}
	if got := wire.LinesFromWire([]*semav1.Line{nil}); len(got) != 1 || got[""] != nil {
		t.Errorf("an empty queue became %+v", got)
	}
}

// Get and List report the waiters, also through a follower.
func TestGetAndListReportWaiters(t *testing.T) {
	virtual(t, func(t *testing.T) {
		leader := serve(t, "n1", nil)
		follower := serve(t, "n2", newPeers(t))
		ctx := testContext(t)
		holdA(t, leader.client)
		began := time.Now()
		for client := range byte(3) {
			expectPosition(t, startWait(t, ctx, leader.client, waitForA(client+1, false)), uint32(client)+1, "me")
		}
		follower.follow("n1", leader.addr)
		for _, tc := range []struct{ line, want int }{{0, 0}, {2, 2}, {sema.MaxPageSize, 3}} {
			got, err := follower.client.Get(ctx, &semav1.GetRequest{Name: "a", Line: uint32(tc.line)})
			if err != nil {
				t.Fatal(err)
			}
			page, err := follower.client.List(ctx, &semav1.ListRequest{Line: uint32(tc.line)})
			if err != nil {
				t.Fatal(err)
			}
			if a, b := wire.InfoFromWire(got.GetInfo()).Waiting, wire.InfosFromWire(page.GetInfos())[0].Waiting; a != 3 || b != 3 {
				t.Errorf("Get reports %d waiters and List %d, want 3", a, b)
			}
			line := wire.LineFromWire(got.GetLine())
			if len(line) != tc.want || !reflect.DeepEqual(wire.LinesFromWire(page.GetLines())["a"], line) {
				t.Fatalf("requested %d waiters, got %+v from Get and %v from List", tc.line, line, page.GetLines())
			}
			for i, ticket := range line {
				if want := waitForA(byte(i+1), false).GetOwner(); ticket.Position != i+1 || ticket.Owner != want || ticket.Since.Before(began) || ticket.Since.After(time.Now()) {
					t.Errorf("waiter %d is %+v, want owner %s", i+1, ticket, want)
				}
			}
		}
	})
}

func TestNumberOfListedWaitersIsLimited(t *testing.T) {
	virtual(t, func(t *testing.T) {
		node := serve(t, "n1", nil)
		ctx := testContext(t)
		expectInvalid := func(what string, err error) {
			t.Helper()
			if invalid, ok := errors.AsType[*sema.InvalidError](wire.ErrorFromStatus(err)); !ok || invalid.Field != "line" {
				t.Errorf("%s: got %v, want an InvalidError for the field line", what, err)
			}
		}
		for _, n := range []uint32{sema.MaxPageSize + 1, 1<<31 - 1, 1 << 31, math.MaxUint32} {
			_, err := node.client.Get(ctx, &semav1.GetRequest{Name: "a", Line: n})
			expectInvalid("get", err)
			_, err = node.client.List(ctx, &semav1.ListRequest{Line: n})
			expectInvalid("list", err)
		}
		for _, n := range []int{-1, math.MinInt, sema.MaxPageSize + 1} {
			expectInvalid("GetRequest.Validate", sema.GetRequest{Name: "a", Line: n}.Validate())
			expectInvalid("ListRequest.Validate", sema.ListRequest{Line: n}.Validate())
		}
		for _, n := range []int{0, 1, sema.MaxPageSize} {
			if err := errors.Join(sema.GetRequest{Name: "a", Line: n}.Validate(), sema.ListRequest{Line: n}.Validate()); err != nil {
				t.Errorf("%d: %v", n, err)
			}
		}
		if n := len(node.Requests()); n != 0 {
			t.Errorf("the backend received %d requests", n)
		}
	})
}
