//go:build manual

package cli

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// A program that is built with -tags manual writes the manual pages: "semanode manual DIR VERSION DATE".
// Packages bring them; the program that users get has no code for it.
func init() {
	if len(os.Args) != 5 || os.Args[1] != "manual" {
		return
	}
	cobra.EnableCommandSorting = false // as root.go does, but this runs first
	root := NewRoot("semanode")
	for cmd := range described(root) {
		page := manualPage(cmd, os.Args[3], os.Args[4])
		if err := os.WriteFile(filepath.Join(os.Args[2], pageName(cmd)+".1"), []byte(page), 0o644); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(exit.Failure)
		}
	}
	os.Exit(exit.Success)
}

// described iterates over the commands that have a page: all but help.
func described(cmd *cobra.Command) func(yield func(*cobra.Command) bool) {
	return func(yield func(*cobra.Command) bool) {
		if !yield(cmd) {
			return
		}
		for _, sub := range cmd.Commands() {
			for c := range described(sub) {
				if c.Name() != "help" && !yield(c) {
					return
				}
			}
		}
	}
}

// pageName returns the name by which "man semanode lock" finds a page: semanode-lock.
func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manualPage returns a page in the man macros, from the command's help.
func manualPage(cmd *cobra.Command, version, date string) string {
	var m manual
	fmt.Fprintf(&m, ".TH %q 1 %q %q Sema\n", strings.ToUpper(pageName(cmd)), date, "semanode "+version)
	m.line(".nh\n.ad l") // whole words, which can be searched for and copied
	m.macro("SH", "NAME")
	m.text(pageName(cmd) + " - " + strings.ToLower(cmd.Short[:1]) + cmd.Short[1:])
	m.macro("SH", "SYNOPSIS")
	m.line(synopsis(cmd))

	m.macro("SH", "DESCRIPTION")
	description, codes, _ := strings.Cut(cmd.Long, "Exit codes: ")
	codes, after, _ := strings.Cut(codes, "\n\n") // what follows is a table of codes, or more of the description
	table, rest := "", after
	if strings.HasPrefix(after, " ") {
		table, rest, _ = strings.Cut(after, "\n\n")
	}
	m.help(cmp.Or(strings.TrimSpace(description+rest), cmd.Short+"."))

	if cmd.HasAvailableSubCommands() {
		m.commands(cmd)
	}
	m.options(cmd)
	m.macro("SH", "EXIT STATUS")
	if codes != "" {
		if table != "" {
			codes += ":\n\n" + table
		}
		m.help(strings.ToUpper(codes[:1]) + codes[1:])
	} else {
		m.codes(cmd)
	}
	m.environment(cmd)
	if cmd.Name() == "serve" {
		m.macro("SH", "FILES")
		m.item("/etc/semanode/semanode.yaml", "The config file that the packaged systemd unit uses.")
		m.item("/etc/default/semanode", "Environment variables for that unit. They override the config file.")
		m.item("/var/lib/semanode", "The data directory of that unit. Never replace it with an older copy.")
	}
	if cmd.HasExample() {
		m.macro("SH", "EXAMPLES")
		m.verbatim(cmd.Example)
	}
	m.macro("SH", "SEE ALSO")
	m.line(strings.Join(related(cmd), ", "))
	m.macro("PP")
	m.text("https://github.com/semanode/sema")
	return m.String()
}

// manual is a page as it grows.
type manual struct{ strings.Builder }

var roff = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`)

// quoted returns text that is printed as it is. The language has marks at the beginning of lines.
func quoted(text string) string {
	if strings.HasPrefix(text, ".") {
		return `\&` + roff.Replace(text)
	}
	return roff.Replace(text)
}

func (m *manual) line(quoted string) { m.WriteString(quoted + "\n") }

func (m *manual) text(text string) {
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		m.line(quoted(strings.TrimSpace(line)))
	}
}

func (m *manual) macro(name string, args ...string) {
	line := "." + name
	for _, arg := range args {
		line += ` "` + roff.Replace(arg) + `"`
	}
	m.line(line)
}

// item adds a term with its explanation below.
func (m *manual) item(term, text string) {
	m.macro("TP")
	m.line(`\fB` + quoted(term) + `\fR`)
	m.text(text)
}

func (m *manual) verbatim(text string) {
	m.macro("EX")
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		m.line(quoted(strings.TrimPrefix(line, "  ")))
	}
	m.macro("EE")
}

// help adds paragraphs of a help text. Indented ones are tables with two columns, or commands.
func (m *manual) help(text string) {
	for i, paragraph := range strings.Split(strings.TrimRight(text, "\n"), "\n\n") {
		switch {
		case !strings.HasPrefix(paragraph, " "):
			if i > 0 {
				m.macro("PP")
			}
			m.text(paragraph)
		case column.MatchString(paragraph):
			for line := range strings.SplitSeq(paragraph, "\n") {
				if term := column.FindString(line); term != "" {
					m.item(strings.TrimSpace(term), line[len(term):])
				} else {
					m.text(line)
				}
			}
		default:
			m.macro("PP")
			m.verbatim(paragraph)
		}
	}
}

var placeholder = regexp.MustCompile(`[A-Z]{2,}|\bN\b`)

func synopsis(cmd *cobra.Command) string {
	if cmd.HasAvailableSubCommands() {
		return `\fB` + quoted(cmd.CommandPath()) + `\fR \fICOMMAND\fR`
	}
	args := strings.TrimPrefix(cmd.UseLine(), cmd.CommandPath())
	if !strings.Contains(args, "[flags]") {
		args += " [flags]"
	}
	return `\fB` + quoted(cmd.CommandPath()) + `\fR` + placeholder.ReplaceAllString(roff.Replace(args), `\fI$0\fR`)
}

func (m *manual) commands(cmd *cobra.Command) {
	m.macro("SH", "COMMANDS")
	for _, group := range append(cmd.Groups(), &cobra.Group{}) {
		if group.Title != "" {
			m.macro("SS", strings.TrimSuffix(group.Title, ":"))
		} else if len(cmd.Groups()) > 0 {
			m.macro("SS", "Other commands")
		}
		for _, sub := range cmd.Commands() {
			if sub.GroupID == group.ID && sub.Name() != "help" {
				m.item(pageName(sub)+"(1)", sub.Short+".")
			}
		}
	}
}

func (m *manual) options(cmd *cobra.Command) {
	m.macro("SH", "OPTIONS")
	cmd.InitDefaultHelpFlag()
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		name, usage := pflag.UnquoteUsage(f)
		m.macro("TP")
		term := `\fB` + roff.Replace("--"+f.Name) + `\fR`
		if f.Shorthand != "" {
			term = `\fB` + roff.Replace("-"+f.Shorthand) + `\fR, ` + term
		}
		if name != "" && f.NoOptDefVal == "" {
			term += ` \fI` + roff.Replace(name) + `\fR`
		}
		m.line(term)
		if !slices.Contains([]string{"", "false", "0", "0s", "[]"}, f.DefValue) {
			usage += " (default " + f.DefValue + ")"
		}
		m.text(strings.ToUpper(usage[:1]) + strings.TrimSuffix(usage[1:], ".") + ".")
	})
}

// codes adds the exit codes of commands whose help does not list them.
func (m *manual) codes(cmd *cobra.Command) {
	m.item("0", "Success.")
	m.item("1", "Failure: no leader, unknown outcome, or a disk or network error.")
	m.item("2", "Usage error. Nothing was changed.")
	switch {
	case cmd.Name() == "serve":
		m.item("4", "The node was removed from its cluster. Do not restart it.")
	case slices.Contains([]string{"touch", "release", "get"}, cmd.Name()):
		m.item("3", "The lock is busy, not held or not found.")
	}
}

// environment adds the variables of a command's options.
func (m *manual) environment(cmd *cobra.Command) {
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if settings.FlagOnly(cmd, f.Name) == "" && f.Name != "version" {
			names = append(names, settings.EnvName(f.Name))
		}
	})
	if len(names) == 0 {
		return
	}
	m.macro("SH", "ENVIRONMENT")
	m.text("These variables set options that are not on the command line: " + strings.Join(names, ",\n") + ".")
	if cmd.Flags().Lookup("token-file") != nil {
		m.item(settings.AuthTokenEnv, "The access token to use if --token-file is not set.")
	}
}

// related returns the pages above, beside and below a command.
func related(cmd *cobra.Command) []string {
	var all []*cobra.Command
	if parent := cmd.Parent(); parent != nil {
		all = append(all, parent)
		if parent.HasParent() {
			all = append(all, parent.Commands()...)
		}
	}
	var names []string
	for _, other := range append(all, cmd.Commands()...) {
		if other != cmd && other.Name() != "help" {
			names = append(names, `\fB`+roff.Replace(pageName(other))+`\fR(1)`)
		}
	}
	return names
}

// column matches the first of two columns, with the space behind it.
var column = regexp.MustCompile(`^ +\S+(?: \S+)* {2,}`)
