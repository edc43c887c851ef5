package simsql

import (
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"
)

// callSite returns the program's two innermost source lines on the stack. The first is often in a helper that all
// transactions share.
func callSite() string {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	var own, dependencies []string
	for more := true; more && len(own) < 2; {
		var f runtime.Frame
		f, more = frames.Next()
		if isInfrastructure(f) {
			continue
		}
		line := fmt.Sprintf("%s:%d", path.Base(f.File), f.Line)
		if isDependency(f) {
			dependencies = append(dependencies, line)
		} else {
			own = append(own, line)
		}
	}
	if len(own) == 0 { // a library has started this goroutine
		own = dependencies[:min(2, len(dependencies))]
	}
	return strings.Join(own, " from ")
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
