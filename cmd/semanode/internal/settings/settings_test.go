package settings

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/testutil"
)

func TestNearestNameCorrectsMisspellings(t *testing.T) {
	names := []string{"id", "data-dir", "raft-addr", "grpc-addr", "election-timeout", "log-level", "log-store"}
	for word, want := range map[string]string{
		"electon-timeout": "election-timeout", "ELECTION_TIMEOUT": "election-timeout", "datadir": "data-dir", "raft-adr": "raft-addr",
		"log-levle": "log-level", "loglvel": "log-level", "idd": "id", "quorum": "", "": "id", strings.Repeat("data-dir", 100): "",
	} {
		if got := output.NearestName(word, names); got != want {
			t.Errorf("nearest to %.20q is %q, want %q", word, got, want)
		}
	}
}

// Locate adds the source to each validation error in a join, and changes nothing else.
func TestLocateAddsSourceToErrors(t *testing.T) {
	s := &Sources{byFlag: map[string]string{"id": "f.yaml:1", "peers": "$SEMANODE_PEERS", "raft-addr": FromFlag}}
	invalid := func(field string) error { return &sema.InvalidError{Field: field, Value: "v", Limit: "l"} }
	joined := errors.Join(invalid("id"), nil, errors.Join(invalid("peers"), invalid("raft-addr")), io.EOF)
	got := s.Locate(joined)
	want := `f.yaml:1: invalid id "v": want l` + "\n" + `$SEMANODE_PEERS: invalid peers "v": want l` + "\n" + `invalid raft-addr "v": want l` + "\nEOF"
	if got.Error() != want || !errors.Is(got, sema.ErrInvalid) || !errors.Is(got, io.EOF) {
		t.Errorf("got %q", got)
	}
	if err := exit.Usagef("%w; %w", invalid("id"), io.EOF); s.Locate(err).Error() != "f.yaml:1: "+err.Error() && s.Locate(err) != err {
		t.Errorf("got %q", s.Locate(err))
	}
}

// Flags whose names suggest a secret never have their values shown.
func TestSecretsAreNotShown(t *testing.T) {
	cmd := &cobra.Command{Use: "x", Run: func(*cobra.Command, []string) {}}
	flags := cmd.Flags()
	flags.String("api-token", "", "a `TOKEN`")
	flags.String("tls-key", "", "a `FILE`")
	flags.Int("key-size", 0, "")
	for name, want := range map[string]bool{"api-token": true, "tls-key": false, "key-size": false} {
		if got := hasSecret(flags.Lookup(name)); got != want {
			t.Errorf("%s is secret: %v", name, got)
		}
	}
	must(t, flags.Set("api-token", "hunter2"))
	must(t, flags.Set("tls-key", "/etc/key.pem"))
	for _, json := range []bool{false, true} {
		var out bytes.Buffer
		must(t, Print(output.Printer{W: &out, JSON: json}, flags, &Sources{}, nil))
		expectContains(t, out.String(), "(secret)", "/etc/key.pem")
		if strings.Contains(out.String(), "hunter2") {
			t.Errorf("output contains the secret: %s", out.String())
		}
	}
	picky := &Choice{Words: []string{"a"}}
	flags.Var(picky, "admin-token", "a `TOKEN`")
	err := (&Sources{byFlag: map[string]string{}}).set(flags, flags.Lookup("admin-token"), "hunter2", "$X")
	if err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
	// The YAML library's error for an unknown alias quotes the value.
	if _, err := parseConfig("f", []byte("api-token: *hunter2\n"), flags); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("got %v", err)
	}
}

// The words that a flag accepts may be written in any case.
func TestChoiceIgnoresCase(t *testing.T) {
	t.Parallel()
	c := Choice{Value: "text", Words: []string{"text", "json"}}
	if err := c.Set("JSON"); err != nil || c.Value != "json" {
		t.Errorf("%q, %v", c.Value, err)
	}
	if err := c.Set("yaml"); err == nil || c.Value != "json" {
		t.Errorf("%q, %v", c.Value, err)
	}
}

var must = testutil.Must

func expectContains(t testing.TB, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("got %q, want it to contain %q", text, part)
		}
	}
}
