package fuzz

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestMutationsDependOnlyOnSeed(t *testing.T) {
	seeds := [][]any{{[]byte("\x08\x01\x12\x06\x0a\x04name\x1d1234"), "some text", false, -1, uint8(1)}, {[]byte(nil), "", true, 0, uint8(0)}}
	before := fmt.Sprintf("%#v", seeds)
	inputs := func(seed uint64) (all []string) {
		m := mutator{rand.New(rand.NewPCG(seed, 0)), seeds}
		for range 1000 {
			all = append(all, fmt.Sprintf("%#v", m.next()))
		}
		return all
	}
	first := inputs(1)
	if !slices.Equal(first, inputs(1)) {
		t.Error("one seed gave different inputs")
	}
	if slices.Equal(first, inputs(2)) {
		t.Error("different seeds gave the same inputs")
	}
	if n := len(slices.Compact(slices.Sorted(slices.Values(first)))); n < 500 {
		t.Errorf("got %d distinct inputs of 1000, want at least 500", n)
	}
	if after := fmt.Sprintf("%#v", seeds); after != before {
		t.Errorf("the seeds changed from %s to %s", before, after)
	}
}
