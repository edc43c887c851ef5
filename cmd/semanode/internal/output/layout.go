package output

import "github.com/spf13/cobra"

// A Layout selects the columns of a command's table.
type Layout int

const (
	// Piped is the default without a terminal. It never changes, because a further column would break scripts that
	// read the last field or the rest of the line.
	Piped Layout = iota
	// Brief is the default on a terminal: the main columns, fitted to its width.
	Brief
	// Wide has all columns in full.
	Wide
)

// AddWide adds the flag --wide, and returns a function that returns the layout for the command's output.
func AddWide(cmd *cobra.Command) func() Layout {
	wide := cmd.Flags().Bool("wide", false, "show all columns in full")
	return func() Layout {
		switch {
		case *wide:
			return Wide
		case IsTerminal(cmd.OutOrStdout()):
			return Brief
		}
		return Piped
	}
}
