package main

import (
	"os"
	"strings"
	"testing"
)

// The first step of a restore must empty any data directory, and keep its files.
func TestDocumentedRestoreEmptiesDataDirectory(t *testing.T) {
	t.Parallel()
	const fill = "mkdir lost+found wal && touch node.json .hidden wal/1.wal"
	const moved = ".hidden node.json wal wal/1.wal"
	for _, tc := range []struct {
		name    string
		isMount bool
		isLink  bool
		setup   string
		want    string
	}{
		{name: "directory", setup: fill, want: moved},
		{name: "link", isLink: true, setup: fill, want: moved},
		{name: "mount point", isMount: true, setup: fill, want: moved},
		{name: "new disk", isMount: true, setup: "mkdir lost+found"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			doc := newDocRunner(t)
			doc.program("systemctl", "true")
			if tc.isLink {
				must(t, os.Symlink(t.TempDir(), doc.data))
			} else {
				must(t, os.Mkdir(doc.data, 0o700))
			}
			doc.program("step", strings.Join([]string{
				"set -e",
				"cd " + doc.data,
				tc.setup,
				doc.block("backup.md", "systemctl stop"),
				"ls -A",
			}, "\n"))

			command := "step"
			if tc.isMount {
				command = "'" + strings.Join(privateDisk(t, doc.data, "1m"), "' '") + "' step"
			}
			if left := doc.run(command); left != "lost+found\n" {
				t.Errorf("the data directory has %q, want only lost+found", left)
			}

			old := doc.data + ".old-*"
			kept := doc.run("find " + old + " -mindepth 1 -printf '%P\\n' | LC_ALL=C sort | xargs")
			if got := strings.TrimSpace(kept); got != tc.want {
				t.Errorf("the step kept %q, want %q", got, tc.want)
			}
		})
	}
}
