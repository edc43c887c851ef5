package shellquote_test

import (
	"os/exec"
	"testing"

	"github.com/semanode/sema/internal/lib/text/escape"
	"github.com/semanode/sema/internal/lib/text/shellquote"
)

func TestQuote(t *testing.T) {
	t.Parallel()
	for s, want := range map[string]string{
		"job/a-1":  "job/a-1",
		"-x":       "-x",
		"":         "''",
		"two bits": "'two bits'",
		"a$(id)/b": "'a$(id)/b'",
		"it's ":    `'it'\''s '`,
		"~/a":      "'~/a'",
		"a\nb":     "'a\nb'",
	} {
		if got := shellquote.Quote(s); got != want {
			t.Errorf("Quote(%q) is %s, want %s", s, got, want)
		}
	}
}

func TestQuoteEscapesInvisibleCharactersForTheShell(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip(err)
	}
	const s = "\u202eit's é\U000e0041$(id)\u200b"
	word := shellquote.Quote(s)
	out, err := exec.Command("sh", "-c", "printf %s "+word).Output()
	if err != nil || string(out) != s || escape.Text(word) != word {
		t.Errorf("the shell read %+q as %+q, %v; want %+q", word, out, err, s)
	}
}
