package load

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
)

// The limits of [Config].
const (
	MaxWorkers  = 100_000
	MaxDuration = 24 * time.Hour
	MaxRate     = 1_000_000 // units per second
)

// DefaultPatience is the default of Config.Patience.
const DefaultPatience = 10 * time.Second

// Config describes the load. Mode, Workers and Duration must be set.
type Config struct {
	Mode    Mode
	Workers int
	// Duration is how long to measure, at most 24 h.
	Duration time.Duration
	// Warmup is how long the load runs before the measurement begins.
	Warmup time.Duration
	// Rate is the number of units that all workers together start per second. If it is 0, each worker
	// starts its next unit as soon as the previous one finishes.
	Rate float64
	// Prefix is the prefix of all lock names. Each run needs its own. If it is empty, [NewPrefix]
	// generates one.
	Prefix string
	// Patience is the time limit for each of three phases: setup, waiting for units that are still
	// running at the end, and cleanup. The default is 10 s.
	Patience time.Duration
	// Progress, if set, is called about once a second, by the goroutine that called Run.
	Progress func(Progress)
}

// Progress is the state of a run.
type Progress struct {
	Elapsed   time.Duration // since the load began
	Warmup    bool          // the measurement has not started yet
	Cycles    int64         // successful units, including the warm-up
	PerSecond float64       // rate of successful units since the last Progress
	Errors    int64         // failed units, including the warm-up
	Backlog   int64         // units that are due but have not started
}

// NewPrefix returns a unique random prefix.
func NewPrefix() string { return "bench/" + strings.ToLower(rand.Text()[:12]) }

// Validate returns all errors, joined. Each is a [sema.InvalidError].
func (c Config) Validate() error {
	var errs []error
	check := func(ok bool, field, value, limit string) {
		if !ok {
			errs = append(errs, &sema.InvalidError{Field: field, Value: value, Limit: limit})
		}
	}
	check(slices.Contains(Modes(), c.Mode), "mode", string(c.Mode), list(Modes()))
	check(c.Workers >= 1 && c.Workers <= MaxWorkers, "workers", strconv.Itoa(c.Workers), fmt.Sprintf("1 to %d", MaxWorkers))
	check(c.Duration > 0 && c.Duration <= MaxDuration, "duration", c.Duration.String(), fmt.Sprintf("more than 0, at most %v", MaxDuration))
	check(c.Warmup >= 0 && c.Warmup <= MaxDuration, "warmup", c.Warmup.String(), fmt.Sprintf("0 to %v", MaxDuration))
	check(!math.IsNaN(c.Rate) && c.Rate >= 0 && c.Rate <= MaxRate, "rate", strconv.FormatFloat(c.Rate, 'g', -1, 64),
		fmt.Sprintf("0 (unlimited) to %d units per second", MaxRate))
	check(c.Patience >= 0 && c.Patience <= MaxDuration, "patience", c.Patience.String(),
		fmt.Sprintf("0 (%v) to %v", DefaultPatience, MaxDuration))
	if c.Prefix != "" {
		check(sema.ValidateName(keptName(c.Prefix, MaxWorkers)) == nil, "prefix", c.Prefix,
			"a valid name prefix that leaves 16 bytes for a suffix")
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	if c.Prefix == "" {
		c.Prefix = NewPrefix()
	}
	c.Patience = cmp.Or(c.Patience, DefaultPatience)
	return c
}

func list(modes []Mode) string {
	words := make([]string, len(modes))
	for i, m := range modes {
		words[i] = string(m)
	}
	return strings.Join(words, " or ")
}

// Each worker has two lock names of its own, and all workers share a third.
func ownName(prefix string, worker int) string  { return fmt.Sprintf("%s/%d", prefix, worker) }
func keptName(prefix string, worker int) string { return ownName(prefix, worker) + "/kept" }
func sharedName(prefix string) string           { return prefix + "/shared" }
