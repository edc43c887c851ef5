package main

import (
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

const (
	defaultWidth = 80
	leastWidth   = 40 // on narrower terminals, the terminal itself breaks the lines
)

// docsLink starts the last paragraph of a help text. The path of a page in the repository follows it.
const docsLink = "\n\nDocumentation:\nhttps://github.com/semanode/sema/blob/main/"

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

// wrapFlagHelp makes the help wrap the descriptions of flags at width columns.
func wrapFlagHelp(root *cobra.Command, width int) {
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages ", fmt.Sprintf(".FlagUsagesWrapped %d ", width)))
}
