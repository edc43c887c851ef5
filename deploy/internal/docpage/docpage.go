// Package docpage extracts commands from the documentation, so that tests run exactly what users are
// shown.
package docpage

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

var block = regexp.MustCompile("(?s)```(sh|console)\n(.*?)```\n")
var output = regexp.MustCompile(`(?m)^(?:\$ |.*\n)`) // in a console block: the prompts, and the lines without a prompt

// Commands returns the commands under a heading of a Markdown file, as one string per code block. It
// fails the test if there are none.
func Commands(t testing.TB, file, heading string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, match := range block.FindAllStringSubmatch(section, -1) {
		language := match[1]
		commands := match[2]
		if language == "console" {
			commands = output.ReplaceAllString(commands, "")
		}
		blocks = append(blocks, commands)
	}
	if blocks == nil {
		t.Fatalf("%s has no commands under %q", file, heading)
	}
	return blocks
}
