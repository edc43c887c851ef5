package escape_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/lib/text/escape"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

func TestEscapes(t *testing.T) {
	for _, tt := range []struct{ in, text, field string }{
		{`dom\user "é" 日本 🔒`, `dom\user "é" 日本 🔒`, `dom\user "é" 日本 🔒`},
		{"a\u202eb", `a\u202eb`, `"a\u202eb"`},
		{"\u200b\u00a0\u2028\ufeff", `\u200b\u00a0\u2028\ufeff`, `"\u200b\u00a0\u2028\ufeff"`},
		{"\u3164\ufe0f\u034f\u2800", `\u3164\ufe0f\u034f\u2800`, `"\u3164\ufe0f\u034f\u2800"`}, // strconv prints these
		{"\U000e0041", `\udb40\udc41`, `"\U000e0041"`},
		{"\x1b[2J\t\n", `\u001b[2J` + "\t\n", `"\x1b[2J\t\n"`},
		{"\xff\ufffd", `\xff` + "\ufffd", `"\xff` + "\ufffd" + `"`},
	} {
		if text, field := escape.Text(tt.in), escape.Field(tt.in); text != tt.text || field != tt.field {
			t.Errorf("%+q: Text = %s, Field = %s; want %s, %s", tt.in, text, field, tt.text, tt.field)
		}
	}
}

func FuzzTextKeepsJSONValue(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	f.Add("a\\\u202e\x7f\U000e0041\U000e0100\u3164\"\n")
	f.Fuzz(func(t *testing.T, s string) {
		s = strings.ToValidUTF8(s, "")
		encoded, err := json.Marshal(s)
		if err != nil {
			t.Fatal(err)
		}
		escaped := escape.Text(string(encoded))
		decoded := ""
		if err := json.Unmarshal([]byte(escaped), &decoded); err != nil || decoded != s || strings.ContainsFunc(escaped, escape.Invisible) {
			t.Errorf("%+q became %+q, which decodes to %+q, %v", s, escaped, decoded, err)
		}
	})
}
