package repotest

import (
	"regexp"
	"strings"
	"testing"
)

// The step "go-pins" runs the command.
func TestManualPinsRaftLibrariesOfGoMod(t *testing.T) {
	t.Chdir(root)
	guide := read(t, "docs/guides/embedding.md")
	required := regexp.MustCompile(`(?m)^\t(github\.com/hashicorp/raft\S*) (v\S+)`).FindAllStringSubmatch(read(t, "go.mod"), -1)
	if pins := strings.Count(guide, "-replace github.com/hashicorp/raft"); pins == 0 || pins != len(required) {
		t.Errorf("the guide has %d pins, and go.mod requires %d Raft libraries", pins, len(required))
	}
	for _, match := range required {
		module, version := match[1], match[2]
		if pin := "-replace " + module + "=" + module + "@" + version; !regexp.MustCompile(regexp.QuoteMeta(pin) + `\s`).MatchString(guide) {
			t.Errorf("the guide lacks %q", pin)
		}
	}
}
