//go:build ignore

// Typecheck reports code that does not compile on other systems, tests included.
//
//	go run -modfile=tools/go.mod tests/compat/typecheck.go darwin windows
//
// It only checks the types, from the sources of all packages. "go vet" would compile them for the
// other system first, which takes ten times as long.
package main

import (
	"fmt"
	"os"

	"golang.org/x/tools/go/packages"
)

func main() {
	errorCount := 0
	for _, system := range os.Args[1:] {
		loaded, err := packages.Load(&packages.Config{
			Mode:  packages.LoadTypes | packages.NeedDeps,
			Env:   append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0"),
			Tests: true,
		}, "./...")
		if err != nil || len(loaded) == 0 {
			fmt.Fprintf(os.Stderr, "%s: %d packages, %v\n", system, len(loaded), err)
			os.Exit(2)
		}
		fmt.Printf("%s: %d packages\n", system, len(loaded))
		errorCount += packages.PrintErrors(loaded)
	}
	if errorCount > 0 {
		os.Exit(1)
	}
}
