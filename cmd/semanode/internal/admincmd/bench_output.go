package admincmd

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testkit/load"
)

// benchJSON is the JSON form of a result. Its first fields match those of the benchmarks of other lock
// services, so that scripts can compare them.
type benchJSON struct {
	load.Result
	Clients int  `json:"clients"`
	Permits int  `json:"permits,omitempty"` // omitted for exclusive locks
	Shared  bool `json:"shared,omitempty"`
}

func printBench(p output.Printer, r benchJSON) error {
	if p.JSON {
		return p.Encode(r)
	}
	t := p.Table()
	t.Row("mode:", string(r.Mode))
	t.Row("workers:", fmt.Sprintf("%d, sharing %s", r.Workers, output.Count(r.Clients, "client")))
	if terms := (sema.Terms{Permits: r.Permits, Shared: r.Shared}); !terms.Exclusive() {
		t.Row("each holds:", output.Terms(terms))
	}
	if r.Rate > 0 {
		t.Row("rate:", formatFloat(r.Rate)+" scheduled per second")
	}
	t.Row("cycles:", fmt.Sprintf("%d in %ss", r.Cycles, formatFloat(r.Seconds)))
	t.Row("cycles/s:", fmt.Sprintf("%.1f", r.CyclesPerSecond))
	if r.Samples > 0 {
		t.Row("p50:", formatFloat(r.P50Ms)+" ms")
		t.Row("p99:", formatFloat(r.P99Ms)+" ms")
		t.Row("max:", formatFloat(r.MaxMs)+" ms")
	}
	t.Row("errors:", strconv.FormatInt(r.Errors, 10))
	for _, text := range r.ErrorTexts {
		t.Row("  such as:", output.OneLine(errors.New(text)))
	}
	unfinished := strconv.FormatInt(r.Unfinished, 10)
	if r.Unfinished > 0 {
		unfinished += fmt.Sprintf(", the oldest overdue by %s ms; not included in the latency", formatFloat(r.UnfinishedOldestMs))
	}
	t.Row("unfinished:", unfinished)
	return t.Flush()
}

// formatFloat formats f with as many decimal places as it needs, and without an exponent.
func formatFloat(f float64) string { return strconv.FormatFloat(f, 'f', -1, 64) }

func (b *benchCmd) progressLine(p load.Progress) string {
	line := fmt.Sprintf("%5.1fs  %.0f cycles/s, %s", p.Elapsed.Seconds(), p.PerSecond, output.Count(int(p.Errors), "error"))
	if p.Backlog > int64(b.config.Workers) {
		line += fmt.Sprintf(", %d late", p.Backlog)
	}
	if p.Warmup {
		line += " (warm-up)"
	}
	return line
}
