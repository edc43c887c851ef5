package compat_test

import (
	"os"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// TestJavaProgram runs a program that was compiled against a release, with each combination of library and node that
// involves this version.
func TestJavaProgram(t *testing.T) {
	t.Parallel()
	forReleases(t, func(r release) bool { return r.java }, func(t *testing.T, r release) {
		for _, p := range r.pairs() {
			t.Run(p.String(), func(t *testing.T) {
				t.Parallel()
				addr := startOpenNode(t, p.node)
				command(t, "java", "-XX:TieredStopAtLevel=1", "-cp", javaClassPath(t, r, p.client), "Program", addr, p.node.program(t))
			})
		}
	})
}

// TestJavaUnreleasedAPI runs a program with this version's new API against older nodes.
func TestJavaUnreleasedAPI(t *testing.T) {
	t.Parallel()
	forMultiReleases(t, func(t *testing.T, r release) {
		addr := startOpenNode(t, r)
		command(t, "java", "-XX:TieredStopAtLevel=1", "-cp", javaClassPath(t, current, current), "java/current/Program.java", addr)
	})
}

// javaClassPath returns a class path with the programs of one version, and the library and dependencies of another.
func javaClassPath(t *testing.T, programs, library release) string {
	t.Helper()
	dependencies, err := os.ReadFile(prepared(t, library.commit, "java/target/runtime.classpath"))
	testutil.Must(t, err)
	entries := []string{
		prepared(t, programs.commit, "java/target/programs"),
		prepared(t, library.commit, "java/target/semanode.jar"),
		string(dependencies),
	}
	return strings.Join(entries, string(os.PathListSeparator))
}
