package mutation

import (
	"flag"
	"slices"
	"testing"
)

var runCore = flag.Bool("core", false, "run the core mutations")

// core names the mutations of the default CI run, which must take at most three minutes with an empty cache of
// mutated packages. Their tests do not depend on real time, because other steps run concurrently.
var core = []string{
	// Mutual exclusion
	"fsm-extra-permit",
	"fsm-release-ignores-token",
	"gateway-set-nx-overwrites",
	"leader-superseded-wait-returns-grant",
	"python-accepts-result-of-another-request",
	"python-batch-shifts-results-after-cancellation",

	// Leases
	"fsm-expires-early",
	"go-lease-start-newest-renewal",
	"go-lease-start-renewal",
	"go-no-drift-margin",
	"python-batch-pause-without-trials",
	"python-lease-start-renewal",
	"typescript-lease-start-renewal",

	// Durability
	"disk-record-not-synced",
	"disk-wal-skips-fdatasync",
	"raft-commits-before-own-write",
	"raft-minority-is-quorum",
}

func coreMutations(t *testing.T) []mutation {
	return slices.DeleteFunc(loadMutations(t), func(m mutation) bool { return !slices.Contains(core, m.name) })
}

func TestCoreMutationsExist(t *testing.T) {
	found := coreMutations(t)
	for _, name := range core {
		if !slices.ContainsFunc(found, func(m mutation) bool { return m.name == name }) {
			t.Errorf("the core mutation %s is not in testdata", name)
		}
	}
}

func TestCoreMutationsAreCaught(t *testing.T) {
	if !*runCore {
		t.Skip("pass -core to run the core mutations")
	}
	runMutations(t, coreMutations(t))
}
