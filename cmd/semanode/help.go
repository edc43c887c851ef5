package main

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

const (
	defaultWidth = 80
	leastWidth   = 40 // on narrower terminals, the terminal itself breaks the lines
	leastColumn  = 24 // least width of the second column
)

// docsLink starts the last paragraph of a help text. The path of a page in the repository follows it.
const docsLink = "\n\nDocumentation:\nhttps://github.com/semanode/sema/blob/main/"

// fitHelp makes the help of all commands fit the terminal that it is shown on.
func fitHelp(root *cobra.Command, env func(string) string) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = strings.ReplaceAll(f.Usage, "\n", " ") })
		out := cmd.OutOrStdout()
		var text bytes.Buffer
		cmd.SetOut(&text)
		help(cmd, args)
		cmd.SetOut(out)
		_, _ = io.WriteString(out, fold(text.String(), widthOf(out, env))) // an error could not be reported anyway
	})
}

// widthOf returns the width for output: that of $COLUMNS or of the terminal.
func widthOf(out io.Writer, env func(string) string) int {
	width, err := strconv.Atoi(env("COLUMNS"))
	if file, ok := out.(*os.File); err != nil && ok {
		width, _, err = term.GetSize(int(file.Fd()))
	}
	if err != nil || width <= 0 {
		return defaultWidth
	}
	return max(width, leastWidth)
}

// column matches the first of two columns, with the space behind it.
var column = regexp.MustCompile(`^ +\S+(?: \S+)* {2,}`)

// fold wraps a help text between words. Indented lines are rows with one or two columns, and lines
// with more indentation continue the row above. Examples stay valid commands, which can be copied.
func fold(text string, width int) string {
	var b strings.Builder
	var p paragraph
	examples := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, " \n")
		words := strings.TrimLeft(line, " ")
		indent := len(line) - len(words)
		lead := column.FindString(line)
		if indent == 0 && line != "" {
			examples = line == "Examples:"
		}
		switch {
		case line == "":
			p.end(&b, width)
			b.WriteString("\n")
		case examples && indent > 0:
			p.end(&b, width)
			b.WriteString(foldCommand(line, indent+4, width))
		case p.words != nil && p.indent == 0 && indent == 0:
			p.words = append(p.words, strings.Fields(line)...)
		case p.words != nil && p.indent > 0 && indent > p.indent && lead == "":
			p.hang = indent
			p.words = append(p.words, strings.Fields(line)...)
		case lead != "":
			p.end(&b, width)
			p = paragraph{indent, len(lead), lead, strings.Fields(line[len(lead):])}
		default:
			p.end(&b, width)
			p = paragraph{indent, indent, line[:indent], strings.Fields(words)}
		}
	}
	p.end(&b, width)
	return b.String()
}

// paragraph is text that is wrapped together.
type paragraph struct {
	indent, hang int    // indentation of the first line, and of the others
	lead         string // text before the words of the first line
	words        []string
}

// end writes the paragraph, if there is one, and empties it.
func (p *paragraph) end(b *strings.Builder, width int) {
	if p.words == nil {
		return
	}
	line := p.lead
	if width-max(p.hang, len(line)) < leastColumn { // not enough room beside it, so the text goes below
		b.WriteString(strings.TrimRight(line, " ") + "\n")
		p.hang = p.indent + 4
		line = strings.Repeat(" ", p.hang)
	}
	line += p.words[0]
	for _, word := range p.words[1:] {
		if utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) <= width {
			line += " " + word
			continue
		}
		b.WriteString(line + "\n")
		line = strings.Repeat(" ", p.hang) + word
	}
	b.WriteString(line + "\n")
	*p = paragraph{}
}

// foldCommand wraps a shell command without changing its meaning: at spaces outside of quotes, with
// a backslash.
func foldCommand(line string, hang, width int) string {
	var b strings.Builder
	for len(line) > width {
		at, quote := -1, byte(0)
		for i := range len(line) {
			switch c := line[i]; {
			case quote != 0 && c == quote:
				quote = 0
			case quote == 0 && (c == '\'' || c == '"'):
				quote = c
			case quote == 0 && c == ' ' && i > hang && (i+len(" \\") <= width || at < 0):
				at = i
			}
		}
		if at < 0 {
			break
		}
		b.WriteString(line[:at] + " \\\n")
		line = strings.Repeat(" ", hang) + line[at+1:]
	}
	return b.String() + line + "\n"
}
