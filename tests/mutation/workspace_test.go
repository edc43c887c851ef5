package mutation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// commandTimeout limits a build or a test.
const commandTimeout = 10 * time.Minute

var (
	errBaseline = errors.New("the test does not pass on the original code")
	errBuild    = errors.New("the code does not build")
	errNoResult = errors.New("the test was skipped, was not found, or did not build or finish")
	errSurvived = errors.New("the mutation survived")
)

var python = cmp.Or(os.Getenv("SEMA_PYTHON"), "python3")

// workspace is a copy of the checkout, to which one mutation at a time is applied.
type workspace struct {
	dir      string
	semanode string        // the path of the executable, once a test has needed it
	built    bool          // the executable matches the sources
	passes   map[test]bool // on the original code
	env      []string      // additional variables for all commands
}

func newWorkspace(t *testing.T, source string) *workspace {
	w := &workspace{dir: t.TempDir(), semanode: filepath.Join(t.TempDir(), "semanode"), passes: map[test]bool{}}
	if err := copyTree(source, w.dir); err != nil {
		t.Fatalf("copy the checkout: %v", err)
	}
	return w
}

// copyTree copies the sources, including uncommitted changes, and links to the installed npm packages.
func copyTree(source, target string) error {
	source, err := filepath.Abs(source)
	if err != nil {
		return err
	}
	return fs.WalkDir(os.DirFS(source), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		from, to := filepath.Join(source, name), filepath.Join(target, name)
		switch {
		case entry.Name() == "node_modules":
			if err := os.Symlink(from, to); err != nil || !entry.IsDir() {
				return err
			}
			return fs.SkipDir
		case entry.IsDir() && slices.Contains([]string{".git", ".mypy_cache", "__pycache__", "build", "dist"}, entry.Name()):
			return fs.SkipDir
		case entry.IsDir():
			return os.MkdirAll(to, 0o755)
		case !entry.Type().IsRegular():
			return nil
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		data, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		return os.WriteFile(to, data, info.Mode()|0o200)
	})
}

// check returns an error unless the mutation is caught. It also returns the output of the last command.
func (w *workspace) check(t *testing.T, m mutation) (output string, err error) {
	original := readFile(t, w.dir, m.file)
	mutated, err := m.apply(original)
	if err != nil {
		return "", err
	}
	if _, known := w.passes[m.test]; !known {
		var failed bool
		failed, output, err = m.test.run(w)
		w.passes[m.test] = err == nil && !failed
	}
	if !w.passes[m.test] {
		return output, errors.Join(fmt.Errorf("%w: %s", errBaseline, m.test), err)
	}

	w.write(t, m.file, mutated)
	defer w.write(t, m.file, original)
	if err := w.compile(m); err != nil {
		return "", err
	}
	failed, output, err := m.test.run(w)
	if err == nil && !failed {
		err = fmt.Errorf("%w: %s still passes", errSurvived, m.test)
	}
	return output, err
}

func (w *workspace) write(t *testing.T, file, contents string) {
	if err := os.WriteFile(filepath.Join(w.dir, file), []byte(contents), 0o644); err != nil {
		t.Fatal(err)
	}
	if path.Ext(file) != ".java" {
		w.built = false
	}
	if err := os.RemoveAll(filepath.Join(w.dir, javaMutated)); err != nil {
		t.Fatal(err)
	}
}

// compile checks a mutated file, because a test that builds or imports it would report an error in it as a failure.
// TypeScript needs no such check, since it is built before each test, and nor does the Go package under test.
func (w *workspace) compile(m mutation) error {
	switch file := m.file; {
	case path.Ext(file) == ".go" && m.test.place != "./"+path.Dir(file):
		return w.build(path.Dir(file), "go", "build", "-o", os.DevNull)
	case path.Ext(file) == ".java":
		return w.compileJava(m)
	case path.Ext(file) == ".py":
		return w.build(".", python, "-c", "import sys; compile(open(sys.argv[1], 'rb').read(), sys.argv[1], 'exec')", file)
	}
	return nil
}

func (w *workspace) build(dir string, args ...string) error {
	if output, err := w.command(dir, args...); err != nil {
		return fmt.Errorf("%w: %s: %w\n%s", errBuild, strings.Join(args, " "), err, output)
	}
	return nil
}

// command runs a program in a directory of the workspace, and returns its output.
func (w *workspace) command(dir string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = filepath.Join(w.dir, dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets a test stop its nodes
	cmd.WaitDelay = 10 * time.Second
	cmd.Env = append(slices.DeleteFunc(cmd.Environ(), func(v string) bool { return strings.HasPrefix(v, "SEMA_") }),
		"PYTHONDONTWRITEBYTECODE=1", // cached bytecode could outlive a mutation
		"SEMANODE="+w.semanode)
	cmd.Env = append(cmd.Env, w.env...)
	output, err := cmd.CombinedOutput()
	return string(output), cmp.Or(ctx.Err(), err)
}
