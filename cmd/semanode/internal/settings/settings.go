// Package settings fills in the flags of a command from environment variables and the config file, normalizes their
// values, and records the source of each for error messages. It also defines flags that several commands share.
//
// Every flag gets a variable unless it is listed in flagsOnly. The placeholder in a flag's usage (`FILE`, `DIR`,
// `HOST:PORT`) selects how its value is normalized.
package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/lib/text/textfile"
)

// Sources of a setting, besides variables and files.
const (
	FromFlag    = "flag"
	FromDefault = "default"
)

// Sources records where the value of each flag of a command came from. In order of precedence, that is
// the command line, an environment variable, the config file if the command has one, or the default.
type Sources struct {
	byFlag      map[string]string // by flag, such as "$SEMANODE_ID" or "semanode.yaml:3"; absent for defaults
	addressErrs map[string]error  // by flag: why its address is invalid
	tlsAddr     string            // the first address whose scheme implies TLS, but does not enable it
	Warnings    []string          // for nodes to log, and for config check to print
	env         func(string) string
	base        string // directory of the config file, while its paths are read
}

// Warn adds a warning, unless it is empty.
func (s *Sources) Warn(text string) {
	if text != "" {
		s.Warnings = append(s.Warnings, text)
	}
}

type settingsKey struct{}

// Of returns the sources of the flags of cmd. They are empty before [Load].
func Of(cmd *cobra.Command) *Sources {
	if s, ok := cmd.Context().Value(settingsKey{}).(*Sources); ok {
		return s
	}
	return &Sources{}
}

// Load sets each flag that is not on the command line from its variable, or else from the config file.
// The flag then counts as Changed. An empty variable counts as unset, so that an inherited one can be
// overridden. Load returns all errors, joined, as a usage error.
func Load(cmd *cobra.Command, env func(string) string) error {
	s := &Sources{byFlag: map[string]string{}, addressErrs: map[string]error{}, env: env}
	cmd.SetContext(context.WithValue(cmd.Context(), settingsKey{}, s))
	flags := cmd.Flags()
	var errs []error
	hasTTL := flags.Changed(ttlFlag) || flags.Changed(timeoutFlag)
	flags.VisitAll(func(f *pflag.Flag) {
		if mode, ok := f.Value.(modeValue); ok {
			mode.rewind(f)
		}
		if f.Changed {
			errs = append(errs, s.normalizeFlag(f))
		} else if hasTTL && (f.Name == ttlFlag || f.Name == timeoutFlag) {
			return // the other name is on the command line, which overrides this one's variable too
		} else if name := EnvName(f.Name); FlagOnly(cmd, f.Name) == "" && env(name) != "" {
			errs = append(errs, s.set(flags, f, env(name), "$"+name))
		}
	})
	if config := flags.Lookup(ConfigFlag); config != nil && config.Value.String() != "" {
		errs = append(errs, s.loadFile(cmd, config.Value.String()))
	}
	errs = append(errs, s.checkTLSScheme(flags), mergeTTL(flags))
	return exit.AsUsage(errors.Join(errs...))
}

// loadFile sets the flags that have no value yet from a node's config file. Its keys are the flags of serve, and
// those that cmd does not have are skipped.
func (s *Sources) loadFile(cmd *cobra.Command, path string) error {
	serve, _, err := cmd.Root().Find([]string{"serve"})
	if err != nil {
		return err
	}
	data, err := textfile.ReadFile(path)
	if err != nil {
		return fmt.Errorf("cannot read the config file: %w", err)
	}
	entries, err := parseConfig(path, data, serve.Flags())
	errs := []error{err}
	s.base = filepath.Dir(path)
	defer func() { s.base = "" }()
	for _, e := range entries {
		if f := cmd.Flags().Lookup(e.key); f != nil && s.byFlag[e.key] == "" {
			errs = append(errs, s.set(cmd.Flags(), f, e.value, fmt.Sprintf("%s:%d", path, e.line)))
		}
	}
	return errors.Join(errs...)
}

// normalizeFlag normalizes a value that was given on the command line.
func (s *Sources) normalizeFlag(f *pflag.Flag) error {
	s.byFlag[f.Name] = FromFlag
	if _, names := f.Value.(alsoValue); names {
		return rejectSecret(f, f.Value.String())
	}
	if f.Value.Type() != "string" {
		return nil
	}
	value, err := s.normalize(f, f.Value.String())
	if value == f.Value.String() {
		return err
	}
	return errors.Join(err, f.Value.Set(value)) // after an error the value is empty, so that no unintended file is read
}

// set normalizes text, sets the flag to it, and records its source.
func (s *Sources) set(flags *pflag.FlagSet, f *pflag.Flag, text, source string) error {
	value, err := s.normalize(f, text)
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", source, err)
	case value == "" && text != "": // the text was only a pair of quotes
		return nil
	}
	s.byFlag[f.Name] = source
	if err = flags.Set(f.Name, value); err == nil {
		return nil
	}
	if hasSecret(f) { // the error contains the value
		return fmt.Errorf("%s: invalid %s (value hidden)", source, f.Name)
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		err = invalid.Unwrap()
	}
	return fmt.Errorf("%s: invalid %s %q: %w", source, f.Name, secret.Suspect(output.Clip(value)), secret.SuspectError(err))
}

// Source returns where the value of a flag came from.
func (s *Sources) Source(flag string) string {
	return cmp.Or(s.byFlag[flag], FromDefault)
}

// InFile reports whether the value of a flag came from the config file.
func (s *Sources) InFile(flag string) bool {
	return !slices.Contains([]string{FromFlag, FromDefault, "$" + EnvName(flag)}, s.Source(flag))
}

// maxErrors limits the errors that are reported at once, in case a file belongs to another program.
const maxErrors = 50

// firstErrors replaces the errors after the first [maxErrors] with a note.
func firstErrors(errs []error) []error {
	if len(errs) <= maxErrors {
		return errs
	}
	return append(slices.Clone(errs[:maxErrors]), fmt.Errorf("too many errors: only the first %d are shown", maxErrors))
}

// Locate prefixes each validation error in err with the source of the value, if that is a variable or a
// file.
func (s *Sources) Locate(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		parts := joined.Unwrap()
		if again := errors.Join(parts...); again == nil || again.Error() != err.Error() {
			return err // not a plain errors.Join, so splitting it would lose text
		}
		parts = firstErrors(parts)
		located := make([]error, len(parts))
		for i, part := range parts {
			located[i] = s.Locate(part)
		}
		return errors.Join(located...)
	}
	invalid, ok := errors.AsType[*sema.InvalidError](err)
	if !ok {
		return err
	}
	if invalid.Field == timeoutFlag && s.byFlag[ttlFlag] != "" {
		invalid.Field = ttlFlag // report the name that the user wrote
	}
	field, _, _ := strings.Cut(strings.ToLower(invalid.Field), "[") // Endpoints[0] in the client's configuration comes from --endpoints
	if why := s.addressErrs[field]; why != nil {
		err = fmt.Errorf("%w (%w)", err, why)
	}
	if source := s.Source(field); source != FromFlag && source != FromDefault {
		return fmt.Errorf("%s: %w", source, err)
	}
	return err
}
