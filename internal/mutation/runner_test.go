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
