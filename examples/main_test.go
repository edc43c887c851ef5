package examples_test

import (
	"flag"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// TestMain does for TestDeposits what testutil.Slow and testutil.SkipRace do. That test cannot call
// them, because the README shows it verbatim.
func TestMain(m *testing.M) {
	flag.Parse()
	skip := flag.Lookup("test.skip").Value
	raceWithoutLong := testutil.RaceEnabled && !testutil.LongEnabled()
	if skip.String() == "" && (testing.Short() || raceWithoutLong) {
		_ = skip.Set("^TestDeposits$") // a string flag accepts any value
	}
	m.Run()
}
