package compat_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// programSums has the checksums that the programs had at the previous release, in the format of sha256sum.
const programSums = "testdata/programs.sha256"

// A program that was adapted to a change would hide that the change breaks the programs of users.
func TestProgramsAreUnchanged(t *testing.T) {
	sums, err := os.ReadFile(programSums)
	testutil.Must(t, err)
	var changed []string
	for line := range strings.Lines(string(sums)) {
		_, path, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if now, err := checksumLine(path); err != nil || now != line {
			changed = append(changed, path)
		}
	}
	programText.expectExactly(t, changed)
}

func recordPrograms(t *testing.T) {
	t.Helper()
	var sums strings.Builder
	for _, pattern := range []string{"go/*/*.go", "java/*.java", "python/*.py", "typescript/*.ts"} {
		paths, err := filepath.Glob(pattern)
		testutil.Must(t, err)
		for _, path := range paths {
			if path == "python/api.py" { // a tool
				continue
			}
			line, err := checksumLine(path)
			testutil.Must(t, err)
			sums.WriteString(line)
		}
	}
	write(t, programSums, sums.String())
}

func checksumLine(path string) (string, error) {
	source, err := os.ReadFile(path)
	return fmt.Sprintf("%x  %s\n", sha256.Sum256(source), path), err
}
