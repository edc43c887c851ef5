package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/testutil"
)

// privateNetwork returns a wrapper command that enters a new network namespace and runs the shell command
// setup in it.
func privateNetwork(t *testing.T, setup string) []string {
	t.Helper()
	wrapper := []string{"unshare", "--net", "--map-root-user", "sh", "-c", setup + ` && exec "$@"`, "sh"}
	probe := slices.Concat(wrapper, []string{"true"})
	if out, err := exec.Command(probe[0], probe[1:]...).CombinedOutput(); err != nil {
		testutil.Missing(t, "ROOT", "cannot set up a private network namespace: %v: %s", err, out)
	}
	return wrapper
}

func TestLocalClustersReportUnusableLoopback(t *testing.T) {
	t.Parallel()
	existing := filepath.Join(dataDir(t), "dev")
	p, _ := startDev(t, "--nodes", "1", "--data-dir", existing)
	p.stop()

	commands := []struct {
		name string
		args []string
		code int
	}{
		{"demo", []string{"demo"}, exitFailed},
		{"dev", []string{"dev"}, exitFailed},
		{"dev with a new directory", []string{"dev", "--data-dir", filepath.Join(dataDir(t), "dev")}, exitFailed},
		{"dev with an existing cluster", []string{"dev", "--data-dir", existing}, exitFailed},
		{"chaos", []string{"chaos", "--", "true"}, exit.NotRun},
	}
	for _, network := range []struct {
		name  string
		setup string
		want  []string
	}{
		// Depending on the kernel, either listening or connecting fails.
		{"interface down", "true", []string{" 127.0.0.1: ", "check that the loopback interface is up"}},
		{"no address", "ip link set lo up && ip address del 127.0.0.1/8 dev lo",
			[]string{"cannot listen on 127.0.0.1: ", "cannot assign requested address"}},
	} {
		t.Run(network.name, func(t *testing.T) {
			wrapper := privateNetwork(t, network.setup)
			for _, command := range commands {
				t.Run(command.name, func(t *testing.T) {
					temp := dataDir(t)
					r := startWith(t, wrapper, []string{"TMPDIR=" + temp}, command.args...).result()
					expectContains(t, r.mustFail(t, command.code), network.want...)
					if left := contents(t, temp); len(left) != 0 {
						t.Errorf("%d temporary files were left behind", len(left))
					}
				})
			}
		})
	}
}
