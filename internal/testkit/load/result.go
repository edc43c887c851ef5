package load

import (
	"math"
	"time"
)

// Result holds the measurements of a run. Its JSON fields are stable: new ones may be added, but none
// are renamed.
type Result struct {
	// CyclesPerSecond is Cycles divided by Seconds.
	CyclesPerSecond float64 `json:"cyclesPerSecond"`
	// P50Ms and P99Ms are quantiles of the latency, to three digits, and MaxMs is the maximum, all
	// in milliseconds. They are 0 if Samples is 0.
	P50Ms float64 `json:"p50Ms"`
	P99Ms float64 `json:"p99Ms"`
	MaxMs float64 `json:"maxMs"`
	// Errors is how many units failed. No other field counts them.
	Errors  int64 `json:"errors"`
	Workers int   `json:"workers"`
	Mode    Mode  `json:"mode"`
	// Rate is Config.Rate.
	Rate float64 `json:"rate"`
	// Seconds is the length of the measurement. It is shorter than Config.Duration if the run was
	// ended early.
	Seconds float64 `json:"seconds"`
	// Cycles is how many units finished during the measurement.
	Cycles int64 `json:"cycles"`
	// Samples is the number of measured latencies.
	Samples int64 `json:"samples"`
	// Unfinished is the number of units that were due or queued but had not finished when the run
	// ended. UnfinishedOldestMs is the age of the oldest. These units are excluded from the latency. A
	// high number means that the load exceeded the service's capacity.
	Unfinished         int64   `json:"unfinished"`
	UnfinishedOldestMs float64 `json:"unfinishedOldestMs"`
	// ErrorTexts holds the first five distinct error messages.
	ErrorTexts []string `json:"errorTexts"`
}

func (r *run) result() Result {
	all := newRecorder()
	for _, rec := range r.recorders {
		all.merge(rec)
	}
	if r.pacer != nil {
		all.unfinished += r.pacer.backlog
		all.oldest = max(all.oldest, r.pacer.oldest)
	}
	window := max(0, r.windowEndsAt()-r.windowStart)
	out := Result{
		P50Ms: ms(all.quantile(50)), P99Ms: ms(all.quantile(99)), MaxMs: ms(all.max),
		Errors: all.errors, Workers: r.cfg.Workers, Mode: r.cfg.Mode, Rate: r.cfg.Rate,
		Seconds: round(window.Seconds()), Cycles: all.cycles, Samples: all.latencies.TotalCount(),
		Unfinished: all.unfinished, UnfinishedOldestMs: ms(all.oldest),
		ErrorTexts: append([]string{}, all.errorTexts...), // so that it is [] as JSON, not null
	}
	if window > 0 {
		out.CyclesPerSecond = round(float64(all.cycles) / window.Seconds())
	}
	return out
}

func ms(d time.Duration) float64 { return round(d.Seconds() * 1000) }

// round rounds to three decimal places.
func round(f float64) float64 { return math.Round(f*1000) / 1000 }
