package settings

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestLockNamesAndCommandsKeepTheirQuotes(t *testing.T) {
	for flag, text := range map[string]string{
		"prefix":        `tapes/7"`,
		"metrics-locks": `"eu"/leader=1`,
		"check":         `psql -c 'select verify()'`,
	} {
		var flags pflag.FlagSet
		flags.String(flag, "", "")
		got, err := new(Sources).normalize(flags.Lookup(flag), text)
		if err != nil || got != text {
			t.Errorf("--%s: got %q, %v, want %q", flag, got, err, text)
		}
	}
}
