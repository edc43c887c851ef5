// Package release_test tests the scripts that stop a wrong release.
package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// checkout is a directory with a copy of the scripts and the files that they read.
type checkout string

func newCheckout(t *testing.T) checkout {
	t.Helper()
	c := checkout(t.TempDir())
	for _, name := range []string{"deploy/release/version", "deploy/release/publishable", "package.json",
		"typescript/package.json", "typescript/package-lock.json", "python/pyproject.toml", "deploy/helm/semanode/Chart.yaml",
		"java/pom.xml", "java/spring/pom.xml", "java/bench/pom.xml", "examples/chaos/spring/pom.xml", "docs/clients/java.md",
		"docs/guides/spring.md"} {
		data, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		c.write(t, name, string(data))
	}
	return c
}

func (c checkout) write(t *testing.T, name, content string) {
	t.Helper()
	path := filepath.Join(string(c), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// run runs a script. It must succeed if wantError is empty, and otherwise fail with that text in its output.
func (c checkout) run(t *testing.T, wantError, script string, args ...string) {
	t.Helper()
	out, err := exec.Command("bash", append([]string{string(c) + "/deploy/release/" + script}, args...)...).CombinedOutput()
	if (err != nil) != (wantError != "") || !strings.Contains(string(out), wantError) {
		t.Errorf("%s %q: %v\n%swant error %q", script, args, err, out, wantError)
	}
}

func TestVersionsMustAgree(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		testutil.Missing(t, "TOOLS", "jq is not installed")
	}
	c := newCheckout(t)
	c.run(t, "", "version", "check")
	for _, invalid := range []string{"1.2", "1.02.3", "1.2.3-rc1", "1.2.3+build"} {
		c.run(t, "invalid version", "version", "set", invalid)
	}
	c.run(t, "", "version", "set", "9.8.7-rc.6")
	c.run(t, "", "version", "check", "v9.8.7-rc.6")
	c.run(t, `not "9.8.7"`, "version", "check", "v9.8.7")

	for _, field := range []struct{ file, text string }{
		{"package.json", `"9.8.7-rc.6"`},
		{"typescript/package.json", `"9.8.7-rc.6"`},
		{"typescript/package-lock.json", "\n  \"version\": \"9.8.7-rc.6\""},
		{"typescript/package-lock.json", "\n      \"version\": \"9.8.7-rc.6\""},
		{"python/pyproject.toml", `"9.8.7rc6"`},
		{"java/pom.xml", "<version>9.8.7-rc.6<"},
		{"docs/clients/java.md", "<version>9.8.7-rc.6<"},
		{"docs/guides/spring.md", "<version>9.8.7-rc.6<"},
		{"java/spring/pom.xml", "\n  <version>9.8.7-rc.6<"},
		{"java/spring/pom.xml", "\n      <version>9.8.7-rc.6<"},
		{"java/bench/pom.xml", "<version>9.8.7-rc.6<"},
		{"examples/chaos/spring/pom.xml", "<version>9.8.7-rc.6<"},
		{"deploy/helm/semanode/Chart.yaml", "version: 9.8.7-rc.6"},
		{"deploy/helm/semanode/Chart.yaml", "appVersion: v9.8.7-rc.6"},
	} {
		data, err := os.ReadFile(filepath.Join(string(c), field.file))
		if err != nil {
			t.Fatal(err)
		}
		c.write(t, field.file, strings.Replace(string(data), field.text, strings.Replace(field.text, "7", "0", 1), 1))
		c.run(t, field.file, "version", "check", "v9.8.7-rc.6")
		c.write(t, field.file, string(data))
	}
}

func TestPublishingNeedsLicenseAndMaintainer(t *testing.T) {
	const maintainer = "Sema <sema@lists.internal>"
	for _, test := range []struct{ name, text, license, maintainer, wantError string }{
		{"complete", "terms", "MIT", maintainer, ""},
		{"no license file", "", "MIT", maintainer, "LICENSE"},
		{"placeholder license", "terms", "none has been chosen", maintainer, "the license"},
		{"placeholder maintainer", "terms", "MIT", "The Sema project <maintainer@example.com>", "the maintainer"},
		{"reserved domain", "terms", "MIT", "Sema <sema@mail.Example.org>", "the maintainer"},
		{"no address", "terms", "MIT", "Sema", "the maintainer"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCheckout(t)
			if test.text != "" {
				c.write(t, "LICENSE", test.text)
			}
			c.write(t, ".goreleaser.yaml", "    maintainer: "+test.maintainer+"\n    license: "+test.license+"\n")
			c.run(t, test.wantError, "publishable")
		})
	}
}
