//go:build linux

package conformance

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/nodes"
)

// crashLoop: a worker that crashes soon after its join costs only its own share, because its restart waits for the crashed
// member. No lock expires in this scenario, so the suite ends the crashed worker's locks itself.
func crashLoop(s *scene) {
	const crashes = 2
	f := s.newFleet()
	shards := shardList(6)
	healthy := f.addObserved(shards, "healthy", longTTL)
	broken := f.addObserved(shards, "broken", longTTL)
	f.awaitEven("the start")
	f.requireHostInOwners(shards)

	for range crashes {
		starts := f.starts()
		crashed := broken
		f.interrupt(crashed)
		crashed.driver.Crash()
		broken = f.addObserved(shards, "broken", longTTL)
		f.awaitWarning(broken, "seems to have crashed soon after its start", "broken#")
		f.sleep(3 * time.Second) // enough for a join and a handover
		if members := f.lockState(groupOf(shards)).Holders; len(members) != 2 || f.starts() != starts {
			f.failf("%s has joined beside the crashed member: %+v", broken.id, members)
		}

		f.forceReleaseAll("broken", shards)
		f.awaitEven("the end of the crashed member")
	}
	f.requireNoWarning(healthy)
	f.terminateAll()
	f.endIfExcused()
}

// differentLists: a worker whose shards are held by a worker with another list warns, and names that holder.
func differentLists(s *scene) {
	const ttl = 8 * time.Second
	f := s.newFleet()
	holder := f.addObserved(shardList(3), "old-list", longTTL)
	f.awaitCovered("the start")
	waiter := f.addObserved(shardList(4), "new-list", ttl)

	f.sleep(2 * ttl) // it warns after three TTLs
	f.awaitWarning(waiter, "still waiting for", spreadName+"/shards/", "old-list", "has another list or hangs")
	f.requireNoWarning(holder)

	f.terminate(holder)
	f.awaitCovered("the end of the old list")
	f.terminateAll()
	f.endIfExcused()
}

// addObserved starts a worker of the driver under test, whose log has the client's warnings.
func (f *fleet) addObserved(shards []string, owner string, ttl time.Duration) *shardWorker {
	return f.start(&shardWorker{config: f.config, driver: f.startObservedDriver(), shards: shards}, owner, ttl)
}

// groupOf returns the name of the semaphore that the workers with these shards hold.
func groupOf(shards []string) string {
	hash := sha256.Sum256([]byte(strings.Join(slices.Sorted(slices.Values(shards)), "\n")))
	return fmt.Sprintf("%s/groups/%x", spreadName, hash[:8])
}

// requireHostInOwners requires that the members name this host as the clients of all other languages do.
func (f *fleet) requireHostInOwners(shards []string) {
	host, err := os.Hostname()
	f.must(err)
	want := fmt.Sprintf("@%x.", crc32.ChecksumIEEE([]byte(host)))
	for _, member := range f.lockState(groupOf(shards)).Holders {
		if !strings.Contains(member.Owner, want) {
			f.failf("the member %q lacks the host %q", member.Owner, want)
		}
	}
}

// forceReleaseAll ends the shard locks of an owner, and then its membership.
func (f *fleet) forceReleaseAll(owner string, shards []string) {
	var names []string
	for _, shard := range shards {
		names = append(names, spreadName+"/shards/"+shard)
	}
	for _, name := range append(names, groupOf(shards)) {
		holders := f.lockState(name).Holders
		if i := slices.IndexFunc(holders, func(h nodes.Holder) bool { return strings.HasPrefix(h.Owner, owner) }); i >= 0 {
			f.must(f.cluster.Observer().ForceRelease(f.ctx, name, holders[i].Token))
		}
	}
}

// awaitWarning waits until a worker has logged a line with all of the texts.
func (f *fleet) awaitWarning(w *shardWorker, texts ...string) {
	f.eventually(func(context.Context) error {
		log, err := w.driver.Log()
		f.must(err)
		for line := range strings.Lines(log) {
			if !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(line, text) }) {
				return nil
			}
		}
		return fmt.Errorf("%s has logged no line with %q", w.id, texts)
	})
}

func (f *fleet) requireNoWarning(w *shardWorker) {
	log, err := w.driver.Log()
	f.must(err)
	if strings.Contains(log, spreadName) {
		f.failf("the healthy worker %s has logged:\n%s", w.id, log)
	}
}
