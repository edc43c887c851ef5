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

// A site is the origin of a statement in the program.
type site struct {
	lines    string // the program's source lines, innermost first, as in "db.go:12 from :40 from main.go:7"
	exemptBy string // the element of Database.Exempt that names a function on the stack, or ""
}

func (s site) isExempt() bool { return s.exemptBy != "" }

// callSite returns the site of its caller.
func (db *Database) callSite() site {
	frames := stack()
	return site{lines: programLines(frames), exemptBy: findName(frames, db.Exempt)}
}

// stack returns the frames of the calling goroutine, innermost first.
func stack() []runtime.Frame {
	callers := make([]uintptr, 64)
	n := runtime.Callers(1, callers)
	for n == len(callers) {
		callers = make([]uintptr, 2*n)
		n = runtime.Callers(1, callers)
	}
	all := make([]runtime.Frame, 0, n)
	frames := runtime.CallersFrames(callers[:n])
	for more := true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		all = append(all, f)
	}
	return all
}

// findName returns the first of names that matches the function of a frame, or "".
func findName(frames []runtime.Frame, names []string) string {
	for _, name := range names {
		matches := func(f runtime.Frame) bool { return !isInfrastructure(f) && matchesName(f.Function, name) }
		if slices.ContainsFunc(frames, matches) {
			return name
		}
	}
	return ""
}

// programLines describes the program's own frames.
func programLines(frames []runtime.Frame) string {
	var own, dependencies []sourceLine
	for _, f := range frames {
		if len(own) == maxLines {
			break
		}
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
	"bufio.", "database/sql.", "io.", "net/http.", "runtime.", "sync.",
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
