package main

import (
	"crypto/sha256"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/servecmd"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/testutil"
)

// sampleSecrets returns secrets that must never be shown, by kind.
func sampleSecrets(t testing.TB) map[string]string {
	t.Helper()
	token := secret.NewToken(sha256.Sum256([]byte("the same in each run"))) // a random token might happen to contain a word
	from, to := pki.Valid(time.Hour)
	_, pair, err := pki.NewAuthority("test", from, to)
	if err != nil {
		t.Fatal(err)
	}
	key := string(pair.Key)
	return map[string]string{
		"token":                token,
		"token in quotes":      `"` + token + `"`,
		"token with a space":   " " + token[:26] + " " + token[26:],
		"token without prefix": strings.TrimPrefix(token, "sema_"),
		"truncated token":      token[:45],
		"private key":          key,
		"private key's body":   strings.SplitN(key, "\n", 2)[1],
		"password in a URL":    "https://bob:correct-horse-battery@10.0.0.1:7362",
		"password of a login":  "bob:correct-horse-battery@10.0.0.1:7362",
	}
}

// mustHide checks that text contains no 14 consecutive bytes of the secret.
func mustHide(t testing.TB, where, secret, text string) {
	t.Helper()
	for line := range strings.Lines(secret) {
		line = strings.Trim(line, "\" \n")
		line, _, _ = strings.Cut(strings.TrimPrefix(line, "https://"), "@")
		if strings.HasPrefix(line, "-----") {
			continue
		}
		for at := 0; at+14 <= len(line); at++ {
			if strings.Contains(text, line[at:at+14]) {
				t.Errorf("%s shows %s:\n%s", where, line[at:at+14], text)
				return
			}
		}
	}
}

// A secret passed as any node setting is never printed, whether it comes from a flag, a variable or a
// file.
func TestSecretsInNodeSettingsAreRedacted(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	base := []string{"config", "check", "--id", "n1", "--data-dir", "d", "--raft-addr", "127.0.0.1:1", "--grpc-addr", "127.0.0.1:2", "--peers", "n1=127.0.0.1:1"}
	secrets := sampleSecrets(t)
	for kind, what := range slices.Sorted(maps.Keys(secrets)) {
		secret := secrets[what]
		n := 0
		servecmd.NewServe().Flags().VisitAll(func(f *pflag.Flag) {
			// The default tier tries the token and one other kind of secret for each flag.
			if n++; what != "token" && n%len(secrets) != kind && !testutil.LongEnabled() {
				return
			}
			if f.Value.Type() == "bool" && what != "token" {
				return
			}
			where := what + " as " + f.Name
			var args []string // without the flag, so that the other sources are used
			for i := 0; i < len(base); i++ {
				if base[i] == "--"+f.Name {
					i++
					continue
				}
				args = append(args, base[i])
			}
			file := filepath.Join(t.TempDir(), "semanode.yaml")
			quoted := strings.ReplaceAll(strings.ReplaceAll(secret, `"`, `\"`), "\n", `\n`)
			if err := os.WriteFile(file, []byte(f.Name+`: "`+quoted+`"`+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
			for way, got := range map[string]result{
				"flag":     runInProcess(t, nil, append(args, "--"+f.Name+"="+secret)...),
				"variable": runInProcess(t, map[string]string{settings.EnvName(f.Name): secret}, args...),
				"file":     runInProcess(t, nil, append(args, "--config", file)...),
				"json":     runInProcess(t, map[string]string{settings.EnvName(f.Name): secret}, append(args, "-o", "json")...),
			} {
				mustHide(t, where+", "+way, secret, got.stdout+got.stderr)
			}
		})
	}
}

// Errors quote unknown arguments, unless they are secrets. None of these commands sends a request.
func TestSecretsInArgumentsAreRedacted(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	env := map[string]string{endpointsEnv: loopback.FreeAddr()}
	for what, secret := range sampleSecrets(t) {
		for _, args := range [][]string{
			{secret}, {"help", secret}, {"status", secret}, {"--" + secret}, {"get", "x", "--" + secret + "=1"}, {"get", "x", "-Z" + secret},
			{"get", "x", "--rpc-timeout", secret}, {"acquire", "x", "--wait=" + secret}, {"release", "x", "--token", secret},
			{"get", "x", "--output", secret}, {"get", "x", "y", secret}, {"token", secret}, {"config", secret}, {"snapshot", secret},
			{"snapshot", "inspect", secret}, {"cert", "show", secret}, {"config", "check", secret}, {"cert", "node", "n1", "--host", secret, "--dir", t.TempDir()},
		} {
			got := runInProcess(t, env, args...)
			mustHide(t, what+" in "+args[0], secret, got.stdout+got.stderr)
			if got.code == exitOK {
				t.Errorf("%s in %s was accepted", what, strings.Join(args[:len(args)-1], " "))
			}
		}
	}
}

// A token passed in place of a name is rejected before anything is sent or created, and the error
// explains where tokens belong.
func TestMisplacedTokenIsRejected(t *testing.T) {
	token := sampleSecrets(t)["token"]
	for want, args := range map[string][]string{
		"pass the name of a FILE that contains it, or set $SEMANODE_AUTH_TOKEN": {"get", "x", "--token-file", token},
		"invalid tls-key (not shown)":                                           {"get", "x", "--tls-key", token},
		"invalid endpoints (not shown)":                                         {"get", "x", "--endpoints", token},
		"invalid owner (not shown)":                                             {"acquire", "x", "--owner", token},
		"invalid argument (not shown): the value is an access token":            {"acquire", token},
		"invalid argument (not shown)":                                          {"lock", token, "--", "true"},
		"invalid argument (not shown): the value is an":                         {"token", "new", token},
		"(not shown): the value is an access token":                             {"cert", "client", token, "--dir", t.TempDir()},
	} {
		if got := runInProcess(t, map[string]string{endpointsEnv: loopback.FreeAddr()}, args...); got.code != exitUsage || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: code %d, %s; want %s", args[:len(args)-1], got.code, got.stderr, want)
		}
	}
}
