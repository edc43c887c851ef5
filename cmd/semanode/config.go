package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema/internal/text/secret"
)

func newConfigCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "config",
		Short:      "Check a node's settings, or print an example config file",
		SuggestFor: strings.Fields("settings"),
		Args:       cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return usagef("config requires a subcommand: check or example")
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
variables.` + docsLink + "docs/reference.md",
		Example: `  semanode config check /etc/semanode/semanode.yaml
  semanode config check -o json | jq -r '.settings[] | select(.source != "default").key'`,
		Args: cobra.MaximumNArgs(1),
	}
	printer := addOutput(cmd)
	s := addServeFlags(cmd)
	refuse := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := refuse(cmd, args); err != nil || len(args) == 0 {
			return err
		}
		if cmd.Flags().Changed(configFlag) {
			return fmt.Errorf("pass the config file either as an argument or with --%s, not both", configFlag)
		}
		return cmd.Flags().Set(configFlag, args[0])
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		defer s.secure.close()
		if err := s.settle(cmd, true); err != nil {
			return err
		}
		for _, warning := range append(settingsOf(cmd).notes, unknownVariables(cmd.Root(), os.Environ())...) {
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+warning)
		}
		var insecure []string
		for _, o := range s.cfg.Openings() {
			insecure = append(insecure, o.String())
		}
		return printer().settings(cmd.Flags(), settingsOf(cmd), insecure)
	}
	return cmd
}

// settingJSON is a setting as JSON.
type settingJSON struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Source string `json:"source"` // "flag", "$VARIABLE", "FILE:LINE" or "default"
}

// settings prints the settings with which serve would run.
func (p printer) settings(flags *pflag.FlagSet, s *settings, warnings []string) error {
	var all []settingJSON
	for _, key := range fileKeys(flags) {
		all = append(all, settingJSON{key, shown(flags.Lookup(key)), s.place(key)})
	}
	if p.json {
		return p.encode(struct {
			OK       bool          `json:"ok"`
			Settings []settingJSON `json:"settings"`
			Warnings []string      `json:"warnings,omitempty"` // about insecure settings
		}{true, all, warnings})
	}
	t := p.table()
	t.row("KEY", "VALUE", "SOURCE")
	for _, setting := range all {
		t.row(setting.Key, setting.Value, setting.Source)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, warning := range warnings {
		if err := p.printf("warning: %s\n", warning); err != nil {
			return err
		}
	}
	_, err := fmt.Fprintln(p.w, "ok") // the last line, which scripts read
	return err
}

// shown returns a flag's value for display.
func shown(f *pflag.Flag) string {
	value := f.Value.String()
	switch placeholder, _ := pflag.UnquoteUsage(f); {
	case value != "" && hasSecret(f):
		return "(secret)"
	case placeholder == "FILE" || placeholder == "DIR":
		return secret.Hide(value)
	}
	return secret.Suspect(value)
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
			flags := newServeCmd().Flags()
			flags.SortFlags = false
			return writeExample(cmd.OutOrStdout(), flags)
		},
	}
}

const exampleHead = `# Config file for "semanode serve --config FILE". Each key is a flag of serve.
# Flags and environment variables (SEMANODE_DATA_DIR for data-dir) override this
# file. Validate it with "semanode config check FILE".
`

// writeExample writes a config file with every key, commented out.
func writeExample(w io.Writer, flags *pflag.FlagSet) error {
	var text strings.Builder
	text.WriteString(exampleHead)
	var faults []error
	for _, key := range fileKeys(flags) {
		f := flags.Lookup(key)
		_, usage := pflag.UnquoteUsage(f)
		fmt.Fprintf(&text, "\n# %s\n", strings.ReplaceAll(usage, "\n", "\n# "))
		setting, err := yaml.Marshal(map[string]any{key: exampleValue(f)})
		faults = append(faults, err)
		for line := range strings.Lines(string(setting)) {
			text.WriteString("#" + line)
		}
	}
	_, err := io.WriteString(w, text.String())
	return errors.Join(errors.Join(faults...), err)
}

// exampleValue returns a flag's default, or its placeholder if there is none.
func exampleValue(f *pflag.Flag) any {
	placeholder, _ := pflag.UnquoteUsage(f)
	list, pairs := shape(f)
	switch item := strings.TrimSuffix(placeholder, ",..."); {
	case pairs:
		key, value, _ := strings.Cut(item, "=")
		return map[string]string{key: value}
	case list:
		return []string{item}
	case f.DefValue != "" && f.Value.Type() != "string":
		var value any // as YAML writes it: 0, not "0"
		if yaml.Unmarshal([]byte(f.DefValue), &value) == nil {
			return value
		}
	case f.DefValue == "":
		return item
	}
	return f.DefValue
}
