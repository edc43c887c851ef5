package client

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/semanode/sema"
)

// The clients of all languages must agree on the results in this file, and tests/conformance/spread.json has their common test
// cases. A client with another assignment must use another group name, or some shards would have no worker.

func shardName(name, shard string) string { return name + "/shards/" + shard }

func workerName(name, key string) string { return name + "/workers/" + key }

// groupName returns the semaphore that the workers with these sorted shards hold. Each list has its own group, so no shard is
// assigned to a worker that does not know it.
func groupName(name string, shards []string) string {
	hash := sha256.Sum256([]byte(strings.Join(shards, "\n")))
	return fmt.Sprintf("%s/groups/%x", name, hash[:8])
}

// memberOwner returns the owner that identifies a worker in its group.
func memberOwner(owner, key string) string {
	suffix := "#" + key
	length := min(len(owner), sema.MaxOwnerBytes-len(suffix))
	return strings.ToValidUTF8(owner[:length], "") + suffix
}

// assign returns the worker of each shard. The shares differ by at most one, and few shards move if a worker joins or leaves.
// It goes through all pairs of a shard and a worker in the order of their hashes, and skips assigned shards and full workers.
func assign(shards, workers []string) map[string]string {
	type pair struct {
		hash          [sha256.Size]byte
		shard, worker string
	}
	pairs := make([]pair, 0, len(shards)*len(workers))
	for _, shard := range shards {
		for _, worker := range workers {
			pairs = append(pairs, pair{sha256.Sum256([]byte(worker + "\n" + shard)), shard, worker})
		}
	}
	slices.SortFunc(pairs, func(a, b pair) int { return bytes.Compare(a.hash[:], b.hash[:]) })

	least := len(shards) / len(workers)
	extra := len(shards) % len(workers) // the number of workers that may still get one more
	load := map[string]int{}
	workerOf := map[string]string{}
	for _, p := range pairs {
		_, isAssigned := workerOf[p.shard]
		takesExtra := load[p.worker] == least && extra > 0
		hasCapacity := load[p.worker] < least || takesExtra
		if isAssigned || !hasCapacity {
			continue
		}
		if takesExtra {
			extra--
		}
		load[p.worker]++
		workerOf[p.shard] = p.worker
	}
	return workerOf
}
