package compat_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// The tests in this file compare the libraries and the flags with those of the previous release.

const module = "github.com/semanode/sema"

var (
	// clientPackages are documented by their comments, so all of their names must stay.
	clientPackages = []string{module, module + "/client", module + "/fence"}

	// taughtPackages are the other packages of the manual. Only the names that it uses must stay.
	taughtPackages = []string{module + "/cluster", module + "/semaslog", module + "/sematest", module + "/testcluster",
		module + "/transport/tlsfiles"}

	// reachedNames are what the documented cluster.ReadBackup takes, from a package that is not meant for
	// applications. The expression matches the start of a line of apidiff.
	reachedNames = regexp.MustCompile("^" + module + `/fsm: (New|Machine): `)
)

// changedName matches the last identifier of the subject in a message of apidiff, such as "(*Node).Close: removed".
var changedName = regexp.MustCompile(`(\w+)(, method set of \S+)?: `)

func TestGoAPI(t *testing.T) {
	t.Parallel()
	manual := wordsOfManual(t, previous)
	var differences []string
	for _, line := range apidiff(t, previous.path(t, "."), ".") {
		pkg, message, _ := strings.Cut(line, ": ")
		name := changedName.FindStringSubmatch(message)
		// A new method of an interface breaks its implementations, although no manual can have named it.
		taughtName := name == nil || manual[name[1]] || strings.HasSuffix(message, ": added")
		taught := taughtName && slices.Contains(taughtPackages, pkg)
		if taught || reachedNames.MatchString(line) || slices.Contains(clientPackages, pkg) {
			differences = append(differences, line)
		}
	}
	goAPI.expectExactly(t, differences)
}

// The sample is a module whose types have moved behind aliases.
func TestGoAPIToolFindsChangesOfSample(t *testing.T) {
	t.Parallel()
	skipWithoutScript(t)
	got := apidiff(t, "tests/compat/testdata/apidiff/old", "tests/compat/testdata/apidiff/new")
	if want := readLines(t, "testdata/apidiff/want.txt"); !slices.Equal(got, want) {
		t.Errorf("apidiff.go reports\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// apidiff returns the incompatible changes between two modules. Relative paths start at the root of the repository.
func apidiff(t *testing.T, oldDir, newDir string) []string {
	t.Helper()
	return lines(command(t, "go", "run", "-C", "../..", "-modfile=tools/go.mod", "tests/compat/apidiff.go", oldDir, newDir))
}

// wordsOfManual returns the words in the README, the manual and the examples of a release.
func wordsOfManual(t *testing.T, r release) map[string]bool {
	t.Helper()
	word := regexp.MustCompile(`\w+`)
	words := map[string]bool{}
	sources := os.DirFS(r.path(t, "."))
	for _, root := range []string{"README.md", "docs", "examples"} {
		testutil.Must(t, fs.WalkDir(sources, root, func(path string, entry fs.DirEntry, err error) error {
			forMaintainers := strings.HasPrefix(path, "docs/internals/") || strings.HasSuffix(path, "_test.go")
			if err != nil || entry.IsDir() || forMaintainers {
				return err
			}
			text, err := fs.ReadFile(sources, path)
			for _, w := range word.FindAll(text, -1) {
				words[string(w)] = true
			}
			return err
		}))
	}
	return words
}

func TestPythonAPI(t *testing.T) {
	t.Parallel()
	released := filepath.Join(t.TempDir(), "api.json")
	write(t, released, command(t, python, pythonArgs("api.py", previous.pythonPath(t), "describe")...))
	pythonAPI.expectExactly(t, lines(command(t, python, pythonArgs("api.py", currentPythonPath, "compare", released)...)))
}

func TestTypeScriptAPI(t *testing.T) {
	t.Parallel()
	tsc := exec.Command("../../typescript/node_modules/.bin/tsc", "-p", previous.path(t, "typescript/compat/tsconfig.api.json"))
	const errorWithDetails = `error TS\d+: .*(\n +.*)*`
	typeScriptAPI.expectExactly(t, reportedBy(t, tsc, errorWithDetails))
}

func TestJavaAPI(t *testing.T) {
	t.Parallel()
	tool := readText(t, current.path(t, "japicmp.classpath"))
	// Only the class path of the tests has Hibernate, which programs provide themselves.
	libraries := readText(t, "../../java/target/test.classpath")
	oldLibraries := readText(t, previous.path(t, "java/target/runtime.classpath")) + ":" + libraries
	oldJar := previous.path(t, "java/target/semanode.jar")
	newJar := current.path(t, "java/target/semanode.jar")
	const excluded = "io.github.semanode.internal"
	// Each jar is also on its class path, where japicmp finds the excluded classes that other classes extend.
	japicmp := exec.Command("java", "-XX:TieredStopAtLevel=1", "-cp", tool, "japicmp.JApiCmp",
		"--old", oldJar, "--old-classpath", oldJar+":"+oldLibraries,
		"--new", newJar, "--new-classpath", newJar+":"+libraries,
		"--exclude", excluded, "--only-modified",
		"--error-on-binary-incompatibility", "--error-on-source-incompatibility")
	const markedAsIncompatible = `[-+*=]{3}[!*] .*`
	javaAPI.expectExactly(t, reportedBy(t, japicmp, markedAsIncompatible))
}

// reportedBy runs a tool that fails if it finds differences, and returns the parts of its output that match the pattern.
func reportedBy(t *testing.T, tool *exec.Cmd, pattern string) []string {
	t.Helper()
	out, err := tool.CombinedOutput()
	differences := regexp.MustCompile(pattern).FindAllString(string(out), -1)
	if err != nil && len(differences) == 0 {
		t.Fatalf("%s: %v\n%s", tool.Path, err, out)
	}
	return differences
}

// Every flag keeps its short form, type, default, variable and config key.
func TestCLIFlags(t *testing.T) {
	t.Parallel()
	released := readLines(t, previous.path(t, "flags.txt"))
	now := readLines(t, current.path(t, "flags.txt"))
	if len(released) == 0 {
		t.Fatal("the previous release has no flags")
	}
	missing := slices.DeleteFunc(released, func(line string) bool { return slices.Contains(now, line) })
	cliFlags.expectExactly(t, missing)
}

func readText(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	testutil.Must(t, err)
	return string(text)
}

func readLines(t *testing.T, file string) []string {
	t.Helper()
	return lines(readText(t, file))
}

// lines returns the lines of text that are not empty.
func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}
