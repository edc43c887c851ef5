package compat_test

import (
	_ "embed"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

// A check is a comparison with the previous release that allows intended breaks. breaks.txt describes each.
type check string

const (
	goAPI         check = "go-api"
	pythonAPI     check = "python-api"
	typeScriptAPI check = "typescript-api"
	javaAPI       check = "java-api"
	cliFlags      check = "flags"
	openAPI       check = "openapi"
	httpResponses check = "http"
	cliOutput     check = "cli"
	redisReplies  check = "redis"
	programText   check = "program"
	goSuite       check = "suite-go"
	cliSuite      check = "suite-cli"
	pythonSuite   check = "suite-python"
)

var checks = []check{goAPI, pythonAPI, typeScriptAPI, javaAPI, cliFlags, openAPI, httpResponses, cliOutput, redisReplies,
	programText, goSuite, cliSuite, pythonSuite}

//go:embed breaks.txt
var breakList string

// intendedBreak is a line of breaks.txt, with the phrase of the changelog that precedes it.
type intendedBreak struct {
	check     check
	text      string
	changelog string
}

var intendedBreaks = parseBreaks(breakList)

func parseBreaks(list string) (breaks []intendedBreak) {
	var changelog string
	for line := range strings.Lines(list) {
		key, text, _ := strings.Cut(singleSpaced(line), ": ")
		switch {
		case key == "" || strings.HasPrefix(key, "#"):
		case key == "changelog":
			changelog = text
		default:
			breaks = append(breaks, intendedBreak{check(key), text, changelog})
		}
	}
	return breaks
}

func singleSpaced(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestIntendedBreaksAreInChangelog(t *testing.T) {
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	testutil.Must(t, err)
	unreleased := section(string(changelog), "## ", "Unreleased")
	actions := singleSpaced(section(unreleased, "### ", "Required actions"))
	for _, b := range intendedBreaks {
		switch {
		case !slices.Contains(checks, b.check):
			t.Errorf("breaks.txt has a line that begins with %q, want CHECK: TEXT with one of %v", b.check, checks)
		case b.changelog == "":
			t.Errorf(`breaks.txt has no "changelog:" line before %q`, b.text)
		case !strings.Contains(actions, b.changelog):
			t.Errorf(`breaks.txt quotes %q, which is not in the changelog's "Required actions" under "Unreleased"`, b.changelog)
		}
	}
}

// section returns the text under a Markdown heading, up to the next heading of that level.
func section(page, level, heading string) string {
	_, rest, _ := strings.Cut(page, "\n"+level+heading+"\n")
	body, _, _ := strings.Cut(rest, "\n"+level)
	return body
}

// intended returns the texts that breaks.txt lists for the check.
func (c check) intended() (texts []string) {
	for _, b := range intendedBreaks {
		if b.check == c {
			texts = append(texts, b.text)
		}
	}
	return texts
}

// isIntended reports whether breaks.txt allows a difference from the previous release.
func (c check) isIntended(difference string) bool {
	return slices.ContainsFunc(c.intended(), func(text string) bool { return strings.Contains(singleSpaced(difference), text) })
}

// rejectUnintended fails the test for each difference that breaks.txt does not allow.
func (c check) rejectUnintended(t *testing.T, differences []string) {
	t.Helper()
	for _, difference := range differences {
		if !c.isIntended(difference) {
			t.Errorf("this differs from the previous release; undo the change, or list it in tests/compat/breaks.txt:\n%s: %s",
				c, singleSpaced(difference))
		}
	}
}

// expectExactly is like rejectUnintended, but takes all differences of the check, and so can also reject stale lines.
func (c check) expectExactly(t *testing.T, differences []string) {
	t.Helper()
	c.rejectUnintended(t, differences)
	for _, text := range c.intended() {
		matches := func(difference string) bool { return strings.Contains(singleSpaced(difference), text) }
		if !slices.ContainsFunc(differences, matches) {
			c.reportStale(t, text)
		}
	}
}

func (c check) reportStale(t *testing.T, text string) {
	t.Helper()
	t.Errorf("this line of tests/compat/breaks.txt names nothing that is broken; delete it:\n%s: %s", c, text)
}
