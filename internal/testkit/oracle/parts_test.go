package oracle_test

import (
	"slices"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
)

// Each case adds calls to a history in which alice holds a and b, with token 1 and a maximum hold time
// of 20 s, from second 1 until at least second 9.
func TestMultiLocksAndCutoffs(t *testing.T) {
	const s = time.Second
	terms := sema.Terms{AtMost: 20 * s, Also: sema.NewParts(sema.Part{Name: "b"})}
	info := sema.Info{Status: sema.Acquired, Name: "a", Owner: "alice", Token: 1, Timeout: 10 * s}
	info.SetSharing(sema.Sharing{Terms: terms, Slots: "0", Fence: "1", AlsoSlots: "0", AlsoFences: "1"})
	grant := oracle.Op{Client: "alice", Kind: oracle.Acquire, Name: "a", Owner: "alice", Timeout: 10 * s, Terms: terms, Info: info}
	bob := oracle.Op{Client: "bob", Kind: oracle.Acquire, Name: "b", Owner: "bob", Timeout: 10 * s,
		Info: sema.Info{Status: sema.Acquired, Name: "b", Owner: "bob", Token: 2}}
	partial := grant
	partial.Info.SetSharing(sema.Sharing{Terms: sema.Terms{AtMost: 20 * s}, Slots: "0"})
	release := oracle.Op{Client: "alice", Kind: oracle.Release, Name: "a", Token: 1}
	touch := oracle.Op{Client: "alice", Kind: oracle.Touch, Name: "a", Token: 1, Info: info}
	cutOff := oracle.Op{Client: "alice", Kind: oracle.Touch, Name: "a", Token: 1, Class: oracle.CutOff}
	revoke := oracle.Op{Client: "admin", Kind: oracle.Revoke, Name: "b", Token: 1}
	graceful := revoke
	graceful.Grace = time.Minute
	getB := oracle.Op{Client: "bob", Kind: oracle.Get, Name: "b", Info: sema.Info{Name: "b", Owner: "alice", Token: 1}}
	handle := func(until time.Duration, stopped sema.CutoffReason) []oracle.Hold {
		return []oracle.Hold{{Op: 1, Client: "alice", Name: "a", Owner: "alice", Token: 1, From: s, Until: until,
			Stopped: stopped, StoppedAt: until}}
	}
	for _, c := range []struct {
		name  string
		ops   []oracle.Op
		holds []oracle.Hold
		want  string // a check that must fail, or empty if all must pass
	}{
		{"a release frees every name", []oracle.Op{grant, getB, touch, release, bob}, nil, ""},
		{"a revoked holder releases", []oracle.Op{grant, revoke, cutOff, release, bob}, handle(5*s, sema.Revoked), ""},
		{"the second name is granted twice", []oracle.Op{grant, bob}, nil, "exclusion"},
		{"an earlier release without a token does not hide that",
			[]oracle.Op{{Client: "alice", Kind: oracle.Release, Name: "b"}, grant, bob}, nil, "exclusion"},
		{"the grant lacks a name", []oracle.Op{partial}, nil, "genuine"},
		{"a name stays locked after the release", []oracle.Op{grant, release, getB}, nil, "linearizable"},
		{"a revocation shortens the lease", []oracle.Op{grant, revoke, cutOff, bob}, nil, "exclusion"},
		{"a renewal follows a revocation", []oracle.Op{grant, revoke, touch}, nil, "cutoffs"},
		{"a renewal omits a revocation", []oracle.Op{grant, graceful, touch}, nil, "cutoffs"},
		{"a renewal is rejected during the grace period", []oracle.Op{grant, graceful, cutOff}, nil, "cutoffs"},
		{"work continues past the maximum", []oracle.Op{grant}, handle(22*s, 0), "cutoffs"},
		{"work is stopped before the maximum", []oracle.Op{grant}, handle(5*s, sema.MaxHoldTime), "cutoffs"},
		{"work is stopped without a revocation", []oracle.Op{grant}, handle(5*s, sema.Revoked), "cutoffs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for i := range c.ops {
				op := &c.ops[i]
				op.ID = i + 1
				op.Start = time.Duration(2*i) * s
				op.End = time.Duration(2*i+1) * s
				op.Outcome = oracle.OK
				if op.Class != oracle.NoError {
					op.Outcome = oracle.Failed
				}
			}
			report := oracle.Check(oracle.History{Ops: c.ops, Holds: c.holds}, nil, oracle.Limits{})
			found := slices.ContainsFunc(report.Violations, func(v oracle.Violation) bool { return v.Verdict == c.want })
			falseAlarm := c.want == "" && !report.OK()
			missed := c.want != "" && !found
			if falseAlarm || missed {
				t.Errorf("want the check %q to fail, or none if that is empty; got %v", c.want, report)
			}
		})
	}
}
