package tlsfiles_test

import (
	"crypto/x509"
	"regexp"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil/pkitest"
)

func TestBundleTrustsEveryCAOrWarns(t *testing.T) {
	const mark = "\ufeff"
	ca := pkitest.New(t)
	pair := ca.Issue(nil)
	a, b, c := string(ca.PEM), string(pkitest.New(t).PEM), string(pkitest.New(t).PEM)
	trim := strings.TrimSpace
	prefixed := func(prefix string) string { return regexp.MustCompile(`(?m)^.`).ReplaceAllString(b, prefix+"$0") }
	for name, test := range map[string]struct {
		bundle, trusted string
		warns           bool
	}{
		"intact":                    {"# old\n" + a + "\n# new\n" + b, a + b, false},
		"missing newlines":          {trim(a) + trim(b) + trim(c), a + b + c, false},
		"byte order marks":          {mark + a + mark + b + c, a + b + c, false},
		"both, with CRLF":           {strings.ReplaceAll(trim(a)+mark+b, "\n", "\r\n"), a + b, false},
		"commented out":             {a + prefixed("# ") + c, a + c, false},
		"comment after a mark":      {a + mark + "#" + b + c, a + c, false},
		"mark in a comment":         {a + "#" + mark + b + c, a + c, false},
		"joint in a comment":        {a + "# -----END CERTIFICATE-----" + b + c, a + c, false},
		"indented":                  {a + prefixed("  ") + c, a + c, true},
		"indented at the end":       {a + prefixed("\t"), a, true},
		"indented first line":       {a + " " + b + c, a + c, true},
		"indented mark":             {a + " " + mark + b + c, a + c, true},
		"other prefix":              {a + "DISABLED " + b + c, a + c, true},
		"invalid Base64":            {a + strings.Replace(b, "\n", "\n!", 1) + c, a + c, true},
		"leaf hidden behind a mark": {a + mark + string(pair.Cert) + c, a + c, true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newTLSDir(t)
			dir.put(pair, []byte(test.bundle))
			files := dir.open()
			want := x509.NewCertPool()
			want.AppendCertsFromPEM([]byte(test.trusted))
			if !files.Current().RootCAs.Equal(want) {
				t.Error("the wrong CAs are trusted")
			}
			if log := dir.takeLog(); strings.Contains(log, "not trusted") != test.warns {
				t.Errorf("want a warning: %v, got %q", test.warns, log)
			}
		})
	}
}
