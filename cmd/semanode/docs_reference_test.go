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
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

var update = flag.Bool("update", false, "regenerate the table in docs/reference/reference.md")

const referenceFile = "../../docs/reference/reference.md"

// The table of connection settings in docs/reference/reference.md matches the flags. Run with -update to regenerate it.
func TestConfigurationReference(t *testing.T) {
	data, err := os.ReadFile(referenceFile)
	must(t, err)
	const begin, end = "<!-- connection: generated from the flags -->\n", "\n<!-- end -->"
	before, rest, found := strings.Cut(string(data), begin)
	_, after, ended := strings.Cut(rest, end)
	if !found || !ended {
		t.Fatalf("%s lacks the table's markers", referenceFile)
	}
	text := before + begin + connectionTable(t, cli.NewRoot("semanode")) + end + after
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
