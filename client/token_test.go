package client_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema/access"
	"github.com/semanode/sema/client"
)

// A new token takes effect within a second, and an invalid token is never returned.
func TestTokenFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "token")
		write := func(text string) {
			t.Helper()
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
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
		write(string(second)[:40])
		time.Sleep(9 * time.Second)
		wantToken(first)
		time.Sleep(time.Second)
		if got, err := source(); err == nil {
			t.Errorf("got %q from a truncated file, want an error", got)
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
