package transport_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
)

// clientLimit is the receive limit of every released client.
var clientLimit = grpc.MaxCallRecvMsgSize(1 << 20)

var (
	longestOwner = strings.Repeat("o", sema.MaxOwnerBytes)
	longestTerms = sema.Terms{Permits: sema.MaxPermits, Weight: sema.MaxPermits, AtLeast: sema.MaxTimeout - 1}
	longestFence = strings.Repeat(",18446744073709551615", 101)[1:]
	latestTime   = time.Date(2262, 1, 1, 0, 0, 0, 999_999_999, time.UTC)
)

func longestName(i int) string { return fmt.Sprintf("%0*d", sema.MaxNameBytes, i) }

// largestInfo returns the largest Info with the given number of slots.
func largestInfo(name string, token uint64, slots int) sema.Info {
	numbers := make([]string, slots)
	for i := range numbers {
		numbers[i] = strconv.Itoa(sema.MaxPermits - slots + i)
	}
	info := sema.Info{Status: sema.OwnedBySomeoneElse, Expired: true, Name: name, Owner: longestOwner, Timeout: sema.MaxTimeout - 1,
		Token: token, ExpiresAt: latestTime, CreatedAt: latestTime, UpdatedAt: latestTime, Waiting: fsm.MaxWaiting}
	info.SetSharing(sema.Sharing{Terms: longestTerms, Holders: math.MaxInt32, Finished: true, Slots: strings.Join(numbers, ","), Fence: longestFence})
	info.SetPermitUsage(math.MaxInt32, sema.MaxPermits)
	return info
}

// largestHolders returns n holders with consecutive tokens. The first has all slots.
func largestHolders(name string, after uint64, n int) (holders []sema.Info) {
	for i := range n {
		slots := 0
		if i == 0 {
			slots = sema.MaxPermits
		}
		holders = append(holders, largestInfo(name, after+uint64(i)+1, slots))
	}
	return holders
}

func longestQueue(n int) (line []sema.Ticket) {
	for i := range n {
		line = append(line, sema.Ticket{Position: i + 1, Owner: longestOwner, Since: latestTime, Terms: longestTerms})
	}
	part := sema.Part{Name: strings.Repeat("n", sema.MaxPartsBytes/(sema.MaxParts-1)), Permits: sema.MaxPermits, Weight: sema.MaxPermits}
	for i := range min(n, 25) { // see [sema.Ticket]
		line[i].Also = sema.NewParts(slices.Repeat([]sema.Part{part}, sema.MaxParts-1)...)
	}
	return line
}

// largestBackend responds with as many items as requested, each as large as the limits allow.
type largestBackend struct{ cannedBackend }

const largestBackendNames = 25

func (*largestBackend) Get(_ context.Context, req sema.GetRequest) (sema.GetResult, error) {
	return sema.GetResult{Info: largestInfo(req.Name, math.MaxUint64, sema.MaxPermits), Line: longestQueue(req.Line),
		Holders: largestHolders(req.Name, req.HoldersAfter, req.Holders)}, nil
}

// List gives holders to every twelfth name and a queue to every eighth.
func (*largestBackend) List(_ context.Context, req sema.ListRequest) (sema.ListResult, error) {
	page := sema.ListResult{Lines: map[string][]sema.Ticket{}, Holders: map[string][]sema.Info{}}
	for i := range largestBackendNames {
		name := longestName(i)
		if name <= req.After {
			continue
		}
		page.Infos = append(page.Infos, largestInfo(name, math.MaxUint64, sema.MaxPermits))
		if i%12 == 0 && req.Holders > 0 {
			page.Holders[name] = largestHolders(name, 1<<63, req.Holders)
		}
		if i%8 == 0 && req.Line > 0 {
			page.Lines[name] = longestQueue(req.Line)
		}
	}
	return page, nil
}

func (*largestBackend) TouchAll(_ context.Context, req wire.TouchAllRequest) ([]wire.TouchOutcome, error) {
	return slices.Repeat([]wire.TouchOutcome{{ExpiresAt: latestTime, Err: sema.ErrNotHeld}}, len(req.Holds)), nil
}

func (*largestBackend) ForceRelease(_ context.Context, req wire.ForceReleaseRequest) (sema.Info, error) {
	return largestInfo(req.Name, req.Token, sema.MaxPermits), nil
}

func TestLargestGetFitsInMessage(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		node := serveBackend(t, "n1", new(largestBackend), nil, nil)
		for _, line := range []uint32{0, sema.MaxPageSize} {
			m, err := node.client.Get(t.Context(), &semav1.GetRequest{Name: longestName(0), Line: line, Holders: sema.MaxPageSize, HoldersAfter: 1 << 63}, clientLimit)
			if err != nil {
				t.Fatal(err)
			}
			got := wire.GetResultFromWire(m)
			if !got.Truncated || len(got.Line) != int(line) || !slices.Equal(got.Holders, largestHolders(longestName(0), 1<<63, len(got.Holders))) {
				t.Errorf("got %d of %d waiters and %d holders, truncated: %v", len(got.Line), line, len(got.Holders), got.Truncated)
			}
			if size := proto.Size(m); size < wire.MaxMessageBytes*99/100 {
				t.Errorf("truncated to %d bytes, although more holders fit", size)
			}
		}
		if m, err := node.client.Get(t.Context(), &semav1.GetRequest{Name: "a", Holders: 100}, clientLimit); err != nil || m.GetTruncated() || len(m.GetHolders()) != 100 {
			t.Errorf("a page that fits has %d of 100 holders, truncated: %v, error: %v", len(m.GetHolders()), m.GetTruncated(), err)
		}
	})
}

func TestLargestListIsComplete(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		node := serveBackend(t, "n1", new(largestBackend), nil, nil)
		for _, items := range []uint32{0, 100, sema.MaxPageSize} {
			req := &semav1.ListRequest{Line: items, Holders: items}
			next := 0
			for more := true; more; more = req.GetPageToken() != "" {
				m, err := node.client.List(t.Context(), req, clientLimit)
				if err != nil || len(m.GetInfos()) == 0 {
					t.Fatalf("%d items per name: got %d names: %v", items, len(m.GetInfos()), err)
				}
				lines := wire.LinesFromWire(m.GetLines())
				holders := wire.HoldersFromWire(m.GetHolders())
				for _, info := range m.GetInfos() {
					name := info.GetName()
					if name != longestName(next) {
						t.Fatalf("%d items per name: name %d is missing", items, next)
					}
					wrongWaiters := next%8 == 0 && len(lines[name]) != int(items)
					tooFewHolders := next%12 == 0 && len(holders[name]) < int(min(items, 100))
					if wrongWaiters || tooFewHolders {
						t.Errorf("%d items per name: name %d has %d waiters and %d holders", items, next, len(lines[name]), len(holders[name]))
					}
					delete(lines, name)
					delete(holders, name)
					next++
				}
				if len(lines)+len(holders) > 0 {
					t.Errorf("%d items per name: a page has waiters or holders of names that it does not list", items)
				}
				req.PageToken = m.GetNextPageToken()
			}
			if next != largestBackendNames {
				t.Errorf("%d items per name: listed %d of %d names", items, next, largestBackendNames)
			}
		}
	})
}

func TestLargestUnpagedResponsesFitInMessage(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	virtual(t, func(t *testing.T) {
		node := serveBackend(t, "n1", new(largestBackend), nil, nil)
		holds := slices.Repeat([]*semav1.Hold{{Name: "a", Token: 1}}, wire.MaxTouches)
		if _, err := node.client.TouchAll(t.Context(), &semav1.TouchAllRequest{Holds: holds}, clientLimit); err != nil {
			t.Errorf("TouchAll: %v", err)
		}
		if _, err := node.client.ForceRelease(t.Context(), &semav1.ForceReleaseRequest{Name: longestName(0), Token: math.MaxUint64}, clientLimit); err != nil {
			t.Errorf("ForceRelease: %v", err)
		}
	})
}

func TestExchangeSplitsLargestResponses(t *testing.T) {
	testutil.Slow(t)
	virtual(t, func(t *testing.T) {
		node := serveBackend(t, "n1", new(largestBackend), nil, nil)
		stream, err := node.client.Exchange(t.Context(), clientLimit)
		if err != nil {
			t.Fatal(err)
		}
		var req semav1.ExchangeRequest
		for id := range testutil.Scale[uint64](15, 60) {
			get := &semav1.GetRequest{Name: longestName(0), Line: uint32(id%3) * sema.MaxPageSize / 2}
			req.Calls = append(req.Calls, &semav1.Call{Id: id + 1, Request: &semav1.Call_Get{Get: get}})
		}
		if err := stream.Send(&req); err != nil {
			t.Fatal(err)
		}
		for left := len(req.GetCalls()); left > 0; {
			m, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			left -= len(m.GetAnswers())
		}
	})
}

// A watch splits its messages only between semaphores, and relies on this bound.
func TestLargestWatchedSemaphoreFitsInHalfAMessage(t *testing.T) {
	name := longestName(0)
	s := sema.Semaphore{Name: name, Holders: largestHolders(name, 1<<63, fsm.MaxShown), Holding: math.MaxInt32, Line: longestQueue(fsm.MaxShown), Waiting: fsm.MaxWaiting}
	if size := len(wire.AppendChange(nil, sema.Change{Semaphores: []sema.Semaphore{s}})); size > wire.MaxMessageBytes/2 {
		t.Errorf("the largest semaphore takes %d bytes", size)
	}
}

func TestErrorThatQuotesLargeInputIsShortened(t *testing.T) {
	testutil.Slow(t)
	input := "a" + strings.Repeat("é", wire.MaxMessageBytes/2)
	for sentinel, err := range map[error]error{
		sema.ErrInvalid: &sema.InvalidError{Field: "id", Value: input, Limit: "a node ID"},
		sema.ErrDenied:  fmt.Errorf("%w: %s", sema.ErrDenied, input),
	} {
		sent := wire.ErrorToStatus(err)
		if size := proto.Size(status.Convert(sent).Proto()); size > 16<<10 || !errors.Is(wire.ErrorFromStatus(sent), sentinel) {
			t.Errorf("%v became a status of %d bytes with code %v", sentinel, size, status.Code(sent))
		}
	}
}
