package main

import (
	"strings"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/cli"
	"github.com/semanode/sema/cmd/semanode/internal/connect"
	"github.com/semanode/sema/internal/lib/network/loopback"
)

// If no endpoint accepts connections, commands explain early how to start a cluster instead of staying
// silent until --rpc-timeout.
func TestCommandsReportMissingListener(t *testing.T) {
	t.Parallel()
	dead := loopback.FreeAddr()
	var waiting []*process
	for _, args := range [][]string{{"get", "a"}, {"touch", "a", "--token", "1"}, {"lock", "a", "--", "true"}} { // with explicit endpoints, these keep trying
		waiting = append(waiting, start(t, append([]string{args[0], "--endpoints", dead}, args[1:]...)...))
	}
	misspelled := startEnv(t, []string{"SEMANODE_ENDPOINT=" + dead}, "status", "--endpoints", dead) // a common misspelling
	patient := start(t, "get", "a", "--endpoints", dead, "--rpc-timeout", "2s")                     // an explicit timeout is used in full
	// This name is invalid, so it is never sent to a DNS server.
	invalid := start(t, "status", "--endpoints", "no..host:7362")
	expectContains(t, semanode(t, "status", "--endpoints", dead).mustFail(t, exitFailed), "no node is listening at "+dead, `"semanode dev"`, "$SEMANODE_ENDPOINTS")
	expectContains(t, invalid.result().mustFail(t, exitFailed), `unknown host "no..host"`)
	expectContains(t, misspelled.result().mustFail(t, exitFailed), "no node is listening", "did you mean $SEMANODE_ENDPOINTS?")
	for _, p := range waiting {
		p.waitForStderr("still trying")
		expectContains(t, p.stderr.String(), "no response from any node", dead, "nothing is listening", `"semanode dev"`)
		p.kill()
	}
	if text := patient.result().mustFail(t, exitFailed); !strings.Contains(text, "no leader found") {
		t.Errorf("unexpected output: %s", text)
	}
}

func TestWhichCommandsFailFastWithoutListener(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"status":                 true,
		"status --endpoints h:1": true,
		"get a":                  true,
		"acquire a":              true,
		"release a --force":      true,
		"get a --endpoints h:1":  false,
		"acquire a --wait 1h":    false,
		"touch a --token 1":      false,
		"release a --token 1":    false,
	} {
		cmd, rest, err := cli.NewRoot("semanode").Find(strings.Fields(line))
		must(t, err)
		must(t, cmd.ParseFlags(rest))
		if connect.FailsFast(cmd) != want {
			t.Errorf("%s: fails fast is %v, want %v", line, !want, want)
		}
	}
}
