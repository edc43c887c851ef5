package compat_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// TestJavaPrograms runs the programs, as compiled against the previous release, with each combination of library and node.
func TestJavaPrograms(t *testing.T) {
	t.Parallel()
	sources, err := filepath.Glob("java/*.java")
	testutil.Must(t, err)
	forPairs(t, func(t *testing.T, p pair) {
		classPath := strings.Join([]string{
			previous.path(t, "java/target/programs"),
			p.client.path(t, "java/target/semanode.jar"),
			readText(t, p.client.path(t, "java/target/runtime.classpath")),
		}, string(os.PathListSeparator))
		for _, source := range sources {
			class := strings.TrimSuffix(filepath.Base(source), ".java")
			t.Run(class, func(t *testing.T) {
				command(t, "java", "-XX:TieredStopAtLevel=1", "-cp", classPath, class, startOpenNode(t, p.node), p.node.program(t))
			})
		}
	})
}
