package consensus

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema/internal/testutil"
)

func TestBudgetFollowsResponseTimes(t *testing.T) {
	const allowance = 100 * time.Millisecond
	var budgets requestBudgets
	for _, step := range []struct {
		name    string
		entries uint64
		took    time.Duration
		want    int // in entries
	}{
		{"a fast link allows the highest growth", 64, time.Millisecond, 256},
		{"an empty request changes nothing", 0, time.Second, 256},
		{"a distant member allows less", 64, 100 * time.Millisecond, 128},
		{"growth ends when the allowance is used up", 128, 200 * time.Millisecond, 128},
		{"a slower response shrinks the budget", 128, 400 * time.Millisecond, 64},
		{"a normal request measures the link again", 64, 400 * time.Millisecond, 80},
		{"so does an extended one that is faster", 80, 50 * time.Millisecond, 240},
		{"the size is limited", 10_000, 0, maxExtendedBytes / entryOverhead},
	} {
		args := &raft.AppendEntriesRequest{Term: 1, Entries: entriesFrom(1, step.entries)}
		budgets.accepted("n2", timedRequest{args: args, took: step.took}, allowance)
		if got := budgets.get("n2", 1) / entryOverhead; got != step.want {
			t.Errorf("%s: got a budget of %d entries, want %d", step.name, got, step.want)
		}
	}
	if budgets.get("n2", 2) != 0 || budgets.get("n3", 1) != 0 {
		t.Error("the budget applies to another term or member")
	}
}

// A burst fills the pipeline, and each response waits for the earlier ones. Heartbeats wait for all requests that replace them.
func TestBurstInPipelineLeavesTimeForHeartbeats(t *testing.T) {
	const electionTimeout = 400 * time.Millisecond
	for perRequest := time.Millisecond; perRequest < electionTimeout; perRequest += time.Millisecond {
		trans := &Transport{cfg: TransportConfig{ElectionTimeout: electionTimeout}}
		args := &raft.AppendEntriesRequest{Term: 1, Entries: entriesFrom(1, MaxAppendEntries)}
		normalBytes := encodedBytes(args.Entries...)
		var added time.Duration
		for i := range maxInFlight {
			request := timedRequest{args: args, took: time.Duration(i+1) * perRequest, pipelined: true}
			trans.updateBudget("n2", request, &raft.AppendEntriesResponse{Success: true})
			addedBytes := max(trans.budgets.get("n2", 1)-normalBytes, 0)
			added += perRequest * time.Duration(addedBytes) / time.Duration(normalBytes)
		}
		if added > electionTimeout/4 {
			t.Errorf("with %v per request, the extensions take %v, want at most %v", perRequest, added, electionTimeout/4)
		}
	}
}

// The added entries may have been written by the new leader.
func TestExtendedRequestIsNotSentIfTermEndsWhileReading(t *testing.T) {
	for _, pipelined := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const last = 2 * MaxAppendEntries
			r, others := newIdleRaft(t, last)
			here, there := net.Pipe()
			defer there.Close()
			var read atomic.Int64
			stream := silentStream{pipeStream{here, make(chan struct{})}, &read}
			trans := newTransport(raft.NewNetworkTransport(stream, 0, time.Second, io.Discard), TransportConfig{ElectionTimeout: time.Second})
			store := raft.NewInmemStore()
			testutil.Must(t, store.StoreLogs(entriesFrom(1, last)))
			trans.log = newAsyncLogStore(store)
			trans.store = NewStore(StoreConfig{})
			defer trans.log.close()
			defer trans.Close()
			defer trans.closePipelines()
			pipe, err := trans.AppendEntriesPipeline("n2", "there:1")
			testutil.Must(t, err)
			defer pipe.Close()
			trans.raft.Store(r)

			term := r.CurrentTerm()
			trans.log.onRead = func(index uint64) {
				if index == last {
					beat := &raft.AppendEntriesRequest{RPCHeader: leaderHeader(2), Term: term + 1}
					testutil.Must(t, others.AppendEntries("n1", "n1", beat, new(raft.AppendEntriesResponse)))
				}
			}
			args := &raft.AppendEntriesRequest{Term: term, Entries: entriesFrom(1, MaxAppendEntries)}
			trans.budgets.accepted("n2", timedRequest{args: args, took: time.Millisecond}, time.Second)
			var resp raft.AppendEntriesResponse
			if pipelined {
				_, _ = pipe.AppendEntries(args, &resp) // TestNothingIsSentForEndedTerm checks the results
			} else {
				_ = trans.AppendEntries("n2", "there:1", args, &resp)
			}
			synctest.Wait()
			if len(args.Entries) != last || read.Load() != 0 {
				t.Errorf("pipelined=%v: sent %d bytes of %d entries, want none of %d", pipelined, read.Load(), len(args.Entries), last)
			}
		})
	}
}
