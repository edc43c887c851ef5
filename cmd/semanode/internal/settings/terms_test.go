package settings

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
)

// parseTerms parses a command line whose only argument is the first name, with variables such as "PERMITS=4".
func parseTerms(t *testing.T, line, variable string) (sema.Terms, error) {
	cmd := &cobra.Command{Use: "acquire"}
	cmd.SetContext(t.Context())
	terms := AddTerms(cmd)
	if err := cmd.ParseFlags(strings.Fields(line)); err != nil {
		t.Fatal(err)
	}
	key, value, _ := strings.Cut(envPrefix+variable, "=")
	err := Load(cmd, func(name string) string { return map[string]string{key: value}[name] })
	return terms.Terms(), Of(cmd).Locate(errors.Join(err, terms.Validate(cmd.Flags().Arg(0))))
}

func TestModeFlagsBelongToPrecedingName(t *testing.T) {
	t.Parallel()
	b := sema.NewParts(sema.Part{Name: "b"})
	b8 := sema.NewParts(sema.Part{Name: "b", Permits: 8})
	for _, tc := range []struct {
		line, variable string
		want           sema.Terms
	}{
		{"a", "", sema.Terms{}},
		{"--permits 4 a --weight 2", "", sema.Terms{Permits: 4, Weight: 2}},
		{"a --permits 4 --permits 5", "PERMITS=3", sema.Terms{Permits: 5}},
		{"a --also b --permits 8", "", sema.Terms{Also: b8}},
		{"--permits 4 a --also b", "", sema.Terms{Permits: 4, Also: b}},
		{"a --shared --also b --permits 8", "", sema.Terms{Shared: true, Also: b8}},
		{"--also b --permits 8 a --permits 4", "", sema.Terms{Permits: 4, Also: b8}},
		{"a --also b", "PERMITS=4", sema.Terms{Permits: 4, Also: b}},
		{"a --also b --permits 8", "PERMITS=4", sema.Terms{Permits: 4, Also: b8}},
		{"a --permits 2 --also b --permits 8", "PERMITS=4", sema.Terms{Permits: 2, Also: b8}},
		{"a --also b --permits 8", "SHARED=true", sema.Terms{Shared: true, Also: b8}},
		{"a", "ALSO=b", sema.Terms{}},
		{"a --also b --at-least 1m", "AT_MOST=1h", sema.Terms{AtLeast: time.Minute, AtMost: time.Hour, Also: b}},
		{"a --also b,c --shared --weight 2 --also d", "",
			sema.Terms{Also: sema.NewParts(sema.Part{Name: "b,c", Shared: true, Weight: 2}, sema.Part{Name: "d"})}},
	} {
		if got, err := parseTerms(t, tc.line, tc.variable); got != tc.want || err != nil {
			t.Errorf("%s %s: got %+v, %v; want %+v", tc.variable, tc.line, got, err, tc.want)
		}
	}
}

func TestInvalidTermsAreUsageErrors(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"a --also a":                          "only once",
		"a --also b --also b":                 "only once",
		"a" + strings.Repeat(" --also b", 32): "at most 32 names",
		"a --also=":                           "invalid also",
		"a --also b --permits 0":              `--also "b": invalid permits`,
		"a --also b --weight 2":               `--also "b": invalid weight`,
		"a --also b --shared --permits 2":     "no --permits with --shared",
		"a --at-most -1s":                     "invalid at-most",
		"a --at-most 169h":                    "invalid at-most",
	} {
		_, err := parseTerms(t, line, "PERMITS=4")
		if exit.Code(err) != exit.Usage || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), envPrefix) {
			t.Errorf("%s: got %v, want a usage error with %q that blames no variable", line, err, want)
		}
	}
}
