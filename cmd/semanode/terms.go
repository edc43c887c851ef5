package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/text/escape"
)

// termsFlags are the flags of locks that others may hold beside this one, or that outlive their work.
type termsFlags struct {
	permits, weight int
	shared          bool
	atLeast         time.Duration
	flags           *pflag.FlagSet
}

// addTerms adds all of them to a command.
func addTerms(cmd *cobra.Command) *termsFlags {
	t := addPermits(cmd)
	t.flags.IntVar(&t.weight, "weight", 1, "acquire `N` of the permits")
	t.flags.DurationVar(&t.atLeast, "at-least", 0, "minimum hold time, even if the lock is released sooner")
	return t
}

// addPermits adds those that say how many may hold at once.
func addPermits(cmd *cobra.Command) *termsFlags {
	t := &termsFlags{weight: 1, flags: cmd.Flags()}
	t.flags.IntVar(&t.permits, "permits", 1, "allow up to `N` concurrent holders")
	t.flags.BoolVar(&t.shared, "shared", false, "acquire a shared (read) lock")
	return t
}

// given reports whether any of the flags has a value of its own. Answers then have the same fields for any value.
func (t *termsFlags) given() bool {
	return slices.ContainsFunc([]string{"permits", "weight", "shared", "at-least"}, t.flags.Changed)
}

func (t *termsFlags) terms() sema.Terms {
	terms := sema.Terms{Permits: t.permits, Weight: t.weight, Shared: t.shared, AtLeast: t.atLeast}
	if t.shared {
		terms.Permits = 0
	}
	return terms.Canonical()
}

// validate reports every fault, joined. It refuses a 0, which in [sema.Terms] means 1: a script that has counted to
// zero does not mean an exclusive lock.
func (t *termsFlags) validate() error {
	var permits, weight, atLeast error
	switch {
	case t.permits < 1 || t.permits > sema.MaxPermits:
		permits = invalid("permits", t.permits, "1 to %d", sema.MaxPermits)
	case t.shared && t.flags.Changed("permits"):
		permits = invalid("permits", t.permits, "no --permits with --shared, which allows any number of holders")
	}
	switch {
	case t.weight < 1 || t.weight > sema.MaxPermits:
		weight = invalid("weight", t.weight, "1 to %d", sema.MaxPermits)
	case !t.shared && t.weight > t.permits && permits == nil:
		weight = invalid("weight", t.weight, "at most --permits, which is %d", t.permits)
	}
	if t.atLeast < 0 || t.atLeast > sema.MaxTimeout {
		atLeast = invalid("at-least", t.atLeast, "0s to 168h")
	}
	return errors.Join(permits, weight, atLeast)
}

// describeTerms says what a hold takes and tolerates: "exclusive", "3 of 8 permits" or "shared".
func describeTerms(t sema.Terms) string {
	switch {
	case t.Shared && t.Weight > 1:
		return fmt.Sprintf("shared, weighs %d", t.Weight)
	case t.Shared:
		return "shared"
	case t.Exclusive():
		return "exclusive"
	}
	return fmt.Sprintf("%d of %d permits", max(1, t.Weight), t.Permits)
}

// slotsText returns the numbers of a hold, such as "0,3", or "" if it has none.
func slotsText(info sema.Info) string {
	slots := info.Slots()
	texts := make([]string, len(slots))
	for i, slot := range slots {
		texts[i] = fmt.Sprint(slot)
	}
	return strings.Join(texts, ",")
}

// until says when a hold ends, unless it is touched.
func until(info sema.Info) string {
	if info.Sharing().Finished {
		return "finished, kept until " + stamp(info.ExpiresAt)
	}
	return stamp(info.ExpiresAt)
}

// heldBy says who holds, and how many others.
func heldBy(info sema.Info) string {
	s := info.Sharing()
	switch {
	case s.Finished:
		return fmt.Sprintf("%q was released by %s, but its minimum hold time lasts until %s", info.Name, escape.Field(info.Owner), stamp(info.ExpiresAt))
	case s.Holders > 1:
		return fmt.Sprintf("%q is held by %s since %s, and by %d more", info.Name, escape.Field(info.Owner), stamp(info.CreatedAt), s.Holders-1)
	}
	return fmt.Sprintf("%q is held by %s since %s", info.Name, escape.Field(info.Owner), stamp(info.CreatedAt))
}
