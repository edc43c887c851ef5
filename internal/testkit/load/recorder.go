package load

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

const (
	// maxRecorders limits the memory for histograms to 15 MB. Additional workers share recorders, with
	// little contention.
	maxRecorders = 64
	// maxErrorTexts is how many different errors are reported.
	maxErrorTexts = 5
	// resolution and digits are those of the histogram.
	resolution = time.Microsecond
	digits     = 3
	// maxLatency is the largest value of the histogram. No unit of a run takes longer.
	maxLatency = 2*MaxDuration + time.Hour
)

// recorder counts the units of one or several workers.
type recorder struct {
	// These counters include the warm-up, and are used for progress reports.
	allFinished, allFailed atomic.Int64

	mu         sync.Mutex // seldom contended, see maxRecorders
	cycles     int64
	latencies  *hdrhistogram.Histogram
	max        time.Duration // exact, unlike the histogram's values
	errors     int64
	errorTexts []string
	unfinished int64
	oldest     time.Duration // how long the oldest unfinished unit had taken at the end
}

func newRecorder() *recorder {
	return &recorder{latencies: hdrhistogram.New(int64(resolution), int64(maxLatency), digits)}
}

// finished counts a unit that ended now. Its latency is the time from began to end.
func (r *recorder) finished(of *run, began, end, now time.Duration) {
	r.allFinished.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if now >= of.windowStart && now < of.windowEndsAt() {
		r.cycles++
	}
	if began < of.windowStart || began >= of.windowEndsAt() {
		return
	}
	took := max(0, end-began)
	r.max = max(r.max, took)
	_ = r.latencies.RecordValue(int64(min(took, maxLatency))) // fails only beyond maxLatency
}

// failed counts a unit that failed, unless that was during the warm-up.
func (r *recorder) failed(of *run, now time.Duration, err error) {
	r.allFailed.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if now >= of.windowStart {
		r.countError(err)
	}
}

// countError counts a failed unit. The caller holds mu.
func (r *recorder) countError(err error) {
	r.errors++
	r.addText(err.Error())
}

func (r *recorder) addText(text string) {
	if len(r.errorTexts) < maxErrorTexts && !slices.Contains(r.errorTexts, text) {
		r.errorTexts = append(r.errorTexts, text)
	}
}

// cutOff counts a unit that did not finish within Config.Patience. It counts as unfinished rather than
// failed if it was waiting in a queue or the run was interrupted.
func (r *recorder) cutOff(of *run, began, now time.Duration, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if of.cfg.Mode == Handoff || of.interrupted.Load() {
		r.unfinished++
		r.oldest = max(r.oldest, now-began)
		return
	}
	r.countError(fmt.Errorf("not finished within %v after the end of the run: %w", of.cfg.Patience, err))
}

// merge adds what another recorder counted. Neither may be in use.
func (r *recorder) merge(from *recorder) {
	r.cycles += from.cycles
	r.latencies.Merge(from.latencies) // drops nothing, because both have the same range
	r.max = max(r.max, from.max)
	r.errors += from.errors
	for _, text := range from.errorTexts {
		r.addText(text)
	}
	r.unfinished += from.unfinished
	r.oldest = max(r.oldest, from.oldest)
}

// quantile returns a quantile of the latencies. The histogram rounds up, so the result is capped at the
// exact maximum.
func (r *recorder) quantile(percent float64) time.Duration {
	return min(time.Duration(r.latencies.ValueAtQuantile(percent)), cmp.Or(r.max, maxLatency))
}
