package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A path that cannot be a config file is rejected without being read in full.
func TestServeRejectsUnreadableConfigFile(t *testing.T) {
	big := filepath.Join(t.TempDir(), "big.yaml")
	must(t, os.WriteFile(big, []byte("#"+strings.Repeat("x", maxConfigBytes)), 0o600))
	for path, want := range map[string]string{
		big:                   "the limit is 1048576 bytes",
		t.TempDir():           "is a directory",
		big + ".not":          "no such file",
		"/dev/zero":           "the limit is 1048576 bytes",
		filepath.Dir(big):     "cannot read the config file",
		configFile(t, "x: 1"): `unknown key "x"`,
	} {
		expectContains(t, runInProcess(t, nil, "serve", "--config", path).mustFail(t, exitUsage), want, path)
	}
}
