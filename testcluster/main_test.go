package testcluster_test

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

var whole = flag.Bool("whole", false, "run the chaos tests at full length, which takes minutes")

func TestMain(m *testing.M) {
	flag.Parse()
	if os.Getenv("GOGC") == "" && !*whole {
		debug.SetGCPercent(400) // short simulations have small heaps but allocate quickly
	}
	skipSlowExamples()
	os.Exit(m.Run())
}

// skipSlowExamples applies the test tiers to the code in example_test.go, which appears in the
// documentation and so cannot call package testutil. An explicit -run or -skip takes precedence.
func skipSlowExamples() {
	skip := flag.Lookup("test.skip").Value
	if skip.String() != "" || flag.Lookup("test.run").Value.String() != "" {
		return
	}
	switch {
	case testing.Short(), testutil.RaceEnabled && !testutil.LongEnabled():
		_ = skip.Set("^(ExampleEx.*|ExampleSimulate|TestTransfer|TestTransferKeepsTheTotal)$")
	case !testutil.LongEnabled():
		_ = skip.Set("^(ExampleEx.*|ExampleSimulate|TestTransfer)$")
	}
}
