package mutation

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// typeChecker checks that mutated Go packages compile. It reads their imports from the build cache, and generates no
// code, so it needs a small part of the compiler's time.
type typeChecker struct {
	root     string
	packages map[string]listedPackage // by import path
	files    *token.FileSet
	importer types.Importer
}

// listedPackage is the part of the output of "go list" that the checker needs.
type listedPackage struct {
	ImportPath string
	Export     string   // the compiled package
	Match      []string // the arguments that name the package
	GoFiles    []string
}

func newTypeChecker(t *testing.T, root string, mutations []mutation) *typeChecker {
	args := []string{"list", "-C", root, "-deps", "-export", "-json=ImportPath,Export,Match,GoFiles"}
	for _, m := range mutations {
		args = append(args, packageOf(m))
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Stderr = &stderr
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}

	c := &typeChecker{root: root, packages: map[string]listedPackage{}, files: token.NewFileSet()}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatalf("go list: %v", err)
		}
		c.packages[p.ImportPath] = p
	}
	c.importer = importer.ForCompiler(c.files, "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(c.packages[path].Export)
	})
	return c
}

// packageOf returns the argument of "go list" that names the package of a mutation.
func packageOf(m mutation) string {
	if dir := path.Dir(m.file); dir != "." {
		return "./" + dir
	}
	return "."
}

// check returns an error unless the mutated package compiles. It skips the test if the file is for another system.
func (c *typeChecker) check(t *testing.T, m mutation) error {
	var p listedPackage
	for _, listed := range c.packages {
		if slices.Contains(listed.Match, packageOf(m)) {
			p = listed
		}
	}
	dir, mutatedFile := path.Split(m.file)
	if !slices.Contains(p.GoFiles, mutatedFile) {
		t.Skipf("%s is not built on this system", m.file)
	}

	var files []*ast.File
	for _, name := range p.GoFiles {
		source := readFile(t, c.root, dir, name)
		if name == mutatedFile {
			var err error
			if source, err = m.apply(source); err != nil {
				return err
			}
		}
		file, err := parser.ParseFile(c.files, filepath.Join(dir, name), source, parser.SkipObjectResolution)
		if err != nil {
			return fmt.Errorf("%w: %w", errBuild, err)
		}
		files = append(files, file)
	}
	config := types.Config{Importer: c.importer}
	if _, err := config.Check(p.ImportPath, c.files, files, nil); err != nil {
		return fmt.Errorf("%w: %w", errBuild, err)
	}
	return nil
}
