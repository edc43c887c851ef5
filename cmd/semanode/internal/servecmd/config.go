package servecmd

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

func NewConfig() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "config",
		Short:      "Check a node's settings, or print an example config file",
		SuggestFor: strings.Fields("settings"),
		Args:       cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return exit.Usagef("config requires a subcommand: check or example")
		},
	}
	cmd.AddCommand(newConfigCheckCmd(), newConfigExampleCmd())
	return cmd
}

func newConfigCheckCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "check [FILE]",
		Short:      "Validate the settings that serve would use",
		SuggestFor: strings.Fields("validate verify test lint show view print"),
		Long: `Check reads settings from the config file, the environment and flags exactly as
serve does. It opens no ports and does not read the data directory.

If the settings are valid, check prints each value with its source, and then
"ok". Otherwise it prints every error and exits with 2. It also warns about
ports that allow broad access, with a fix for each, and about unknown SEMANODE_
variables.` + output.DocsLink + "docs/reference/reference.md",
		Example: `  semanode config check /etc/semanode/semanode.yaml
  semanode config check -o json | jq -r '.settings[] | select(.source != "default").key'`,
	}
	printer := settings.AddOutput(cmd)
	s := addServeFlags(cmd)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := cobra.MaximumNArgs(1)(cmd, args); err != nil || len(args) == 0 {
			return err
		}
		if cmd.Flags().Changed(settings.ConfigFlag) {
			return fmt.Errorf("pass the config file either as an argument or with --%s, not both", settings.ConfigFlag)
		}
		return cmd.Flags().Set(settings.ConfigFlag, args[0])
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		defer s.tls.close()
		if err := s.configure(cmd, true); err != nil {
			return err
		}
		for _, warning := range append(settings.Of(cmd).Warnings, settings.UnknownVariables(cmd.Root(), os.Environ())...) {
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+warning)
		}
		var insecure []string
		for _, o := range s.cfg.Openings() {
			insecure = append(insecure, o.String())
		}
		return settings.Print(printer(), cmd.Flags(), settings.Of(cmd), insecure)
	}
	return cmd
}

func newConfigExampleCmd() *cobra.Command {
	return &cobra.Command{
		Use:        "example",
		Short:      "Print an example config file",
		SuggestFor: strings.Fields("init new sample template default generate"),
		Long: `Example prints a config file for serve that lists every setting with its
description and default. All lines are commented out; uncomment the settings
that you want to change.`,
		Example: `  semanode config example > semanode.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			flags := NewServe().Flags()
			flags.SortFlags = false
			return settings.WriteExample(cmd.OutOrStdout(), flags)
		},
	}
}
