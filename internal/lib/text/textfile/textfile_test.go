package textfile_test

import (
	"errors"
	"io"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/semanode/sema/internal/lib/text/textfile"
)

func TestDecodeAcceptsWhatEditorsSave(t *testing.T) {
	for name, tc := range map[string]struct{ data, want string }{
		"UTF-8":            {"a: é\n", "a: é\n"},
		"with a mark":      {"\ufeffa: 1\n", "a: 1\n"},
		"Windows":          {"a: 1\r\nb: 2\r\n", "a: 1\nb: 2\n"},
		"old Mac":          {"a: 1\rb: 2\r", "a: 1\nb: 2\n"},
		"no last line end": {"a: 1\nb: 2", "a: 1\nb: 2"},
		"UTF-16 LE":        {"\xff\xfea\x00\xe9\x00\r\x00\n\x00", "aé\n"},
		"UTF-16 BE":        {"\xfe\xff\x00a\x00\xe9\x00\n", "aé\n"},
		"Latin-1":          {"a: caf\xe9\n", "a: caf\xe9\n"},
		"Latin-1 and mark": {"\ufeffa: caf\xe9\n", "a: caf\xe9\n"},
		"only a mark":      {"\xff\xfe", ""},
		"one byte":         {"a", "a"},
		"nothing":          {"", ""},
	} {
		if got, err := textfile.Decode([]byte(tc.data)); err != nil || string(got) != tc.want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, tc.want)
		}
	}
}

func TestDecodeRejectsUTF16WithoutMark(t *testing.T) {
	for _, data := range []string{"a\x00\n\x00", "\x00a\x00\n"} {
		if got, err := textfile.Decode([]byte(data)); !errors.Is(err, textfile.ErrEncoding) {
			t.Errorf("%q: got %q, %v; want ErrEncoding", data, got, err)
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
		{"a: 1\nb: 2\nc\x00:\x00 \x003\x00\n\x00\n\x00", 3, "PowerShell"},
		{"a: 1\nb: 2c\x00:\x00 \x003\x00\n\x00", 2, "PowerShell"},
		{"a: 1\n\xff\xfec\x00", 2, "UTF-8"},
		{"a: 1\nb: \x1b[32m2\n", 2, "U+001B"},
		{"a: 1\nb: 2\n\x1a", 3, "U+001A"},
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
		if fault, ok := errors.AsType[*textfile.Fault](err); !ok || fault.Line != tc.line || !strings.Contains(fault.Why, tc.why) {
			t.Errorf("%q: %v, want line %d with %q", tc.text, err, tc.line, tc.why)
		}
	}
}

func TestCheckRejectsTheSameCharactersAsYAML(t *testing.T) {
	characters := []rune{0x2028, 0xD7FF, 0xE000, 0xFEFF, 0xFFFD, 0xFFFE, 0xFFFF, 0x10000, 0x10FFFF}
	for r := range rune(0x100) {
		characters = append(characters, r)
	}
	for _, r := range characters {
		text := []byte("a: 1\n# " + string(r) + "\n")
		if got, want := textfile.Check(text), yaml.Unmarshal(text, new(yaml.Node)); (got == nil) != (want == nil) {
			t.Errorf("%U: Check returns %v, but the YAML library %v", r, got, want)
		}
	}
}
