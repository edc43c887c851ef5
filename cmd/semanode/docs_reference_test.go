package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/servecmd"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

var update = flag.Bool("update", false, "regenerate the tables in docs/reference/reference.md")

const referenceFile = "../../docs/reference/reference.md"

// The tables in docs/reference/reference.md match the flags. Run with -update to regenerate them.
func TestConfigurationReference(t *testing.T) {
	root := cli.NewRoot("semanode")
	data, err := os.ReadFile(referenceFile)
	must(t, err)
	text := string(data)
	for name, table := range map[string]string{"commands": commandTable(root), "connection": connectionTable(t, root), "serve": serveTable()} {
		begin, end := "<!-- "+name+": generated from the flags -->\n", "\n<!-- end -->"
		before, rest, found := strings.Cut(text, begin)
		_, after, ended := strings.Cut(rest, end)
		if !found || !ended {
			t.Fatalf("%s has no marker for the table %s", referenceFile, name)
		}
		text = before + begin + table + end + after
	}
	switch {
	case text == string(data):
	case *update:
		must(t, os.WriteFile(referenceFile, []byte(text), 0o644))
	default:
		t.Errorf("%s is out of date: run go test ./cmd/semanode -run TestConfigurationReference -update", referenceFile)
	}
}

// connectionFlags are the flags shared by all commands that connect to a cluster.
var connectionFlags = []string{"endpoints", "tls-ca", "tls-cert", "tls-key", "tls-server-name", "token-file", "use-proxy"}

func serveTable() string {
	flags := servecmd.NewServe().Flags()
	flags.SortFlags = false // in the order of the help
	var all []*pflag.Flag
	flags.VisitAll(func(f *pflag.Flag) { all = append(all, f) })
	return flagTable(all)
}

// connectionTable describes the connection flags, and checks that they are the same in every command that calls a
// cluster.
func connectionTable(t *testing.T, root *cobra.Command) string {
	t.Helper()
	var table string
	for cmd := range settings.Commands(root) {
		if !callsCluster(cmd) {
			continue
		}
		var flags []*pflag.Flag
		for _, name := range connectionFlags {
			f := cmd.Flags().Lookup(name)
			if f == nil || settings.FlagOnly(cmd, name) != "" {
				t.Fatalf("%s lacks --%s or its variable", cmd.CommandPath(), name)
			}
			flags = append(flags, f)
		}
		if table != "" && table != flagTable(flags) {
			t.Errorf("the connection flags of %s differ from those of other commands", cmd.CommandPath())
		}
		table = flagTable(flags)
	}
	return table
}

func callsCluster(cmd *cobra.Command) bool { return cmd.Flags().Lookup("endpoints") != nil }

// flagTable returns a table with the default and the help text of each flag.
func flagTable(flags []*pflag.Flag) string {
	var b strings.Builder
	b.WriteString("| Flag | Default | Description |\n| --- | --- | --- |")
	for _, f := range flags {
		fmt.Fprintf(&b, "\n| `%s` | %s | %s |", flagWithPlaceholder(f), defaultOf(f), escapeCell(words(f)))
	}
	return b.String()
}

// commandTable returns a table of all commands, with the flags that the other tables do not list.
func commandTable(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString("| Command | Description | Flags |\n| --- | --- | --- |")
	for cmd := range settings.Commands(root) {
		if cmd.HasSubCommands() || cmd.Hidden { // a parent command only shows its help
			continue
		}
		path := strings.TrimPrefix(cmd.CommandPath(), "semanode ")
		name := "`" + path + "`"
		omitted := []string{"timeout"} // another name for --ttl
		if callsCluster(cmd) {
			name += "*"
			omitted = append(omitted, connectionFlags...)
			if hasDefault(cmd, "rpc-timeout", "10s") && hasDefault(cmd, "output", "text") {
				name += "‡"
				omitted = append(omitted, "rpc-timeout", "output")
			}
		}
		var flags []string
		hasNodeSettings := path == "serve" || path == "config check"
		if hasNodeSettings {
			flags = append(flags, "[node settings](#node-settings)")
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			isNodeSetting := hasNodeSettings && f.Name != "output"
			if isNodeSetting || f.Hidden || slices.Contains(omitted, f.Name) {
				return
			}
			text := "`--" + f.Name + "`"
			if settings.FlagOnly(cmd, f.Name) != "" {
				text += "†"
			}
			if value := defaultOf(f); value != "" {
				text += " (" + strings.Trim(value, "`") + ")"
			}
			flags = append(flags, text)
		})
		fmt.Fprintf(&b, "\n| %s | %s | %s |", name, escapeCell(cmd.Short), strings.Join(flags, " "))
	}
	return b.String()
}

// hasDefault reports whether cmd has the named flag with the given default.
func hasDefault(cmd *cobra.Command, name, value string) bool {
	f := cmd.Flags().Lookup(name)
	return f != nil && f.DefValue == value
}

func flagWithPlaceholder(f *pflag.Flag) string {
	placeholder, _ := pflag.UnquoteUsage(f)
	return strings.TrimSpace("--" + f.Name + " " + placeholder)
}

// defaultOf returns the flag's default as the help shows it, or "" for zero values.
func defaultOf(f *pflag.Flag) string {
	if slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
		return ""
	}
	return "`" + f.DefValue + "`"
}

// escapeCell returns text for a cell of a Markdown table.
func escapeCell(text string) string {
	return strings.NewReplacer("|", `\|`, "<", "&lt;").Replace(text)
}

// words returns the description of a flag on one line.
func words(f *pflag.Flag) string {
	_, usage := pflag.UnquoteUsage(f)
	return strings.ReplaceAll(usage, "\n", " ")
}
