package rediscmd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/daemon"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/redis"
)

func TestDefaultAddressIsLocal(t *testing.T) {
	if addr, err := ParseAddress("listen", New().Flag("listen").DefValue); err != nil || !addr.Local() {
		t.Errorf("the default address is %v, %v", addr, err)
	}
}

func TestRemoteAddressNeedsTLSAndPassword(t *testing.T) {
	for listen, local := range map[string]bool{
		"127.0.0.1:6390": true, "[::1]:6390": true, "localhost:6390": true, "127.0.0.1": true, "unix:redis.sock": true,
		":6390": false, "*:6390": false, "0.0.0.0": false, "[::]:6390": false, "192.0.2.1:6390": false, "gateway.example:6390": false,
	} {
		for _, c := range []struct {
			flags
			enough bool
		}{
			{flags{}, false},
			{flags{passwordFile: "p"}, false},
			{flags{cert: "c", key: "k"}, false},
			{flags{cert: "c", key: "k", passwordFile: "p"}, true},
			{flags{insecure: true}, true},
		} {
			c.listen = listen
			c.debug = &daemon.DebugAddrs{}
			c.server.MaxConnections = 1
			_, err := c.validate()
			wrongCode := err != nil && exit.Code(err) != exit.Usage
			if (err == nil) != (local || c.enough) || wrongCode {
				t.Errorf("%+v: error %v", c.flags, err)
			}
		}
	}
}

func TestValidateReportsAllErrors(t *testing.T) {
	_, err := (&flags{listen: "nonsense", key: "k", processors: -1, debug: &daemon.DebugAddrs{}}).validate()
	for _, flag := range []string{"invalid listen", "--listen-tls-cert", "processors", "max-connections"} {
		if err == nil || !strings.Contains(err.Error(), flag) {
			t.Errorf("got %v, want an error about %s", err, flag)
		}
	}
}

func TestParseAddress(t *testing.T) {
	for text, want := range map[string]Address{
		"127.0.0.1:1": {tcp: "127.0.0.1:1"}, "::1": {tcp: "[::1]:6390"},
		"unix:/run/a": {path: "/run/a"}, "unix:///run/a": {path: "/run/a"},
		"": {}, "6390": {}, "unix:": {}, "unix:@abstract": {}, "/run/a": {}, "127.0.0.1:99999": {},
		"https://127.0.0.1:1": {}, "redis://:opensesame@127.0.0.1:1": {},
	} {
		got, err := ParseAddress("listen", text)
		leaksPassword := err != nil && strings.Contains(err.Error(), "opensesame")
		if got != want || (err != nil) != (want == Address{}) || leaksPassword {
			t.Errorf("%q: got %+v, %v; want %+v", text, got, err, want)
		}
	}
}

func TestReadPassword(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	if _, err := readPassword(path); err == nil {
		t.Error("a missing file is accepted")
	}
	longest := strings.Repeat("x", redis.MaxPasswordBytes)
	for content, want := range map[string]string{
		"a b\r\n": "a b", longest + "\n": longest,
		"": "", " \n": "", "a\nb": "", longest + "x": "", "a" + strings.Repeat(" ", 1<<20): "",
	} {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readPassword(path); got != want || (err != nil) != (want == "") {
			t.Errorf("%.20q: got %q, %v; want %q", content, got, err, want)
		}
	}
}
