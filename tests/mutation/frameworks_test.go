package mutation

import (
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
)

// test names one test. The place is its package, file, class or conformance driver.
type test struct{ framework, place, name string }

func (t test) String() string { return t.place + " " + t.name }

// separators has the text between the place and the name for each framework.
var separators = map[string]string{"go": " ", "pytest": "::", "node": " ", "junit": "#", "conformance": " "}

func parseTest(text string) (t test, err error) {
	t.framework, t.place, _ = strings.Cut(text, " ")
	separator, known := separators[t.framework]
	t.place, t.name, _ = strings.Cut(t.place, separator)
	if !known || t.name == "" {
		return t, fmt.Errorf("invalid test %q: see doc.go for the valid forms", text)
	}
	return t, nil
}

// invocation is the command that runs a test, and the patterns of the output lines that report its result. The exit
// code alone would not distinguish a pass from a skip, or a failure from an error elsewhere.
type invocation struct {
	dir        string
	args       []string
	pass, fail string
}

func (t test) invocation(semanode string) invocation {
	switch t.framework {
	case "go":
		return goTest(t.place, t.name)
	case "conformance":
		// With -min-judged=0, no scenario fails only because it was not judged, which would count as a caught mutation.
		return goTest("./tests/conformance", "TestConformance/"+t.name+"/"+t.place,
			"-drivers", t.place, "-python", python, "-semanode", semanode, "-min-judged=0")
	case "pytest":
		id := t.place + "::" + t.name
		return invocation{
			dir:  "python",
			args: []string{python, "-m", "pytest", "-q", "-x", "-rpfEs", "--color=no", "--tb=short", id},
			pass: "^PASSED " + regexp.QuoteMeta(id),
			fail: "^FAILED " + regexp.QuoteMeta(id),
		}
	case "junit":
		return junitTest(t.place, t.name)
	default:
		line := `ok \d+ - ` + regexp.QuoteMeta(strings.NewReplacer(`\`, `\\`, "#", `\#`).Replace(t.name)) + "$"
		return invocation{
			dir:  "typescript",
			args: []string{"node", "--test", "--test-reporter=tap", "--test-name-pattern=^" + regexp.QuoteMeta(t.name) + "$", t.place},
			pass: "^ *" + line,
			fail: "^ *not " + line,
		}
	}
}

func goTest(pkg, name string, flags ...string) invocation {
	name = regexp.QuoteMeta(name)
	only := "^" + strings.ReplaceAll(name, "/", "$/^") + "$"
	return invocation{
		dir:  ".",
		args: append([]string{"go", "test", pkg, "-v", "-vet=off", "-count=1", "-timeout=5m", "-run", only}, flags...),
		pass: "^ *--- PASS: " + name + "[ /]",
		fail: "^ *--- FAIL: " + name + "[ /]",
	}
}

// run builds what the test needs, and runs it. It returns an error unless the test either passed or failed.
func (t test) run(w *workspace) (failed bool, output string, err error) {
	if t.framework != "go" && !w.built {
		if err := w.build(".", "go", "build", "-o", w.semanode, "./cmd/semanode"); err != nil {
			return false, "", err
		}
		w.built = true
	}
	typescriptDriver := t.framework == "conformance" && strings.HasPrefix(t.place, "typescript")
	if t.framework == "node" || typescriptDriver {
		if err := w.build("typescript", "npm", "run", "build"); err != nil {
			return false, "", err
		}
	}
	if t.framework == "junit" {
		if err := w.writeJavaOptions(t.place); err != nil {
			return false, "", err
		}
	}
	call := t.invocation(w.semanode)
	output, err = w.command(call.dir, call.args...)
	reports := func(pattern string) bool { return regexp.MustCompile("(?m)" + pattern).MatchString(output) }
	switch {
	case err == nil && reports(call.pass):
		return false, output, nil
	case errors.As(err, new(*exec.ExitError)) && reports(call.fail):
		return true, output, nil
	}
	return false, output, errors.Join(errNoResult, err)
}
