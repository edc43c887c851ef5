// Package fuzz makes fuzz targets repeatable enough for CI.
//
// The inputs of "go test -fuzz" depend on timing and on a cache, so it can fail a change for a bug that has nothing to
// do with it. It also needs an instrumented build. If SEMA_FUZZ_SEED is set, this package instead extends the seed
// corpus of a target with a fixed number of mutations, which a plain "go test" runs. They depend only on that number
// and on the seeds, so a target must not use the clock or random values for its seeds.
package fuzz

import (
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

const seedVariable = "SEMA_FUZZ_SEED"

// F is a [testing.F] that can mutate its seed corpus.
type F struct {
	*testing.F
	mutations int
	seeds     [][]any
}

// New must be called in the first line of every fuzz target; .ci/steps/fuzz checks that. Choose the number of
// mutations so that they take about a second.
func New(f *testing.F, mutations int) *F { return &F{F: f, mutations: mutations} }

// Add is like [testing.F.Add].
func (f *F) Add(args ...any) {
	f.Helper()
	f.F.Add(args...)
	f.seeds = append(f.seeds, args)
}

// Fuzz is like [testing.F.Fuzz]. If SEMA_FUZZ_SEED is set, it first adds mutations of the values passed to Add.
func (f *F) Fuzz(target any) {
	f.Helper()
	if text := os.Getenv(seedVariable); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			f.Fatalf("invalid %s: %v", seedVariable, err)
		}
		if len(f.seeds) == 0 {
			f.Fatal("the target has no seeds to mutate: call Add")
		}
		m := mutator{rand.New(rand.NewPCG(seed, 0)), f.seeds}
		for range f.mutations {
			f.F.Add(m.next()...)
		}
		target = logInputOnFailure(target, seed)
	}
	f.F.Fuzz(target)
}

// logInputOnFailure wraps a fuzz function, so that a failure or panic shows its input as Go code.
func logInputOnFailure(target any, seed uint64) any {
	fn := reflect.ValueOf(target)
	return reflect.MakeFunc(fn.Type(), func(args []reflect.Value) []reflect.Value {
		t := args[0].Interface().(*testing.T)
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("to repeat: %s=%d go test -run '%s$'\nto keep: f.Add(%s)", seedVariable, seed, t.Name(), literals(args[1:]))
			}
		})
		return fn.Call(args)
	}).Interface()
}

func literals(args []reflect.Value) string {
	texts := make([]string, len(args))
	for i, arg := range args {
		switch v := arg.Interface().(type) {
		case []byte:
			texts[i] = fmt.Sprintf("[]byte(%q)", v)
		default:
			texts[i] = fmt.Sprintf("%T(%#[1]v)", v)
		}
	}
	return strings.Join(texts, ", ")
}
