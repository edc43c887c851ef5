package settings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// envPrefix is the prefix of all environment variables of semanode.
const envPrefix = "SEMANODE_"

// authTokenEnv is the variable with the access token. There is no flag for it, as everybody on the machine can
// read command lines.
const AuthTokenEnv = "SEMANODE_AUTH_TOKEN"

// envName returns the variable of a flag, such as SEMANODE_DATA_DIR for data-dir.
func EnvName(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// flagsOnly are the flags without a variable, each with the reason. A variable stays set after the
// command that it was meant for, and applies to every later one. So flags that name a single thing,
// or that do something that cannot be undone, have to be given each time.
var flagsOnly = []struct{ command, flag, why string }{
	{"", "help", "shows the help instead of running the command"},
	{"", "no-descriptions", "belongs to shell completion"},
	{"", "force", "overrides a safety check, so it must be explicit"},
	{"", "keep", "is meant for commands that run repeatedly"},
	{"", "stale", "gives up a guarantee, so it must be explicit"},
	{"", "token", "identifies one grant; a leftover value would be wrong"},
	{"get", "holders-after", "belongs to one page"},
	{"release", "prefix", "selects the locks to release, so it must be explicit"},
	{"release", "yes", "confirms one operation"},
	{"release", "dry-run", "belongs to one call; left over from an earlier one, nothing would be released"},
	{"convert", "to", "belongs to one conversion"},
	{"convert", "data-dir", "names what one conversion rewrites"},
	{"save", "data-dir", "names what one backup is taken from; a value left over from serve would be wrong"},
	{"restore", "drop-holds", "discards locks, so it must be explicit"},
	{"restore", "drop-prefix", "discards locks, so it must be explicit"},
	{"restore", "generation", "belongs to one restore; a second time it would repeat tokens"},
	{"new", "out", "names one token's file; the next token would want the same"},
	{"status", "ready", "changes the purpose of one invocation"},
	{"watch", "until-free", "changes the purpose of one invocation"},
	{"ui", "port", "Kubernetes sets such a variable for a service of this name, to an address"},
	{"dev", "data-dir", "a real node's directory is not for trying things out"},
}

// flagOnly returns why the command's flag has no variable, "" if it has one.
func FlagOnly(cmd *cobra.Command, flag string) string {
	for _, only := range flagsOnly {
		if only.flag == flag && (only.command == "" || only.command == cmd.Name()) {
			return only.why
		}
	}
	return ""
}

// hasSecret reports whether the flag's value must not be shown. It goes by the flag's name, so that
// it also covers future flags. The name of a file with a secret may be shown.
func hasSecret(f *pflag.Flag) bool {
	placeholder, _ := pflag.UnquoteUsage(f)
	if f.Value.Type() != "string" || strings.Contains(placeholder, "FILE") || strings.Contains(placeholder, "DIR") {
		return false
	}
	for part := range strings.SplitSeq(f.Name, "-") {
		if slices.Contains([]string{"token", "tokens", "password", "passphrase", "secret", "key"}, part) {
			return true
		}
	}
	return false
}

// variables returns the names of all variables that any command uses, in order.
func Variables(root *cobra.Command) []string {
	var names []string
	for cmd := range Commands(root) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if FlagOnly(cmd, f.Name) == "" {
				names = append(names, EnvName(f.Name))
			}
		})
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// commands iterates over the commands that do something, in the order of the help.
func Commands(root *cobra.Command) func(yield func(*cobra.Command) bool) {
	return func(yield func(*cobra.Command) bool) { yieldCommands(root, yield) }
}

func yieldCommands(cmd *cobra.Command, yield func(*cobra.Command) bool) bool {
	if cmd.Runnable() && !yield(cmd) {
		return false
	}
	for _, sub := range cmd.Commands() {
		if !yieldCommands(sub, yield) {
			return false
		}
	}
	return true
}

// unknownVariables returns a warning for each variable that seems to be meant for semanode but is
// not used by any command. They are no errors, because such variables may have another origin, and
// would keep every node of a machine from starting: Kubernetes sets SEMANODE_PORT and others for a
// service with that name.
func UnknownVariables(root *cobra.Command, environ []string) (warnings []string) {
	known := append(Variables(root), AuthTokenEnv)
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		if value == "" || !strings.HasPrefix(name, envPrefix) || slices.Contains(known, name) {
			continue
		}
		warning := fmt.Sprintf("ignoring unknown variable $%s", output.Clip(name))
		if near := output.NearestName(name, known); near != "" {
			warning += fmt.Sprintf(": did you mean $%s?", near)
		}
		warnings = append(warnings, warning)
	}
	slices.Sort(warnings)
	return warnings
}
