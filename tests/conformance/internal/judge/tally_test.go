package judge

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

var (
	common   = Property{Name: "common", Condition: "it is calm"}
	optional = Property{Name: "optional", Condition: "it is batched"}
)

func TestPlanRunsExtraSeedsUntilEnoughCasesAreJudged(t *testing.T) {
	from := func(first uint64) func(uint64) bool { return func(seed uint64) bool { return seed >= first } }
	for _, tc := range []struct {
		name       string
		minPercent int
		judged     func(seed uint64) bool // for the driver b, which has one case in each seed
		failing    uint64                 // the seed that finds a violation, or 0
		rounds     []string
		shortfall  string
	}{
		{name: "enough at once", minPercent: 25, judged: from(4), rounds: []string{"1-5 [a b]"}},
		{name: "the quota is rounded up", minPercent: 25, judged: from(5), rounds: []string{"1-5 [a b]", "6-10 [b]"}},
		{name: "extra cases do not raise the quota", minPercent: 25, judged: from(9), rounds: []string{"1-5 [a b]", "6-10 [b]"}},
		{name: "enough in the last seed", minPercent: 25, judged: from(11), rounds: []string{"1-5 [a b]", "6-10 [b]", "11-12 [b]"}},
		{
			name: "never enough", minPercent: 25, judged: from(12), rounds: []string{"1-5 [a b]", "6-10 [b]", "11-12 [b]"},
			shortfall: "common: judged only 1 of 12 cases, want 2: a case is judged only if it is calm",
		},
		{name: "no minimum", judged: from(99), rounds: []string{"1-5 [a b]"}},
		{name: "a planned seed fails", minPercent: 25, judged: from(99), failing: 2, rounds: []string{"1-5 [a b]"}},
		{
			name: "an extra seed fails", minPercent: 25, judged: from(99), failing: 7, rounds: []string{"1-5 [a b]", "6-10 [b]"},
			shortfall: "judged only 0 of 10 cases",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			plan := Plan{Seeds: Seeds{1, 5}, ExtraSeeds: 7, RoundSize: 5, MinPercent: tc.minPercent, Properties: []Property{common}}
			tallies := map[string]*Tally{"a": {}, "b": {}}
			var rounds []string
			var last uint64
			ran := plan.Run(tallies, func(seeds Seeds, drivers []string) bool {
				last = seeds.First + seeds.Count - 1
				rounds = append(rounds, fmt.Sprintf("%d-%d %v", seeds.First, last, drivers))
				for seed := seeds.First; seed <= last; seed++ {
					for _, name := range drivers {
						tallies[name].Count(common, name == "a" || tc.judged(seed))
					}
				}
				return tc.failing < seeds.First || tc.failing > last
			})
			if !slices.Equal(rounds, tc.rounds) || ran != (Seeds{1, last}) {
				t.Errorf("Run = %+v after the rounds %q, want %q", ran, rounds, tc.rounds)
			}
			requireShortfall(t, tallies["a"], "")
			requireShortfall(t, tallies["b"], tc.shortfall)
		})
	}
}

func TestQuotasApplyToEachProperty(t *testing.T) {
	for _, tc := range []struct {
		name      string
		judged    map[Property]bool
		shortfall string
	}{
		{"an optional property has no case", map[Property]bool{common: true}, ""},
		{"an optional property is not judged", map[Property]bool{common: true, optional: false}, "optional: judged only 0 of 1"},
		{"a common property has no case", map[Property]bool{optional: true}, "common: judged only 0 of 0"},
		{"the driver was skipped", nil, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var tally Tally
			plan := Plan{Seeds: Seeds{1, 1}, MinPercent: 25, Properties: []Property{common}}
			plan.Run(map[string]*Tally{"a": &tally}, func(Seeds, []string) bool {
				for p, judged := range tc.judged {
					tally.Count(p, judged)
				}
				return true
			})
			requireShortfall(t, &tally, tc.shortfall)
		})
	}
}

func TestShortfallNamesTheLikelyCause(t *testing.T) {
	slowReads := func(count int) condition {
		return func(m *Measurements) {
			m.Reads = 300
			m.SlowReads = count
		}
	}
	for want, m := range map[string]Measurements{
		"too busy: the driver or the suite was stalled for 9 s of 60 s, and 0 of":       measure(stall(span(20, 29))),
		"too busy: the driver or the suite was stalled for 0 s of 60 s, and 30 of 300":  measure(slowReads(30)),
		"unlikely cause: the driver or the suite was stalled for 1 s of 60 s, and 3 of": measure(stall(span(20, 21)), slowReads(3)),
	} {
		var tally Tally
		tally.Count(common, false)
		tally.AddLoad(m)
		tally.require(Plan{MinPercent: 25})
		requireShortfall(t, &tally, want)
	}
}

// requireShortfall requires an error with the given text, or none if that is empty.
func requireShortfall(t *testing.T, tally *Tally, want string) {
	t.Helper()
	err := tally.Check()
	if want == "" && err != nil {
		t.Errorf("Check = %v, want nil", err)
	}
	if want != "" && !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("Check = %v, want %q", err, want)
	}
}

func TestRarePropertyHasItsOwnQuota(t *testing.T) {
	for _, tc := range []struct {
		rare        bool
		rarePercent int
		enough      bool
	}{{true, 10, true}, {true, 11, false}, {true, 0, false}, {false, 10, false}} {
		property := Property{Name: "fairness", Rare: tc.rare}
		tally := &Tally{}
		plan := Plan{Seeds: Seeds{1, 1}, MinPercent: 25, RarePercent: tc.rarePercent}
		plan.Run(map[string]*Tally{"driver": tally}, func(Seeds, []string) bool {
			for i := range 20 {
				tally.Count(property, i < 2)
			}
			return true
		})
		if err := tally.Check(); (err == nil) != tc.enough {
			t.Errorf("%+v: with 2 of 20 cases judged, the error is %v", tc, err)
		}
	}
}
