package client_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
)

func TestSpreadAgreesWithSharedCases(t *testing.T) {
	var cases struct {
		Assignments []struct {
			Name, Group string
			Shards      []string
			Shares      map[string][]string
		}
		Members   []struct{ Owner, Key, Member string }
		Hosts     []struct{ Name, Checksum string }
		Processes []struct {
			Owner, Host, Nonce string
			PID                int
		}
	}
	text, err := os.ReadFile("../tests/conformance/spread.json")
	testutil.Must(t, err)
	testutil.Must(t, json.Unmarshal(text, &cases))
	if min(len(cases.Assignments), len(cases.Members), len(cases.Hosts), len(cases.Processes)) == 0 {
		t.Fatal("the file has no cases")
	}

	for _, c := range cases.Assignments {
		shards := slices.Compact(slices.Sorted(slices.Values(c.Shards)))
		if got := client.GroupName("feeds", shards); got != "feeds/groups/"+c.Group {
			t.Errorf("%s: the group is %s, want the hash %s", c.Name, got, c.Group)
		}
		want := map[string]string{}
		for worker, share := range c.Shares {
			for _, shard := range share {
				want[shard] = worker
			}
		}
		if got := client.Assign(shards, slices.Collect(maps.Keys(c.Shares))); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", c.Name, got, want)
		}
	}
	for _, c := range cases.Members {
		if got := client.MemberOwner(c.Owner, c.Key); got != c.Member {
			t.Errorf("got the member %q, want %q", got, c.Member)
		}
	}
	for _, c := range cases.Hosts {
		if got := client.HostChecksum(c.Name); got != c.Checksum {
			t.Errorf("the checksum of %q is %s, want %s", c.Name, got, c.Checksum)
		}
	}
	for _, c := range cases.Processes {
		if host, pid, nonce := client.ProcessOf(c.Owner); host != c.Host || pid != c.PID || nonce != c.Nonce {
			t.Errorf("got the process %q, %d, %q, want %+v", host, pid, nonce, c)
		}
	}
}

func randomWorkers(random *rand.Rand, count int) (workers []string) {
	for range count {
		workers = append(workers, fmt.Sprintf("host#%016x", random.Uint64()))
	}
	return workers
}

func TestAssignmentIsCompleteAndEven(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 100 {
		shards := numbered(1 + random.IntN(60))
		workers := randomWorkers(random, 1+random.IntN(20))
		workerOf := client.Assign(shards, workers)
		sizes := make([]int, len(workers))
		for _, shard := range shards {
			sizes[slices.Index(workers, workerOf[shard])]++
		}
		if slices.Max(sizes)-slices.Min(sizes) > 1 {
			t.Fatalf("%d shards were divided into %v", len(shards), sizes)
		}
	}
}

func TestJoinMovesFewShards(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	shards := numbered(256)
	moves := make([]int, 21)
	for i := range moves {
		workers := randomWorkers(random, 21)
		before := client.Assign(shards, workers[:20])
		for shard, worker := range client.Assign(shards, workers) {
			if worker != before[shard] {
				moves[i]++
			}
		}
	}
	slices.Sort(moves)
	t.Logf("moves for a join: %v", moves)
	if median := moves[len(moves)/2]; median >= 30 {
		t.Errorf("the median join moves %d of 256 shards, want fewer than 30", median)
	}
}
