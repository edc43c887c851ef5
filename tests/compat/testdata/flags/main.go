// Flags prints one line for each flag of each command, with its short form, type, default, environment variable and
// config key. The script check compiles it as a part of cmd/semanode.
package main

import (
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

func main() {
	for cmd := range settings.Commands(cli.NewRoot("semanode")) {
		fmt.Println(cmd.CommandPath())
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			line := cmd.CommandPath() + " --" + f.Name
			if f.Shorthand != "" {
				line += " -" + f.Shorthand
			}
			line += fmt.Sprintf(" %s=%q", f.Value.Type(), f.DefValue)
			if settings.FlagOnly(cmd, f.Name) == "" {
				line += " $" + settings.EnvName(f.Name)
			}
			if cmd.Name() == "serve" && slices.Contains(settings.FileKeys(cmd.Flags()), f.Name) {
				line += " " + f.Name + ":"
			}
			fmt.Println(line)
		})
	}
}
