package output

import "github.com/spf13/cobra"

// AddWide adds the flag --wide, and returns a function that reports whether to print all columns. In a pipe, a further
// column would break scripts that read the last field or the rest of the line.
func AddWide(cmd *cobra.Command) func() bool {
	wide := cmd.Flags().Bool("wide", false, "show all columns even if the output is not a terminal")
	return func() bool { return *wide || IsTerminal(cmd.OutOrStdout()) }
}
