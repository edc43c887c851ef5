package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/access"
)

// A new token grants access once its printed hash is in the access file. Requests without it, or
// outside its rules, are denied.
func TestAccessTokenGrantsAccess(t *testing.T) {
	t.Parallel()
	made := semanode(t, "token", "new", "worker")
	token, err := access.ParseToken(strings.TrimSpace(made.stdout))
	if err != nil {
		t.Fatal(err)
	}
	_, line, found := strings.Cut(made.stderr, "identities:\n")
	if !found || !strings.Contains(line, token.Hash().String()) || strings.Contains(made.stderr, string(token)) {
		t.Fatalf("want the hash but not the token on stderr, got\n%s", made.stderr)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "access.yaml")
	tokenFile := filepath.Join(dir, "token")
	for path, text := range map[string]string{
		file:      "identities:\n" + line + "rules: [{who: [worker], names: [jobs/], rights: [acquire, read]}]\n",
		tokenFile: string(token) + "\n",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := startNodes(t, 1, "--access-file", file)
	sh := shell{t, c.grpc[0]}
	sh.run("acquire", "jobs/1", "--token-file", tokenFile).mustSucceed(t)
	for _, tc := range []struct {
		args []string
		want string
	}{
		{[]string{"get", "jobs/1"}, "not identified"},
		{[]string{"acquire", "other", "--token-file", tokenFile}, `lacks the right "acquire" on "other"`},
		{[]string{"members", "--token-file", filepath.Join(dir, "none")}, "no such file"},
	} {
		if r := sh.run(tc.args...); r.code == 0 || !strings.Contains(r.stderr, tc.want) {
			t.Errorf("%q exited with %d and %q, want %q", tc.args, r.code, r.stderr, tc.want)
		}
	}
	if r := semanode(t, "token", "new", "a b"); r.code != exitUsage {
		t.Errorf("with an invalid name: %+v", r)
	}
}
