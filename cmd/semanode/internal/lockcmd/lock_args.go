package lockcmd

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// commandLine is the command line of lock: NAME [flags] [--] CMD ARGS. After the name, the first word
// that is not a flag starts the command, and the rest belongs to it: in "lock a df -h", the -h is for
// df.
type commandLine struct {
	name    string
	command []string
	// afterName is called between parsing the flags before the name and those after it.
	afterName func()
}

// install makes cmd parse its arguments into l, including the flags after the name.
func (l *commandLine) install(cmd *cobra.Command) {
	cmd.Flags().SetInterspersed(false)
	cmd.ValidArgsFunction = completeCommandLine
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case cmd.ArgsLenAtDash() == 0:
			return errors.New("missing lock name before --: want NAME -- CMD ARGS")
		case len(args) == 0:
			return errors.New("missing lock name and command: want NAME -- CMD ARGS")
		}
		l.name = args[0]
		l.afterName()
		if err := cmd.ParseFlags(args[1:]); err != nil {
			return err
		}
		if help, _ := cmd.Flags().GetBool("help"); help {
			return pflag.ErrHelp // makes cobra show the help
		}
		if l.command = cmd.Flags().Args(); len(l.command) == 0 {
			return errors.New("missing command after the lock name: want NAME -- CMD ARGS")
		}
		return nil
	}
}

// completeCommandLine completes flags after the name, and file names in the command.
func completeCommandLine(cmd *cobra.Command, args []string, word string) (flags []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	if err := cmd.ParseFlags(args[1:]); err != nil || cmd.Flags().NArg() > 0 || !strings.HasPrefix(word, "-") {
		return nil, cobra.ShellCompDirectiveDefault
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if flag := "--" + f.Name; strings.HasPrefix(flag, word) {
			_, usage := pflag.UnquoteUsage(f)
			flags = append(flags, flag+"\t"+usage)
		}
	})
	return flags, cobra.ShellCompDirectiveNoFileComp
}
