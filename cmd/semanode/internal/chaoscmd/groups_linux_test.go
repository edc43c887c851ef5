package chaoscmd

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func observe(gs groups, name string, identities ...string) {
	for _, id := range identities {
		gs.observe(sema.HistoryRecord{Parts: []sema.Part{{Name: name}}, Identity: id})
	}
}

func TestGeneratedNamesFormOneGroup(t *testing.T) {
	gs := newGroups(nil)
	chance := rand.New(rand.NewPCG(1, 0))
	for range 500 {
		n := chance.Uint32()
		word := string([]rune{'g' + chance.Int32N(20), 'g' + chance.Int32N(20)})
		for _, name := range []string{"app/leader", "job", fmt.Sprint("account/", n%100), fmt.Sprintf("blob:%08x", n),
			fmt.Sprintf("order-%08x-%04x-4abc-beef-%012[1]x", n, n>>16), "app/user/" + word + "/cart"} {
			observe(gs, name, "a")
		}
	}
	var got []string
	for _, g := range gs.sorted() {
		got = append(got, g.Name)
	}
	if want := []string{"account/*", "app/leader", "app/user/*/cart", "blob:*", "job", "order-*"}; !slices.Equal(got, want) {
		t.Errorf("groups = %q, want %q", got, want)
	}
}

func TestFaultsAreSpreadOverContendedGroups(t *testing.T) {
	gs := newGroups([]string{"setup"})
	for _, name := range []string{"leader", "job", "setup"} {
		observe(gs, name, "a", "b")
	}
	observe(gs, "own/1", "a")
	observe(gs, "own/2", "b")
	for _, tc := range []struct {
		fault string
		want  map[string]int
	}{{"pause", map[string]int{"job": 5, "leader": 4, "own/*": 1}}, {"kill", map[string]int{"job": 5, "leader": 5}}} {
		got := map[string]int{}
		for range 10 {
			g := gs.next(tc.fault)
			g.probed = true
			got[g.Name]++
		}
		if fmt.Sprint(got) != fmt.Sprint(tc.want) {
			t.Errorf("%s went to %v, want %v", tc.fault, got, tc.want)
		}
	}
}

func TestPassNeedsPausesOfBothKindsForEveryContendedGroup(t *testing.T) {
	for i := range 25 {
		job := coverage{Name: "job", Contended: true, Released: true, Overlapping: i / 5, Sequential: i % 5, probed: true}
		r := &run{options: options{check: "check", faults: []string{"pause"}}, grants: 9}
		r.report = report{Faults: []tally{{Name: "pause", Injected: 30, Effective: 30}}, Check: &checkResult{}, Names: []coverage{
			job, {Name: "leader", Contended: true, Overlapping: 9, Sequential: 9}, {Name: "own", probed: true},
			{Name: "setup", Contended: true, Ignored: true}}}
		code := exit.Inconclusive
		texts := []string{`"job" needs 3 pauses of each kind`}
		if job.Overlapping >= 3 && job.Sequential >= 3 {
			code = 0
			texts = []string{`"leader" was never released`, "only the final data"}
		}
		err := r.conclude(nil)
		wrongCode := err != nil && exit.Code(err) != code
		if (err == nil) != (code == 0) || wrongCode {
			t.Errorf("%v: got %v, want exit code %d", job, err, code)
		}
		var text strings.Builder
		if err := r.report.print(output.Printer{W: &text}); err != nil {
			t.Fatal(err)
		}
		for _, want := range append(texts, `"own": not tested`, `"setup": not tested`, `"leader": 9 overlapping and 9 sequential`) {
			if !strings.Contains(text.String(), want) {
				t.Errorf("the report has no %q:\n%s", want, &text)
			}
		}
	}
}
