package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/server/access"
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

func TestRejectionSuggestsCredentialsOnlyIfMissing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	accessFile := filepath.Join(dir, "access.yaml")
	must(t, os.WriteFile(accessFile, []byte("identities: [{name: worker, tokens: []}]\nrules: [{who: [worker], rights: [admin]}]\n"), 0o600))
	unknownToken := filepath.Join(dir, "token")
	must(t, os.WriteFile(unknownToken, []byte(semanode(t, "token", "new", "other").stdout), 0o600))
	sh := shell{t, startNodes(t, 1, "--access-file", accessFile).grpc[0]}

	const hint = "pass --token-file, set $SEMANODE_AUTH_TOKEN"
	for _, command := range []string{"acquire job", "get job", "list", "watch job", "members", "status"} {
		t.Log(command)
		args := strings.Fields(command)
		expectContains(t, sh.run(args...).stderr, "not identified", hint)

		stderr := sh.run(append(args, "--token-file", unknownToken)...).stderr
		expectContains(t, stderr, "unknown token")
		if strings.Contains(stderr, hint) {
			t.Errorf("%s has a token, but suggests passing one: %s", command, stderr)
		}
	}
}
