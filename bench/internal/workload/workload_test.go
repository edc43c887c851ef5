package workload_test

import (
	"testing"

	"github.com/semanode/sema/bench/internal/workload"
	"github.com/semanode/sema/internal/testkit/load"
)

func TestParseCase(t *testing.T) {
	want := workload.Case{Mode: load.Cycle, Clients: workload.HTTPFollower, Workers: 64}
	if got, err := workload.ParseCase(want.String()); got != want || err != nil {
		t.Errorf("ParseCase(%q) = %v, %v", want, got, err)
	}
	for _, text := range []string{"", "cycle/each", "sleep/each/1", "cycle/some/1", "cycle/each/0", "cycle/each/x", "poll/http/1", "poll/java/1"} {
		if got, err := workload.ParseCase(text); err == nil {
			t.Errorf("ParseCase(%q) = %v, want an error", text, got)
		}
	}
}
