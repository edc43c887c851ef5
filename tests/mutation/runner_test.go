package mutation

import (
	"errors"
	"os"
	"testing"
	"testing/fstest"

	"github.com/semanode/sema/internal/testutil"
)

func TestRunnerCountsOnlyTestFailures(t *testing.T) {
	testutil.Slow(t)
	const source = "package p\nconst Mode = `pass`\n"
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod": {Data: []byte("module p\n")},
		"p.go":   {Data: []byte(source)},
		"p_test.go": {Data: []byte(`package p
			import ("os"; "testing")
			func Test_mode(t *testing.T) {
				if Mode == "skip" { t.Skip() }
				if Mode == "exit" { os.Exit(1) }
				if Mode == "fail" || os.Getenv("SEMA_LONG") != "" { t.Fail() }
			}
			func Test_mode_broken(t *testing.T) { t.Fail() }`)},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("SEMA_LONG", "1")
	w := newWorkspace(t, dir)
	for _, c := range []struct {
		mode, test string
		want       error
	}{
		{"fail", "Test_mode", nil},
		{"harmless", "Test_mode", errSurvived},
		{"skip", "Test_mode", errNoResult},
		{"exit", "Test_mode", errNoResult},
		{"`", "Test_mode", errBuild},
		{"fail", "Test_mode_broken", errBaseline},
		{"fail", "Test_missing", errBaseline},
	} {
		output, err := w.check(t, mutation{file: "p.go", old: "pass", new: c.mode, test: test{"go", ".", c.test}})
		if !errors.Is(err, c.want) {
			t.Errorf("%s with mode %q: got %v, want %v\n%s", c.test, c.mode, err, c.want, output)
		}
		if readFile(t, dir, "p.go") != source || readFile(t, w.dir, "p.go") != source {
			t.Fatal("the mutation was left in place")
		}
	}
}

func TestTypeCheckerRejectsBrokenMutations(t *testing.T) {
	testutil.Slow(t)
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod": {Data: []byte("module p\n")},
		"p.go":   {Data: []byte("package p\nfunc expired(now int) bool { late := now > deadline; return late }\n")},
		"q.go":   {Data: []byte("package p\nconst deadline = 1\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	m := mutation{file: "p.go", old: "return late"}
	checker := newTypeChecker(t, dir, []mutation{m})
	for replacement, want := range map[string]error{
		"return !late":           nil,
		"return false":           errBuild, // leaves a variable unused
		"return late && renamed": errBuild,
		"return late)":           errBuild,
	} {
		m.new = replacement
		if err := checker.check(t, m); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", replacement, err, want)
		}
	}
}

func TestRenamedTestsAreDetected(t *testing.T) {
	for text, want := range map[string]bool{
		"go ./fsm TestScripts/case":                                   true,
		"go ./fsm TestScript":                                         false,
		"go ./client TestScripts":                                     false,
		"conformance go Generated":                                    true,
		"conformance go Renamed":                                      false,
		"pytest tests/test_loss.py::test_lease_ends_before_the_ttl":   true,
		"pytest tests/test_direct.py::test_lease_ends_before_the_ttl": false,
		"junit LeaseTest#firstLeaseStartsWhenTheAcquireIsSent":        true,
		"junit LeaseTest#firstLease":                                  false,
		"node test/lease.test.js a suspension ends a lease":           true,
		"node test/lease.test.js a suspension":                        false,
		"node test/contract.test.js a title that no template matches": false,
	} {
		test, err := parseTest(text)
		if err != nil {
			t.Fatal(err)
		}
		if got := isDeclared(t, test); got != want {
			t.Errorf("%s: declared is %t, want %t", text, got, want)
		}
	}
}

func TestRenamedNamesAreDetected(t *testing.T) {
	const source = "Grant(hold, clock.start, since)"
	const siblings = source + " def now_ns(): pass"
	for replacement, want := range map[string]error{
		`Grant(hold, "any text", None)`: nil,
		"clock.now_ns() + 1e3":          nil,
		"now_ns()":                      errUnknownName,
		"clock.now()":                   errUnknownName,
	} {
		if err := checkNames(replacement, source, siblings); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", replacement, err, want)
		}
	}
}
