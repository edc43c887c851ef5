package repotest

import (
	"regexp"
	"testing"
)

var (
	posixShellBlock = regexp.MustCompile("(?ms)^ *```sh\n(.*?)^ *```")
	bashExtension   = regexp.MustCompile(`\$\{?(HOSTNAME|RANDOM|SECONDS|UID)\b|<<<|<\(|&>|\[\[ |\bpipefail\b|(?m:^\s*source )|\{\w+(,|\.\.)[\w,.-]+\}`)
)

// Other tests run many of these blocks in dash, but not those that need a host or a cluster of their own.
func TestShellBlocksNeedNoBash(t *testing.T) {
	t.Chdir(root)
	for _, page := range documentation(t) {
		for _, block := range posixShellBlock.FindAllStringSubmatch(read(t, page), -1) {
			extension := bashExtension.FindString(block[1])
			if extension != "" {
				t.Errorf("%s: %q works only in Bash: replace it, or mark the block as bash", page, extension)
			}
		}
	}
}
