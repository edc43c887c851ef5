package repotest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// The programs in the README and the docs are copies of files that the compiler checks.
func TestReadmePrograms(t *testing.T) {
	t.Chdir(root)
	for _, p := range []struct{ page, path, begin string }{
		{"docs/clients/go.md", "examples/lock/main.go", "func main("},
		{"README.md", "examples/embed/main.go", "func run("},
		{"README.md", "examples/faults_test.go", "func TestDeposits("},
		{"docs/guides/fencing.md", "examples/simulation/deposit_test.go", "func deposit("},
	} {
		_, program, found := strings.Cut(read(t, p.path), "\n"+p.begin)
		if strings.HasPrefix(p.begin, "func") {
			program, _, _ = strings.Cut(program, "\n}\n")
			program += "\n}\n"
		}
		if !found || !strings.Contains(read(t, p.page), "```go\n"+p.begin+program+"```\n") {
			t.Errorf("%s does not contain the code of %s that starts at %q", p.page, p.path, p.begin)
		}
	}
}

// The guides show parts of these examples, without their indentation.
func TestGuideExcerpts(t *testing.T) {
	t.Chdir(root)
	for _, p := range []struct{ page, path, begin string }{
		{"docs/guides/simulation.md", "examples/simulation/deposit_test.go", "var confirmed"},
		{"docs/guides/embedding.md", "examples/three-nodes/main.go", "config := "},
	} {
		_, rest, found := strings.Cut(read(t, p.page), "```go\n"+p.begin)
		excerpt, _, _ := strings.Cut(rest, "```")
		source := strings.ReplaceAll(read(t, p.path), "\n\t", "\n")
		if !found || !strings.Contains(source, p.begin+excerpt) {
			t.Errorf("%s does not contain the code of %s that starts at %q", p.path, p.page, p.begin)
		}
	}
}

// One command runs all of the guide's tests that need a database. It would pass even if it selected none of them.
func TestSimulationGuideCommandSelectsDatabaseTests(t *testing.T) {
	t.Chdir(root)
	page := read(t, "docs/guides/simulation.md")
	command := regexp.MustCompile(`(?m)^TEST_DSN=.* go test(?:.* -run[ =](\S+))?`).FindStringSubmatch(page)
	examples := read(t, "examples/simulation/deposit_test.go") + read(t, "examples/simulation/sell_test.go")
	tests := regexp.MustCompile(`func (Test\w+).*\n.*"TEST_DSN"`).FindAllStringSubmatch(examples, -1)
	if command == nil || len(tests) < 2 {
		t.Fatalf("found the command %q and %d tests, want a command and at least 2 tests", command, len(tests))
	}
	selection := regexp.MustCompile(strings.Trim(command[1], `'"`))
	for _, test := range tests {
		if name := test[1]; !selection.MatchString(name) {
			t.Errorf("%q does not run %s", command[0], name)
		}
	}
}

// Each figure in the README's summary of the benchmarks is a median on the benchmark page. The failover time is rounded.
func TestReadmeFiguresMatchBenchmarks(t *testing.T) {
	t.Chdir(root)
	_, summary, _ := strings.Cut(read(t, "README.md"), "\nThe [benchmarks]")
	summary, _, _ = strings.Cut(summary, "\n## ")
	page := read(t, "bench/reports/benchmarks.md")
	failover := fmt.Sprintf("about %.1g s", failoverSeconds(t, page))
	if !strings.Contains(summary, failover) {
		t.Errorf("README.md does not give the failover time as %q", failover)
	}
	summary = strings.Replace(summary, failover, "", 1)
	figures := regexp.MustCompile(`\b\d+(?:[.,]\d+)*`).FindAllString(summary, -1) // "p99" is not a figure
	if len(figures) == 0 {
		t.Fatal("found no figures")
	}
	for _, figure := range figures {
		cell := `\| ` + regexp.QuoteMeta(figure)
		if strings.Contains(figure, ".") {
			cell += "0*"
		}
		if !regexp.MustCompile(cell + "[ ×]").MatchString(page) {
			t.Errorf("README.md quotes %s, which bench/reports/benchmarks.md does not have", figure)
		}
	}
}

// failoverSeconds returns Sema's median after SIGKILL from the benchmark page.
func failoverSeconds(t *testing.T, page string) float64 {
	_, section, _ := strings.Cut(page, "\n## Failover\n")
	_, row, _ := strings.Cut(section, "\n| Sema | ")
	median, _, _ := strings.Cut(row, " ")
	seconds, err := strconv.ParseFloat(median, 64)
	testutil.Must(t, err)
	return seconds
}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	link      = regexp.MustCompile(`\]\(([^)\s#]*)#?([^)\s]*)\)`)
	heading   = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInID   = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// Every relative link points to an existing file and heading.
func TestLinks(t *testing.T) {
	t.Chdir(root)
	testutil.SkipRace(t)
	testutil.Slow(t)
	for _, page := range markdownFiles(t, "") {
		for _, l := range link.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, page), ""), -1) {
			path := page
			id := l[2]
			if strings.Contains(l[1], "://") {
				continue
			}
			if l[1] != "" {
				path = filepath.Join(filepath.Dir(page), l[1])
			}
			if _, err := os.Stat(path); err != nil {
				t.Errorf("%s: %v", page, err)
			} else if id != "" && !headings(t, path)[id] {
				t.Errorf("%s: %s has no heading #%s", page, path, id)
			}
		}
	}
}

func TestIndexListsEveryPage(t *testing.T) {
	t.Chdir(root)
	const index = "docs/README.md"
	text := read(t, index)
	for _, page := range markdownFiles(t, "docs/") {
		listed := strings.Contains(text, "]("+strings.TrimPrefix(page, "docs/")+")")
		if !listed && page != index {
			t.Errorf("%s does not link to %s", index, page)
		}
	}
}

// markdownFiles returns the paths of the Markdown files that begin with prefix.
func markdownFiles(t *testing.T, prefix string) []string {
	var pages []string
	walk(t, func(path string) {
		if strings.HasPrefix(path, prefix) && filepath.Ext(path) == ".md" {
			pages = append(pages, path)
		}
	})
	if len(pages) == 0 {
		t.Fatalf("found no pages with the prefix %q", prefix)
	}
	return pages
}

// documentation returns the paths of all documentation pages.
func documentation(t *testing.T) []string {
	pages := append(markdownFiles(t, "docs/"), markdownFiles(t, "deploy/")...)
	return append(pages, "README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")
}

// headings returns the anchors that GitHub generates for the headings of a page.
func headings(t *testing.T, path string) map[string]bool {
	ids := make(map[string]bool)
	for _, h := range heading.FindAllStringSubmatch(codeBlock.ReplaceAllString(read(t, path), ""), -1) {
		ids[strings.ReplaceAll(notInID.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-")] = true
	}
	return ids
}

func read(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
