package settings

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// TermsFlags holds the flags for [sema.Terms]: the mode of each name, and the minimum and maximum hold time.
//
// A mode flag (--permits, --weight or --shared) belongs to the name before it. Mode flags that precede all
// names, and their environment variables, belong to the first name.
type TermsFlags struct {
	AtLeast time.Duration
	atMost  time.Duration
	first   *mode
	also    []*mode
	flags   *pflag.FlagSet

	current    *mode // receives the next mode flag
	passedName bool  // parsing has passed the first name
}

// AddTerms adds --permits, --shared, --weight, --at-least, --at-most and --also to cmd.
func AddTerms(cmd *cobra.Command) *TermsFlags {
	t := AddPermits(cmd)
	t.addModeFlag("weight")
	t.flags.DurationVar(&t.AtLeast, "at-least", 0, "minimum hold time, even if the lock is released sooner")
	t.flags.DurationVar(&t.atMost, "at-most", 0, "maximum hold time, after which renewals are rejected (default no limit)")
	t.flags.Var(alsoValue{t}, "also", "also acquire `NAME`, all or nothing; repeatable; "+
		"--permits, --weight and --shared apply to the name before them")
	return t
}

// AddPermits adds only --permits and --shared.
func AddPermits(cmd *cobra.Command) *TermsFlags {
	t := &TermsFlags{first: newMode(""), flags: cmd.Flags()}
	t.current = t.first
	t.addModeFlag("permits")
	t.addModeFlag("shared")
	return t
}

func (t *TermsFlags) addModeFlag(name string) {
	f := *t.first.flags.Lookup(name)
	f.Value = modeValue{f.Value, t, name}
	t.flags.AddFlag(&f)
}

// PassName records that parsing has reached the first name, so that the following mode flags belong to it.
// Only a command that parses the flags before and after the name separately has to call it.
func (t *TermsFlags) PassName() {
	if !t.passedName {
		t.passedName = true
		t.current = t.first
	}
}

// noticeName calls PassName if the parser has collected an argument.
func (t *TermsFlags) noticeName() {
	if t.flags.NArg() > 0 {
		t.PassName()
	}
}

// Given reports whether any of the flags was set. The output then has the same fields regardless of
// their values.
func (t *TermsFlags) Given() bool {
	return slices.ContainsFunc([]string{"permits", "weight", "shared", "at-least", "at-most", "also"}, t.flags.Changed)
}

// Also returns the names given with --also, and their modes.
func (t *TermsFlags) Also() (parts []sema.Part) {
	for _, m := range t.also {
		parts = append(parts, m.part())
	}
	return parts
}

// Terms returns the values of the flags in canonical form.
func (t *TermsFlags) Terms() sema.Terms {
	terms := t.first.part().Terms()
	terms.AtLeast = t.AtLeast
	terms.AtMost = t.atMost
	terms.Also = sema.NewParts(t.Also()...)
	return terms
}

// Validate returns all errors, joined. name is the first name of the lock, or empty if there is none.
func (t *TermsFlags) Validate(name string) error {
	errs := []error{t.first.validate()}
	for _, m := range t.also {
		if err := m.validate(); err != nil {
			// The error is not wrapped, because Sources.Locate would attribute it to a variable of the first name.
			errs = append(errs, exit.Usagef("--also %q: %s", output.Clip(m.name), output.OneLine(err)))
		}
	}
	if t.AtLeast < 0 || t.AtLeast > sema.MaxTimeout {
		errs = append(errs, Invalid("at-least", t.AtLeast, "0s to 168h"))
	}
	if t.atMost < 0 || t.atMost > sema.MaxTimeout {
		errs = append(errs, Invalid("at-most", t.atMost, "0s (no limit) to 168h"))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return t.Terms().ValidateFor(name)
}

// A mode holds the mode flags of one name.
type mode struct {
	name            string // empty for the first name
	permits, weight int
	shared          bool
	flags           *pflag.FlagSet
}

func newMode(name string) *mode {
	m := &mode{name: name, flags: pflag.NewFlagSet(name, pflag.ContinueOnError)}
	m.flags.IntVar(&m.permits, "permits", 1, "allow up to `N` concurrent holders")
	m.flags.BoolVar(&m.shared, "shared", false, "acquire a shared (read) lock")
	m.flags.IntVar(&m.weight, "weight", 1, "acquire `N` of the permits")
	return m
}

func (m *mode) part() sema.Part {
	p := sema.Part{Name: m.name, Permits: m.permits, Weight: m.weight, Shared: m.shared}
	if m.shared {
		p.Permits = 0
	}
	return p
}

// validate rejects 0, although [sema.Terms] treats it as 1, because a script that computed 0 did not intend
// an exclusive lock.
func (m *mode) validate() error {
	var permits, weight error
	switch {
	case m.permits < 1 || m.permits > sema.MaxPermits:
		permits = Invalid("permits", m.permits, "1 to %d", sema.MaxPermits)
	case m.shared && m.flags.Changed("permits"):
		permits = Invalid("permits", m.permits, "no --permits with --shared, which allows any number of holders")
	}
	switch {
	case m.weight < 1 || m.weight > sema.MaxPermits:
		weight = Invalid("weight", m.weight, "1 to %d", sema.MaxPermits)
	case !m.shared && m.weight > m.permits && permits == nil:
		weight = Invalid("weight", m.weight, "at most --permits, which is %d", m.permits)
	}
	return errors.Join(permits, weight)
}

// modeValue is the value of a mode flag. It reads as the value for the first name, and sets that for the
// current name.
type modeValue struct {
	pflag.Value
	terms *TermsFlags
	flag  string
}

func (v modeValue) Set(text string) error {
	v.terms.noticeName()
	f := v.terms.current.flags.Lookup(v.flag)
	f.Changed = true
	return f.Value.Set(text)
}

// rewind makes f, the flag of v, stand for the first name only. [Load] calls it after the command line is parsed,
// so that a flag of a later name does not override the first name's variable.
func (v modeValue) rewind(f *pflag.Flag) {
	v.terms.current = v.terms.first
	f.Changed = v.terms.first.flags.Changed(v.flag)
}

// alsoValue is the value of --also.
type alsoValue struct{ terms *TermsFlags }

func (v alsoValue) Type() string { return "stringArray" }

func (v alsoValue) String() string {
	var names []string
	for _, m := range v.terms.also {
		names = append(names, m.name)
	}
	return strings.Join(names, " ")
}

func (v alsoValue) Set(name string) error {
	t := v.terms
	t.noticeName()
	t.current = newMode(name)
	t.also = append(t.also, t.current)
	return nil
}
