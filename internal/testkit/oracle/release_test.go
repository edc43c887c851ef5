package oracle_test

import (
	"testing"

	"github.com/semanode/sema/internal/testkit/oracle"
)

// In each history, x acquires token 2 from 20 s to 21 s, and y is granted the same lock while that one is valid. Only
// a release that may have ended token 2 explains this.
func TestOnlyApplicableReleaseExcusesOverlap(t *testing.T) {
	for name, test := range map[string]struct {
		release oracle.Op
		excuses bool
	}{
		"no token":                              {released("x", 22, 23, 0), true},
		"no token, unknown outcome":             {unknown(released("x", 22, 23, 0)), true},
		"no token, during the acquire":          {unknown(released("x", 2, 20.5, 0)), true},
		"no token, never returned":              {pending(released("x", 2, 3, 0)), true},
		"no token, before the acquire":          {released("x", 2, 3, 0), false},
		"no token, unknown, before the acquire": {unknown(released("x", 2, 3, 0)), false},
		"no token, by another client":           {unknown(released("z", 22, 23, 0)), false},
		"no token, rejected":                    {withError(released("x", 22, 23, 0), oracle.Other), false},

		"unknown outcome":                {unknown(released("x", 22, 23, 2)), true},
		"delayed until after the grant":  {unknown(released("z", 2, 3, 2)), true},
		"retry that returned not held":   {withError(released("x", 22, 23, 2), oracle.NotHeld), true},
		"unknown outcome, another token": {unknown(released("x", 22, 23, 1)), false},
		"done before the acquire":        {released("z", 2, 3, 2), false},
		"not held before the acquire":    {withError(released("z", 2, 3, 2), oracle.NotHeld), false},
		"rejected":                       {withError(released("x", 22, 23, 2), oracle.Other), false},

		"forced, unknown outcome":              {unknown(forceReleased("z", 22, 23, 2)), true},
		"forced, not held before the acquire":  {withError(forceReleased("z", 2, 3, 2), oracle.NotHeld), false},
		"forced, unknown outcome and no token": {unknown(forceReleased("x", 22, 23, 0)), false},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHistory(acquired("x", 0, 1, 1), test.release, acquired("x", 20, 21, 2), acquired("y", 24, 25, 3))
			if r := oracle.Check(h, nil, oracle.Limits{}); test.excuses {
				expect(t, r)
			} else {
				expect(t, r, "exclusion", "linearizable", "nothing lost")
			}
		})
	}
}

func TestOnlyApplicableRevocationExcusesCutoff(t *testing.T) {
	revoke := func(from, to float64) oracle.Op {
		op := call("z", oracle.Revoke, from, to)
		op.Token = 1
		return op
	}
	cutOffAfter := func(op oracle.Op) oracle.History {
		return newHistory(acquired("x", 2, 3, 1), op, withError(touched("x", 6, 7, 1), oracle.CutOff))
	}
	runVerdict(t, "cutoffs", oracle.Cutoffs, map[string]verdictTest{
		"done":                        {cutOffAfter(revoke(4, 5)), true},
		"unknown outcome":             {cutOffAfter(unknown(revoke(4, 5))), true},
		"rejected":                    {cutOffAfter(withError(revoke(4, 5), oracle.Other)), false},
		"not held before the acquire": {cutOffAfter(withError(revoke(0, 1), oracle.NotHeld)), false},
	})
}
