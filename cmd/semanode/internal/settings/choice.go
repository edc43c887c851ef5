package settings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// A Choice is a flag value that accepts one of several words.
type Choice struct {
	Value string
	Words []string
}

func (c *Choice) String() string { return c.Value }

func (c *Choice) Type() string { return "string" }

// Set implements [pflag.Value]. It ignores case, because values such as LOG_LEVEL=INFO are common.
func (c *Choice) Set(value string) error {
	if i := slices.IndexFunc(c.Words, func(word string) bool { return strings.EqualFold(word, value) }); i >= 0 {
		c.Value = c.Words[i]
		return nil
	}
	return fmt.Errorf("want %s", strings.Join(c.Words, " or "))
}

// AddChoice adds a flag to cmd, and its words to the usage and to shell completion.
func AddChoice(cmd *cobra.Command, c *Choice, name, short, usage string) {
	cmd.Flags().VarP(c, name, short, usage+": "+strings.Join(c.Words, ", "))
	// This fails only if the flag does not exist.
	_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(c.Words, cobra.ShellCompDirectiveNoFileComp))
}

// AddOutput adds --output to cmd. Once the flags are parsed, the returned function returns a printer for that format.
func AddOutput(cmd *cobra.Command) func() output.Printer {
	format := Choice{Value: "text", Words: []string{"text", "json"}}
	AddChoice(cmd, &format, "output", "o", "output `FORMAT`")
	return func() output.Printer { return output.Printer{W: cmd.OutOrStdout(), JSON: format.Value == "json"} }
}
