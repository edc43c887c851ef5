package fsm_test

import (
	"flag"
	"runtime/debug"
	"strconv"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

func TestMain(m *testing.M) {
	flag.Parse()
	// Most tests have a tiny heap but allocate buffers for many snapshots, so at the default setting
	// they would spend most of their time in the garbage collector. Benchmarks keep the default.
	if flag.Lookup("test.bench").Value.String() == "" {
		debug.SetGCPercent(400)
	}
	// Property tests run fewer cases than rapid's default, except in the long tier. The flag
	// -rapid.checks overrides this.
	if checks := flag.Lookup("rapid.checks").Value; checks.String() == "100" {
		if err := checks.Set(strconv.Itoa(testutil.Scale(25, 100))); err != nil {
			panic(err)
		}
	}
	m.Run()
}

// expensive marks a slow test that uses only one goroutine. It is skipped with -short and -race.
func expensive(t *testing.T) {
	t.Helper()
	testutil.Slow(t)
	testutil.SkipRace(t)
}
