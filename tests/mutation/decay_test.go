package mutation

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/semanode/sema/internal/testutil"
)

// The tests in this file detect a mutation that the code has outgrown, without running it.

func TestMutationsApply(t *testing.T) {
	for _, m := range loadMutations(t) {
		t.Run(m.name, func(t *testing.T) {
			source := readFile(t, checkout, m.file)
			if _, err := m.apply(source); err != nil {
				t.Fatal(err)
			}
			if !isDeclared(t, m.test) {
				t.Errorf("the test %s does not exist: update testdata/%s", m.test, m.guarantee)
			}
			if path.Ext(m.file) == ".go" {
				return // see TestGoMutationsCompile
			}
			siblings := readFiles(t, path.Dir(m.file), "*"+path.Ext(m.file))
			if err := checkNames(m.new, source, siblings); err != nil {
				t.Errorf("%s: %v: update testdata/%s", m.file, err, m.guarantee)
			}
		})
	}
}

func TestGoMutationsCompile(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	mutations := slices.DeleteFunc(loadMutations(t), func(m mutation) bool { return path.Ext(m.file) != ".go" })
	checker := newTypeChecker(t, checkout, mutations)
	for _, m := range mutations {
		t.Run(m.name, func(t *testing.T) {
			if err := checker.check(t, m); err != nil {
				t.Errorf("%v: update testdata/%s", err, m.guarantee)
			}
		})
	}
}

// isDeclared reports whether the sources declare a test. It ignores the name of a Go subtest.
func isDeclared(t *testing.T, test test) bool {
	switch test.framework {
	case "go":
		name, _, _ := strings.Cut(test.name, "/")
		return strings.Contains(readFiles(t, test.place, "*_test.go"), "func "+name+"(")
	case "conformance":
		return strings.Contains(readFiles(t, "tests/conformance", "*_test.go"), `"`+test.name+`"`)
	case "pytest":
		return strings.Contains(readFiles(t, "python", test.place), "def "+test.name+"(")
	case "junit":
		return strings.Contains(readFiles(t, ".", javaTestFile(test.place)), "void "+test.name+"(")
	default:
		return hasTitle(readFiles(t, "typescript", test.place), test.name)
	}
}

// readFiles returns the joined contents of the files in a directory of the checkout that match a pattern.
func readFiles(t *testing.T, dir, pattern string) string {
	files, err := filepath.Glob(filepath.Join(checkout, dir, pattern))
	if err != nil {
		t.Fatal(err)
	}
	var contents strings.Builder
	for _, file := range files {
		contents.WriteString(readFile(t, file))
	}
	return contents.String()
}

var (
	templateTitle = regexp.MustCompile("\\(`([^`\n]+)`,")
	placeholder   = regexp.MustCompile(`\$\{[^}]*\}`)
)

// hasTitle reports whether JavaScript source has a string or a template literal that can be this title of a test.
func hasTitle(source, title string) bool {
	for _, match := range templateTitle.FindAllStringSubmatch(source, -1) {
		var literals []string
		for _, literal := range placeholder.Split(match[1], -1) {
			literals = append(literals, regexp.QuoteMeta(literal))
		}
		if strings.TrimSpace(strings.Join(literals, "")) == "" {
			continue // it would match any title
		}
		if regexp.MustCompile("^" + strings.Join(literals, ".+") + "$").MatchString(title) {
			return true
		}
	}
	return strings.Contains(source, `"`+title+`"`)
}

var (
	errUnknownName = errors.New("the replacement uses a name that the code lacks")

	stringLiteral = regexp.MustCompile(`"[^"]*"`)
	nameOrMember  = regexp.MustCompile(`\.?\b[A-Za-z_]\w*`)
	predeclared   = []string{"False", "True", "None", "pass", "false", "true", "void", "BigInt", "Number"}
)

// checkNames returns an error if the replacement of a mutation outside Go uses a name that its source file lacks, or a
// member that the files of its directory lack. After a rename, such a mutation would fail any Python test with a
// NameError, and so would seem to be caught.
func checkNames(replacement, source, siblings string) error {
	for _, match := range nameOrMember.FindAllString(stringLiteral.ReplaceAllString(replacement, ""), -1) {
		name, isMember := strings.CutPrefix(match, ".")
		scope := source
		if isMember {
			scope = siblings
		}
		if !hasWord(scope, name) && !slices.Contains(predeclared, name) {
			return fmt.Errorf("%w: %s", errUnknownName, name)
		}
	}
	return nil
}

func hasWord(text, word string) bool {
	isSeparator := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	for field := range strings.FieldsFuncSeq(text, isSeparator) {
		if field == word {
			return true
		}
	}
	return false
}
