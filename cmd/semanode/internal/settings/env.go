package settings

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// envPrefix is the prefix of all environment variables of semanode.
const envPrefix = "SEMANODE_"

// AuthTokenEnv is the variable for the access token. There is no flag for it, because all users of a
// machine can read command lines.
const AuthTokenEnv = "SEMANODE_AUTH_TOKEN"

// EnvName returns the variable for a flag, such as SEMANODE_DATA_DIR for data-dir.
func EnvName(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// flagsOnly lists the flags that have no variable, with the reason. A variable stays set and applies to
// every later command, so flags that identify one object or do something irreversible must be given
// each time. An empty command matches all commands.
var flagsOnly = []struct{ command, flag, why string }{
	{"", "help", "shows the help instead of running the command"},
	{"", "no-descriptions", "belongs to shell completion"},
	{"", "force", "overrides a safety check, so it must be explicit"},
	{"", "keep", "is meant for commands that run repeatedly"},
	{"", "stale", "gives up a guarantee, so it must be explicit"},
	{"", "token", "identifies one grant; a leftover value would be wrong"},
	{"", "resume", "identifies one grant; a leftover value would be wrong"},
	{"", "also", "names the locks of one request; a nested command would request them again"},
	{"", "one-of", "names the locks of one request; a nested command would request them again"},
	{"", "conflict-exit-code", "a nested command would report success without having the lock"},
	{"chaos", "check", "runs a command, so it must be explicit"},
	{"chaos", "seed", "belongs to one run"},
	{"chaos", "ignore", "a leftover value would weaken the test"},
	{"get", "holders-after", "belongs to one page"},
	{"helm-check", "selector", "belongs to one upgrade"},
	{"helm-check", "replicas", "belongs to one upgrade"},
	{"helm-check", "template-hash", "belongs to one upgrade"},
	{"helm-check", "initial-members", "belongs to one upgrade"},
	{"helm-check", "override", "overrides a safety check, so it must be explicit"},
	{"history", "at", "belongs to one query"},
	{"history", "since", "belongs to one query"},
	{"history", "until", "belongs to one query"},
	{"history", "exact", "belongs to one query"},
	{"history", "limit", "belongs to one query"},
	{"history", "top", "belongs to one query"},
	{"history", "by", "belongs to one query"},
	{"history", "owner", "belongs to one query; the variable labels the locks that you acquire"},
	{"limit", "clear", "removes a limit, so it must be explicit"},
	{"limit", "list", "changes the purpose of one invocation"},
	{"release", "prefix", "selects the locks to release, so it must be explicit"},
	{"release", "yes", "confirms one operation"},
	{"release", "dry-run", "belongs to one call; left over from an earlier one, nothing would be released"},
	{"convert", "to", "belongs to one conversion"},
	{"convert", "data-dir", "names what one conversion rewrites"},
	{"save", "data-dir", "names what one backup is taken from; a value left over from serve would be wrong"},
	{"save", "rotate", "deletes old backups, so it must be explicit"},
	{"restore", ConfigFlag, "a value left over from serve could describe the old cluster"},
	{"restore", "drop-holds", "discards locks, so it must be explicit"},
	{"restore", "drop-prefix", "discards locks, so it must be explicit"},
	{"restore", "generation", "belongs to one restore; a second time it would repeat tokens"},
	{"new", "out", "names one token's file; the next token would want the same"},
	{"status", "ready", "changes the purpose of one invocation"},
	{"status", "fault-tolerant", "changes the purpose of one invocation"},
	{"watch", "until-free", "changes the purpose of one invocation"},
	{"ui", "port", "Kubernetes sets such a variable for a service of this name, to an address"},
	{"dev", "port", "Kubernetes sets such a variable for a service of this name, to an address"},
	{"dev", "data-dir", "a real node's directory is not for trying things out"},
}

// FlagOnly returns the reason why a flag of cmd has no variable, or "" if it has one.
func FlagOnly(cmd *cobra.Command, flag string) string {
	for _, only := range flagsOnly {
		if only.flag == flag && (only.command == "" || only.command == cmd.Name()) {
			return only.why
		}
	}
	return ""
}

// hasSecret reports whether the flag's value must be hidden. It uses the flag's name, so that it also
// covers future flags. The path of a file that contains a secret may be shown.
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

// Variables returns the sorted names of the variables of all commands.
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

// Commands iterates over the runnable commands, in the order of the help.
func Commands(root *cobra.Command) iter.Seq[*cobra.Command] {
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

// UnknownVariables returns a warning for each SEMANODE_ variable that no command uses. They are not
// errors, because they may have another origin and would prevent every node from starting: Kubernetes
// sets SEMANODE_PORT and others for a service with that name.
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
