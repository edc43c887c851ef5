package simsql

import (
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

// maxLines leaves room for several layers of helpers, which all transactions of a program may share.
const maxLines = 8

type sourceLine struct {
	file string
	line int
}

// callSite returns the program's source lines on the stack, innermost first, as in "db.go:12 from :40 from main.go:7".
func callSite() string {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	var own, dependencies []sourceLine
	for more := true; more && len(own) < maxLines; {
		var f runtime.Frame
		f, more = frames.Next()
		if isInfrastructure(f) {
			continue
		}
		line := sourceLine{path.Base(f.File), f.Line}
		if isDependency(f) {
			dependencies = append(dependencies, line)
		} else if !slices.Contains(own, line) { // recursion must not create more and more sites
			own = append(own, line)
		}
	}
	if len(own) == 0 { // a library has started this goroutine
		own = dependencies[:min(2, len(dependencies))]
	}
	return describe(own)
}

func describe(lines []sourceLine) string {
	var parts []string
	for i, l := range lines {
		if i > 0 && l.file == lines[i-1].file {
			l.file = ""
		}
		parts = append(parts, fmt.Sprintf("%s:%d", l.file, l.line))
	}
	return strings.Join(parts, " from ")
}

// infrastructure has the prefixes of functions whose files can look like the program's, because they are in the standard
// library or in a local copy of Sema.
var infrastructure = []string{
	"database/sql.", "net/http.", "runtime.", "sync.",
	"github.com/semanode/sema.",
	"github.com/semanode/sema/fence.",
	"github.com/semanode/sema/testcluster.",
	"github.com/semanode/sema/testcluster/internal/",
}

func isInfrastructure(f runtime.Frame) bool {
	return slices.ContainsFunc(infrastructure, func(prefix string) bool { return strings.HasPrefix(f.Function, prefix) })
}

// isDependency reports whether a frame is in the module cache or in a vendor directory.
func isDependency(f runtime.Frame) bool {
	host, _, _ := strings.Cut(f.Function, "/")
	return strings.Contains(f.File, "@v") || strings.Contains(f.File, "/vendor/"+host+"/")
}
