package settings

import (
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
)

// A path has the same meaning as in a shell, or is rejected. In want, "!" precedes the expected error.
func TestReadPathExpandsOrRejectsShellSyntax(t *testing.T) {
	home := t.TempDir()
	base := t.TempDir()
	must(t, os.WriteFile(filepath.Join(base, "n1.pem"), nil, 0o600))
	root, err := user.Lookup("root")
	must(t, err)
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("here", 0o700))
	for _, tc := range []struct{ text, want string }{
		{"/var/lib/semanode", "/var/lib/semanode"},
		{"data", "data"},
		{"./data/", "./data/"},
		{"here", "here"},
		{"n1.pem", filepath.Join(base, "n1.pem")}, // relative to the config file
		{"~", home},
		{"~/x", home + "/x"},
		{"~" + root.Username + "/x", filepath.Join(root.HomeDir, "x")},
		{"~nobody-of-this-name/x", "!cannot expand ~nobody-of-this-name"},
		{"x~", "x~"},
		{`"/volume"`, "!quotes"},
		{`'/volume'`, "!quotes"},
		{`"~/x"`, "!quotes"},
		{`“/volume”`, "!quotes"},
		{`"/volume`, "!quotes"},
		{`/volume'`, "!quotes"},
		{`""`, ""},
		{`"`, "!quotes"},
		{"/volume ", "/volume"},
		{"\t/volume\r\n", "/volume"},
		{"/with space/x", "/with space/x"},
		{"/a\nb", "!control character"},
		{"$HOME/x", "!unexpanded variable"},
		{"${HOME}/x", "!unexpanded variable"},
		{"`pwd`/x", "!unexpanded variable"},
		{"%h/x", "!unexpanded variable"},
		{"{{ data_dir }}/x", "!unexpanded variable"},
		{"/100%/x", "/100%/x"},
		{"/srv/~/x", "!only at the start of a path"},
		{"./~", "!only at the start of a path"},
		{"/srv/~x", "/srv/~x"},
		{`\~/x`, "!the path contains a literal"},
		{`/with\ space`, "!the path contains a literal"},
		{`C:\semanode`, "!the path contains a literal"},
		{"file:///volume", "!a URL"},
	} {
		p := Sources{env: func(name string) string { return map[string]string{"HOME": home}[name] }, base: base}
		got, err := p.readPath(tc.text)
		if why, refused := strings.CutPrefix(tc.want, "!"); refused {
			if err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("%q is read as %q, %v; want an error with %q", tc.text, got, err, why)
			}
		} else if err != nil || got != tc.want || p.Warnings != nil {
			t.Errorf("%q is read as %q, %v, %q; want %q", tc.text, got, err, p.Warnings, tc.want)
		}
	}
}

// An existing directory with an odd name is used as it is, because it holds a node's votes.
func TestReadPathKeepsExistingOddName(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, odd := range []string{"~/x", `"/volume"`, "$HOME", "x "} {
		must(t, os.MkdirAll(odd, 0o700))
		p := Sources{env: func(string) string { return "/home/me" }}
		if got, err := p.readPath(odd); err != nil || got != odd || len(p.Warnings) != 1 {
			t.Errorf("%q is read as %q, %v, with the notes %q", odd, got, err, p.Warnings)
		}
	}
}
