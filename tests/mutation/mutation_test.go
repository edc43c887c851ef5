package mutation

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

const checkout = "../.."

var selected = flag.String("mutate", "", "run the mutations whose names match this regular expression")

type mutation struct {
	guarantee      string // the name of its file in testdata
	name           string
	file, old, new string
	test           test
}

func parseMutation(guarantee, text string) (m mutation, err error) {
	m.guarantee = guarantee
	var command string
	missing := map[string]*string{"name": &m.name, "file": &m.file, "old": &m.old, "new": &m.new, "test": &command}
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, value, _ := strings.Cut(line, ":")
		if missing[key] == nil {
			return m, fmt.Errorf("unknown or repeated field %q", key)
		}
		*missing[key] = strings.TrimSpace(value)
		delete(missing, key)
	}
	for key := range missing {
		return m, fmt.Errorf("missing field %q", key)
	}
	if !filepath.IsLocal(m.file) {
		return m, fmt.Errorf("file %q is outside the repository", m.file)
	}
	m.test, err = parseTest(command)
	return m, err
}

// apply returns the mutated form of the file's contents.
func (m mutation) apply(source string) (string, error) {
	if n := strings.Count(source, m.old); n != 1 {
		return "", fmt.Errorf("%s contains %q %d times instead of once: update testdata/%s", m.file, m.old, n, m.guarantee)
	}
	return strings.Replace(source, m.old, m.new, 1), nil
}

func readFile(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func loadMutations(t *testing.T) (all []mutation) {
	files, err := os.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text := readFile(t, "testdata", file.Name())
		for paragraph := range strings.SplitSeq(text, "\n\n") {
			m, err := parseMutation(file.Name(), paragraph)
			if err != nil {
				t.Fatalf("testdata/%s: %v in:\n%s", file.Name(), err, paragraph)
			}
			if slices.ContainsFunc(all, func(other mutation) bool { return other.name == m.name }) {
				t.Fatalf("testdata/%s: the name %s is already in use", file.Name(), m.name)
			}
			all = append(all, m)
		}
	}
	return all
}

// guaranteeFile returns the name of the file in testdata for a heading of the manual.
func guaranteeFile(heading string) string {
	words := strings.FieldsFunc(strings.ToLower(heading), func(r rune) bool { return !unicode.IsLetter(r) })
	return strings.Join(words, "-") + ".txt"
}

func TestEveryGuaranteeHasMutation(t *testing.T) {
	var want []string
	pages := readFile(t, checkout, "docs/concepts/guarantees.md") + readFile(t, checkout, "docs/reference/exceptions.md")
	for line := range strings.Lines(pages) {
		if heading, ok := strings.CutPrefix(line, "## "); ok {
			want = append(want, guaranteeFile(heading))
		}
	}
	slices.Sort(want)
	want = slices.Compact(want)

	var got []string
	for _, m := range loadMutations(t) {
		got = append(got, m.guarantee)
	}
	got = slices.Compact(got)
	if !slices.Equal(got, want) {
		t.Errorf("testdata has mutations in\n%q, but the manual's guarantees need\n%q", got, want)
	}
}

func TestMutationsAreCaught(t *testing.T) {
	if *selected == "" {
		t.Skip("no mutation selected: pass -mutate with a regular expression")
	}
	pattern, err := regexp.Compile(*selected)
	if err != nil {
		t.Fatalf("-mutate: %v", err)
	}
	mutations := slices.DeleteFunc(loadMutations(t), func(m mutation) bool { return !pattern.MatchString(m.name) })
	if len(mutations) == 0 {
		t.Fatalf("no mutation matches %q", *selected)
	}
	runMutations(t, mutations)
}

func runMutations(t *testing.T, mutations []mutation) {
	w := newWorkspace(t, checkout)
	w.env = []string{"GOFLAGS=-trimpath -buildvcs=false"} // lets every workspace share the build cache with .ci/run
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			output, err := w.check(t, m)
			if err != nil {
				t.Fatalf("%v\n%s", err, output)
			}
			t.Logf("caught by %s:\n%s", m.test, excerpt(output))
		})
	}
}

// excerpt returns the end of a test's output, which usually shows why it failed.
func excerpt(output string) string {
	return output[max(0, len(output)-800):]
}
