//go:build manual

package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// With -tags manual, "semanode manual DIR VERSION YYYY-MM-DD" writes the man pages for the packages. The tag keeps the
// Markdown and roff libraries out of the released binary.
func init() {
	if len(os.Args) != 5 || os.Args[1] != "manual" {
		return
	}
	cobra.EnableCommandSorting = false // as in root.go, whose init runs later
	date, err := time.Parse(time.DateOnly, os.Args[4])
	cobra.CheckErr(err)
	header := doc.GenManHeader{Section: "1", Date: &date, Source: "semanode " + os.Args[3], Manual: "Sema"}
	cobra.CheckErr(writePages(NewRoot("semanode"), header, os.Args[2]))
	os.Exit(0)
}

// writePages writes the pages of cmd and the commands below it. Unlike doc.GenManTree, it includes help topics.
func writePages(cmd *cobra.Command, header doc.GenManHeader, dir string) error {
	cmd.DisableAutoGenTag = true
	cmd.Long = description(cmd)
	cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = escapeMarkdown(f.Usage) })
	var page bytes.Buffer
	own := header // GenMan fills in the title
	if err := doc.GenMan(cmd, &own, &page); err != nil {
		return err
	}
	// mandoc warns about the tab that cobra puts before an option's text, and about a date without a day.
	text := tabbedOption.ReplaceAllString(escapeRoff(page.String()), ".TP\n$1\n")
	text = strings.Replace(text, header.Date.Format("Jan 2006"), header.Date.Format(time.DateOnly), 1)
	if err := os.WriteFile(filepath.Join(dir, pageName(cmd)+".1"), []byte(text), 0o644); err != nil {
		return err
	}
	for _, sub := range cmd.Commands() {
		if sub.Name() == "help" || sub.Hidden {
			continue
		}
		if err := writePages(sub, header, dir); err != nil {
			return err
		}
	}
	return nil
}

func pageName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

var escapeMarkdown = strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "<", `\<`, "[", `\[`).Replace

// escapeRoff keeps hyphens and quotes in ASCII, so that flags and examples can be searched for and copied.
var escapeRoff = strings.NewReplacer(`\-`, `\-`, "-", `\-`, "'", `\(aq`).Replace

var tabbedOption = regexp.MustCompile(`(?m)^(?:\.PP\n)?(\\fB\\-.*)\n\t`)

const exitCodes = `# EXIT STATUS
0 success; 1 failure (no leader, unknown outcome, or a disk or network error); 2 usage error (nothing was changed);
3 lock busy, not held or not found; 4 (serve only) the node was removed from its cluster.

`

const serveFiles = `# FILES
The packaged systemd unit reads the config file /etc/semanode/semanode.yaml, and variables that override it from
/etc/default/semanode. Its data directory is /var/lib/semanode. Never replace that with an older copy.

`

// description returns the help text of cmd as Markdown, followed by the sections that cobra/doc does not generate.
func description(cmd *cobra.Command) string {
	var b strings.Builder
	for paragraph := range strings.SplitSeq(cmp.Or(cmd.Long, cmd.Short+"."), "\n\n") {
		if strings.HasPrefix(paragraph, " ") || strings.Contains(paragraph, "\n ") { // a table or commands
			fmt.Fprintf(&b, "```\n%s\n```\n\n", paragraph)
		} else {
			b.WriteString(escapeMarkdown(paragraph) + "\n\n")
		}
	}
	if cmd.HasAvailableSubCommands() {
		b.WriteString("# COMMANDS\n")
		for _, sub := range cmd.Commands() {
			if sub.Name() != "help" && !sub.Hidden {
				fmt.Fprintf(&b, "**%s**(1)\n: %s.\n\n", pageName(sub), sub.Short)
			}
		}
	}
	if !strings.Contains(cmd.Long, "Exit codes:") {
		b.WriteString(exitCodes)
	}
	var variables []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden && settings.FlagOnly(cmd, f.Name) == "" {
			variables = append(variables, settings.EnvName(f.Name))
		}
	})
	if variables != nil {
		fmt.Fprintf(&b, "# ENVIRONMENT\nThese variables set options that are not on the command line: %s.\n\n", strings.Join(variables, ", "))
	}
	if cmd.Name() == "serve" {
		b.WriteString(serveFiles)
	}
	return b.String()
}
