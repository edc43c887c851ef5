package textfile_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema/internal/text/textfile"
)

func TestPlain(t *testing.T) {
	wide := func(text string, first, second int) string { // of ASCII
		var b strings.Builder
		for _, c := range []byte(text) {
			pair := [2]byte{}
			pair[first] = c
			pair[second] = 0
			b.Write(pair[:])
		}
		return b.String()
	}
	for name, tc := range map[string]struct{ data, want string }{
		"UTF-8":              {"a: é\n", "a: é\n"},
		"with a mark":        {"\ufeffa: 1\n", "a: 1\n"},
		"Windows":            {"a: 1\r\nb: 2\r\n", "a: 1\nb: 2\n"},
		"old Mac":            {"a: 1\rb: 2\r", "a: 1\nb: 2\n"},
		"no last line end":   {"a: 1\nb: 2", "a: 1\nb: 2"},
		"UTF-16 LE":          {"\xff\xfe" + wide("a: 1\r\n", 0, 1), "a: 1\n"},
		"UTF-16 BE":          {"\xfe\xff" + wide("a: 1\n", 1, 0), "a: 1\n"},
		"without a mark, LE": {wide("a: 1\n", 0, 1), "a: 1\n"},
		"without a mark, BE": {wide("a: 1\n", 1, 0), "a: 1\n"},
		"no text":            {"0\x82\x01\x00\r\n", "0\x82\x01\x00\r\n"},
		"another encoding":   {"a: caf\xe9\n", "a: caf\xe9\n"},
		"nothing":            {"", ""},
	} {
		if got := string(textfile.Plain([]byte(tc.data))); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// Errors name the line, in terms that the file's author knows.
func TestErrorsNameLineAndCause(t *testing.T) {
	for _, tc := range []struct {
		text string
		line int
		why  string
	}{
		{"a: 1\n# caf\xe9\nb: 2\n", 2, "0xE9"},
		{"a: 1\nb:\n\t- x\n", 3, "a tab"},
		{"a: 1\n\tb: 2\n", 2, "a tab"},
		{"a:\n  - b: 1\n\t  c: 2\n", 3, "a tab"},
		{"\ta: 1\n", 1, "a tab"},
		{"a: @x\n", 1, "must be quoted"},
		{"a: 1\nb: c: d\n", 2, "colon"},
		{"a: 1\n  b: 2\n", 2, "indentation"},
		{"a:\n\u00a0\u00a0- b\n", 2, "no-break space"},
		{"a: 1\nb:\u00a02\nc: 3\n", 2, "no-break space"},
		{"```yaml\na: 1\n```\n", 1, "copied"},
		{"a: 1\nb 2\nc: 3\n", 2, "missing colon"},
		{"a: \"x\nb: 1\n", 3, "not closed"},
		{"a: [1, 2\nb: 3\n", 1, "a [ is not closed"},
		{"a: \"C:\\x\"\n", 1, "single quotes"},
		{"a: *:7390\n", 1, "* or &"},
		{"  a: 1\nb: 2\n", 1, "indented less"},
		{"\x00\x00\x00", 1, "not a text file"},
	} {
		err := textfile.Check([]byte(tc.text))
		if err == nil {
			decoder := yaml.NewDecoder(strings.NewReader(tc.text))
			for err == nil {
				err = decoder.Decode(new(yaml.Node))
			}
			if errors.Is(err, io.EOF) {
				t.Errorf("%q parsed without an error", tc.text)
				continue
			}
			err = textfile.Explain([]byte(tc.text), err)
		}
		var fault *textfile.Fault
		if !errors.As(err, &fault) || fault.Line != tc.line || !strings.Contains(fault.Why, tc.why) {
			t.Errorf("%q: %v, want line %d with %q", tc.text, err, tc.line, tc.why)
		}
	}
}
