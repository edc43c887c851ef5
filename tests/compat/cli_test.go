package compat_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
)

type cliCall struct {
	line string
	code int
}

// cliScenario lists commands and their exit codes. It runs on a node on which "forever" is a lock without a TTL, so the
// tokens count from 3. FILE stands for a backup, and ADDR for the node's address.
var cliScenario = []cliCall{
	{"acquire m/a --owner alice --ttl 1h --at-most 2h --also m/pool --permits 3 --weight 2 --also m/doc --shared", 0},
	{"acquire m/pool --owner bob --ttl 1h --permits 3 --at-least 30m", 0},
	{"acquire m/b --owner carol --also m/a", 3},
	{"acquire forever --owner carol", 3},
	{"touch m/doc --token 3", 0},
	{"release m/pool --token 4", 0},
	{"get m/pool", 0},
	{"get forever --holders 5", 0},
	{"list", 0},
	{"watch m/a --until-free --wait 1s", 3},
	{"watch none --until-free", 0},
	{"revoke m/a --grace 30m --wait 0", 0},
	{"revoke m/a --token 3 --wait 0", 0},
	{"revoke none --wait 0", 3},
	{"touch m/a --token 3", 3},
	{"snapshot save FILE", 0},
	{"snapshot inspect FILE --holds", 0},
	{"release m/a --token 3", 0},
	{"release forever --force", 0},
	{"release --force --prefix m/ --dry-run", 0},
	{"release --force --prefix m/ --yes", 0},
	{"history m/a --exact --since 1h --owner ali", 0},
	{"history --token 2", 0},
	{"history forever --top --by held", 0},
	{"status", 0},
	{"members", 0},
	{"acquire rig/a --owner alice --ttl 1d12h", 0},
	{"acquire rigs --one-of rig/a --one-of rig/b --owner bob --ttl 7d --at-least 1d", 0},
	{"acquire rigs --one-of rig/b --owner carol", 3},
	{"acquire rig/a --owner carol --conflict-exit-code 9", 9},
	{"acquire rig/a --owner carol -E 0", 0},
	{"history m/pool --exact --since 1d", 0},
	{"deadlocks", 0},
	{"snapshot save FILE --rotate 1", 0},
	{"status --fault-tolerant", 1},
	{"get rig/a --endpoints http://ADDR", 0},
	{"deadlocks --wide", 0},
	{"limit rig/a 1 --owner alice", 0},
	{"limit frozen 0 --owner alice", 0},
	{"limit --list", 0},
	{"acquire frozen --owner bob", 3},
	{"get frozen", 0},
	{"status", 0},
	{"limit frozen --clear", 0},
}

// TestCLIOutput runs the same commands with the previous binary and the current one, each against its own node. The
// current one must return the same exit codes and JSON values. It may add fields.
func TestCLIOutput(t *testing.T) {
	t.Parallel()
	want := runCLIScenario(t, previous)
	got := runCLIScenario(t, current)
	var differences []string
	for i, c := range cliScenario {
		if want[i].code != c.code || want[i].output == nil {
			t.Fatalf("%s: the previous release returned %+v, but the scenario expects exit code %d and JSON", c.line, want[i], c.code)
		}
		if got[i].code != c.code {
			differences = append(differences, fmt.Sprintf("%s: exit code is %d, was %d", c.line, got[i].code, c.code))
		}
		differences = append(differences, compareJSON(c.line+": output", "", want[i].output, got[i].output)...)
	}
	cliOutput.expectExactly(t, differences)
}

// TestCLIResume runs the steps of a job with "lock --resume", with each combination of CLI and node that involves this
// version. The node's binary acquires and releases the lock, so the steps also differ in their versions.
func TestCLIResume(t *testing.T) {
	t.Parallel()
	forPairs(t, checkCLIResume)
}

func checkCLIResume(t *testing.T, p pair) {
	const exitLost = 76
	addr := startOpenNode(t, p.node)
	var grant struct{ Token json.Number }
	acquired := command(t, p.node.program(t), "acquire", "deploy", "--ttl", "1h", "-o", "json", "--endpoints", addr)
	testutil.Must(t, json.Unmarshal([]byte(acquired), &grant))
	token := grant.Token.String()
	step := func(script string, wantCode int, wantOutput string) {
		t.Helper()
		code, out := run(t, p.client.program(t), "lock", "deploy", "--resume", token, "--endpoints", addr, "--", "sh", "-c", script)
		if code != wantCode || string(out) != wantOutput {
			t.Errorf("%s: exited with %d and printed %q, want %d and %q", script, code, out, wantCode, wantOutput)
		}
	}

	step("exit 9", 9, "")
	step("echo $SEMA_TOKEN", 0, token+"\n")
	command(t, p.node.program(t), "release", "deploy", "--token", token, "--endpoints", addr)
	step("echo too late", exitLost, "")
}

type cliResult struct {
	code   int
	output any // decoded JSON, or nil if there is none
}

func runCLIScenario(t *testing.T, r release) []cliResult {
	t.Helper()
	addr := startUpgradedNode(t, r)
	backup := filepath.Join(t.TempDir(), "backup")
	startGateway(t, r, addr).expect("SET forever value NX", "+OK")
	placeholders := strings.NewReplacer("FILE", backup, "ADDR", addr)
	results := make([]cliResult, len(cliScenario))
	for i, c := range cliScenario {
		args := append(strings.Fields(placeholders.Replace(c.line)), "-o", "json")
		needsEndpoint := !strings.HasPrefix(c.line, "snapshot inspect") && !slices.Contains(args, "--endpoints")
		if needsEndpoint {
			args = append(args, "--endpoints", addr)
		}
		code, out := run(t, r.program(t), args...)
		results[i].code = code
		if err := json.Unmarshal(out, &results[i].output); err != nil {
			t.Logf("%s: %s printed no JSON: %s", r.commit, c.line, out)
		}
	}
	return results
}
