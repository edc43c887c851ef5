package client_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// A new token takes effect within a second, and the last valid token stays in use while the file has none.
func TestTokenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "token")
		write := func(text string) {
			t.Helper()
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var log testutil.Buffer
		defer slog.SetDefault(slog.Default())
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		first := access.NewToken()
		second := access.NewToken()
		source := client.TokenFile(file)
		if _, err := source(); err == nil {
			t.Error("got a token without a file")
		}
		write(" " + string(first) + "\r\n")
		wantToken := func(want access.Token) {
			t.Helper()
			if got, err := source(); err != nil || got != string(want) {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		}
		wantToken(first)
		write(string(second))
		wantToken(first)
		time.Sleep(time.Second)
		wantToken(second)
		for _, part := range []string{string(second)[:40], ""} { // the file is being written
			write(part)
			time.Sleep(time.Second)
			wantToken(second)
		}
		write(string(first) + "\n")
		time.Sleep(time.Second)
		wantToken(first)
		testutil.Must(t, os.Remove(file))
		for range 3 {
			time.Sleep(time.Hour)
			wantToken(first)
		}
		if got := strings.Count(log.String(), "keeping the previous access token"); got != 2 {
			t.Errorf("got %d warnings, want one for each time without a token:\n%s", got, log.String())
		}
	})
}

func TestConfigRejectsInvalidToken(t *testing.T) {
	base := client.Config{Endpoints: []string{"127.0.0.1:1"}}
	for _, change := range []func(*client.Config){
		func(c *client.Config) { c.Token = "secret" },
		func(c *client.Config) {
			c.Token = string(access.NewToken())
			c.TokenSource = client.TokenFile("x")
		},
	} {
		cfg := base
		change(&cfg)
		if err := cfg.Validate(); err == nil {
			t.Errorf("%+v was accepted", cfg)
		}
	}
}

func TestTokenFileAfterChdir(t *testing.T) {
	t.Chdir(t.TempDir())
	want := access.NewToken()
	if err := os.WriteFile("token", []byte(want), 0o600); err != nil {
		t.Fatal(err)
	}
	source := client.TokenFile("token")
	t.Chdir(t.TempDir())
	if got, err := source(); err != nil || got != string(want) {
		t.Errorf("the token of the original file was not read: %v", err)
	}
}
