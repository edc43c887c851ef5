package settings

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/lib/text/secret"
)

// All users of a machine can read command lines, and every client that may list locks sees their names.
// So no flag or argument may be a secret, such as an access token.

// rejectSecret returns an error if value looks like a secret. The error does not contain the value.
func rejectSecret(f *pflag.Flag, value string) error {
	what := secret.Find(value)
	if what == "" {
		return nil
	}
	want := "remove it"
	switch placeholder, _ := pflag.UnquoteUsage(f); {
	case f.Name == "token-file":
		want = "pass the name of a FILE that contains it, or set $" + AuthTokenEnv
	case placeholder == "FILE":
		want = "pass the name of a FILE that contains it"
	case placeholder == "DIR":
		want = "pass a DIR"
	}
	return fmt.Errorf("invalid %s %s: the value is %s: %s; replace the secret, because other users may have seen it",
		f.Name, secret.Hidden, what, want)
}

// rejectSecretArgs does the same for arguments, except those of the command that lock runs.
func rejectSecretArgs(cmd *cobra.Command, args []string) error {
	if cmd.Name() == "lock" {
		args = args[:min(len(args), 1)]
	}
	at := slices.IndexFunc(args, func(arg string) bool { return secret.Find(arg) != "" })
	if at < 0 {
		return nil
	}
	return exit.Usagef("invalid argument %s: the value is %s: authenticate with --token-file or $%s; replace the secret, "+
		"because other users may have seen it", secret.Hidden, secret.Find(args[at]), AuthTokenEnv)
}
