package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

func suggestion(cmd *cobra.Command, err error) string {
	if flag, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return flagSuggestion(cmd, flag)
	}
	for _, arg := range cmd.Flags().Args() {
		if long := output.DashHint(arg); long != "" {
			return "; " + long
		}
	}
	if strings.HasPrefix(err.Error(), "accepts ") { // cobra's error for a wrong number of arguments
		return "; usage: " + cmd.UseLine()
	}
	var word string
	if _, scanned := fmt.Sscanf(err.Error(), "unknown command %q", &word); scanned != nil {
		return ""
	}
	if !cmd.HasSubCommands() {
		return fmt.Sprintf("; %s takes no arguments", cmd.CommandPath())
	}
	if found := similarCommands(cmd, word); len(found) > 0 {
		return "\nDid you mean this?\n" + strings.Join(found, "\n")
	}
	return ""
}

// similarCommands returns the commands below cmd that word may have meant. It tries prefixes and SuggestFor, then the
// same one level deeper ("backup" finds "snapshot save"), and last the closest spelling.
func similarCommands(cmd *cobra.Command, word string) (found []string) {
	if similar := cmd.SuggestionsFor(word); len(similar) > 0 {
		return similar
	}
	var names []string
	for _, sub := range cmd.Commands() {
		if sub.Hidden {
			continue
		}
		names = append(names, sub.Name())
		for _, name := range sub.SuggestionsFor(word) {
			found = append(found, sub.Name()+" "+name)
		}
	}
	if near := output.NearestName(word, names); found == nil && len(word) > 2 && near != "" {
		found = []string{near}
	}
	return found
}

// flagSuggestion is [suggestion] for an unknown flag. pflag reports a long flag with a single dash, as
// Go's tools accept it, as a group of short flags.
func flagSuggestion(cmd *cobra.Command, unknown *pflag.NotExistError) string {
	word := unknown.GetSpecifiedName()
	if group := unknown.GetSpecifiedShortnames(); group != "" {
		word, _, _ = strings.Cut(group, "=")
	}
	if slices.Contains([]string{"version", "V", "v"}, word) && cmd.Flags().Lookup("log-level") == nil {
		return fmt.Sprintf("; did you mean %s version?", cmd.Root().Name())
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if slices.Contains(names, word) {
		return fmt.Sprintf("; did you mean --%s?", word)
	}
	if len(word) <= 2 {
		return ""
	}
	for _, name := range names { // other programs accept a prefix of a flag
		if strings.HasPrefix(name, word) {
			return fmt.Sprintf("; did you mean --%s?", name)
		}
	}
	if near := output.NearestName(word, names); near != "" {
		return fmt.Sprintf("; did you mean --%s?", near)
	}
	return ""
}
