package settings

import (
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema"
)

// TermsFlags holds the flags for [sema.Terms]: concurrent holders and the minimum hold time.
type TermsFlags struct {
	permits, weight int
	shared          bool
	AtLeast         time.Duration
	flags           *pflag.FlagSet
}

// AddTerms adds --permits, --shared, --weight and --at-least to cmd.
func AddTerms(cmd *cobra.Command) *TermsFlags {
	t := AddPermits(cmd)
	t.flags.IntVar(&t.weight, "weight", 1, "acquire `N` of the permits")
	t.flags.DurationVar(&t.AtLeast, "at-least", 0, "minimum hold time, even if the lock is released sooner")
	return t
}

// AddPermits adds only --permits and --shared.
func AddPermits(cmd *cobra.Command) *TermsFlags {
	t := &TermsFlags{weight: 1, flags: cmd.Flags()}
	t.flags.IntVar(&t.permits, "permits", 1, "allow up to `N` concurrent holders")
	t.flags.BoolVar(&t.shared, "shared", false, "acquire a shared (read) lock")
	return t
}

// Given reports whether any of the flags was set. The output then has the same fields regardless of
// their values.
func (t *TermsFlags) Given() bool {
	return slices.ContainsFunc([]string{"permits", "weight", "shared", "at-least"}, t.flags.Changed)
}

// Terms returns the values of the flags in canonical form.
func (t *TermsFlags) Terms() sema.Terms {
	terms := sema.Terms{Permits: t.permits, Weight: t.weight, Shared: t.shared, AtLeast: t.AtLeast}
	if t.shared {
		terms.Permits = 0
	}
	return terms.Canonical()
}

// Validate returns all errors, joined. It rejects 0, although [sema.Terms] treats it as 1, because a
// script that computed 0 did not intend an exclusive lock.
func (t *TermsFlags) Validate() error {
	var permits, weight, atLeast error
	switch {
	case t.permits < 1 || t.permits > sema.MaxPermits:
		permits = Invalid("permits", t.permits, "1 to %d", sema.MaxPermits)
	case t.shared && t.flags.Changed("permits"):
		permits = Invalid("permits", t.permits, "no --permits with --shared, which allows any number of holders")
	}
	switch {
	case t.weight < 1 || t.weight > sema.MaxPermits:
		weight = Invalid("weight", t.weight, "1 to %d", sema.MaxPermits)
	case !t.shared && t.weight > t.permits && permits == nil:
		weight = Invalid("weight", t.weight, "at most --permits, which is %d", t.permits)
	}
	if t.AtLeast < 0 || t.AtLeast > sema.MaxTimeout {
		atLeast = Invalid("at-least", t.AtLeast, "0s to 168h")
	}
	return errors.Join(permits, weight, atLeast)
}
