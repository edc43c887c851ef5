package repotest

import (
	"go/build"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// Such a comparison compiles on Windows, but is never true there.
func TestWindowsCodeDoesNotCompareWithUnixErrors(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	comparison := regexp.MustCompile(`errors\.Is\([^,]+, syscall\.(EADDRINUSE|ECONN\w+|EDQUOT|E\w+UNREACH|ENOSPC|EPIPE|ETIMEDOUT)\)`)
	windows := build.Default
	windows.GOOS = "windows"
	walk(t, func(path string) {
		if filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return
		}
		found := comparison.FindString(read(t, path))
		if found == "" {
			return
		}
		compiled, err := windows.MatchFile(filepath.Split(path))
		testutil.Must(t, err)
		if compiled {
			t.Errorf("%s: %s is never true on Windows: use errno.Is", path, found)
		}
	})
}
