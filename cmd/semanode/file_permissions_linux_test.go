package main

import (
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
)

// Client commands warn about exposed files only on a terminal. Otherwise existing cron jobs would start
// to send mail.
func TestClientsWarnAboutExposedFilesOnTerminal(t *testing.T) {
	file := writeMode(t, "sema_", 0o644)
	for _, tc := range []struct {
		terminal bool
		args     []string
		warned   bool
	}{
		{true, []string{"get", "x", "--rpc-timeout", "0s"}, true}, // fails without sending anything
		{false, []string{"get", "x", "--rpc-timeout", "0s"}, false},
		{true, []string{"lock", "x", "--timeout", "1ms", "true"}, true},
		{true, []string{"lock", "x", "--timeout", "1ms", "-q", "true"}, false},
	} {
		read, stderr := pipe(t)
		if tc.terminal {
			read, stderr = openTerminalPair(t)
		}
		code := cli.Run(t.Context(), append([]string{"semanode"}, tc.args...), strings.NewReader(""), new(strings.Builder), stderr,
			func(name string) string { return map[string]string{"SEMANODE_TOKEN_FILE": file}[name] })
		text := make([]byte, 4096)
		var got string
		for !strings.Contains(got, "want") { // wait for the error, which comes last
			n, err := read.Read(text)
			if err != nil {
				t.Fatal(err)
			}
			got += string(text[:n])
		}
		if code != exitUsage || strings.Contains(got, "other users can read") != tc.warned {
			t.Errorf("%v, at a terminal: %v: code %d, %s", tc.args, tc.terminal, code, got)
		}
	}
}
