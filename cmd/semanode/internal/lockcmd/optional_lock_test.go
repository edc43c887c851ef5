package lockcmd

import (
	"context"
	"io"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/testcluster"
)

// These tests follow the CLI row of the recipe "Work that may run without its lock". In real time, its limit could
// expire before a healthy node responds. They therefore use virtual time, and call only the step of the lock command
// that either returns the lock or determines the exit code.

const busyCode = 9

var optionalLockRow = regexp.MustCompile("(?m)^\\| CLI \\| Pass `(--\\S+) (\\S+)`.* also pass \\[`(--\\S+)`\\].*" +
	"An outage is then exit code 75,")

// acquireOptionalLock acquires the lock "cache" with the flags of the recipe.
func acquireOptionalLock(t *testing.T, c *testcluster.Cluster) (*client.Lock, error) {
	t.Helper()
	page, err := os.ReadFile("../../../../docs/guides/recipes.md")
	must(t, err)
	row := optionalLockRow.FindStringSubmatch(string(page))
	if row == nil {
		t.Fatalf("the recipe has no row that matches %s", optionalLockRow)
	}

	cmd := &cobra.Command{}
	l := &lockCmd{name: "cache", owner: "me", terms: settings.AddTerms(cmd), messages: output.NewNotifier(io.Discard)}
	defer l.messages.Flush()
	settings.AddTTL(cmd, &l.ttl)
	cmd.Flags().DurationVar(&l.wait, "wait", 0, "")
	l.conflict.addFlag(cmd, exit.NotAcquired)
	must(t, cmd.ParseFlags([]string{row[1], row[2], row[3], strconv.Itoa(busyCode)}))
	must(t, l.conflict.load(cmd))
	l.setTTL(l.ttl)

	ctx, cancel := context.WithCancelCause(t.Context())
	t.Cleanup(func() { cancel(nil) })
	start := time.Now()
	hold, err := l.acquireInterruptibly(ctx, cancel, c.Client().Client, nil)
	if took := time.Since(start); took > 6*time.Second {
		t.Errorf("the acquire took %v, want at most one second and 5s for the undo", took)
	}
	return hold, err
}

func TestOptionalLockRecipeKeepsLockForSlowWork(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		c.Leader()
		hold, err := acquireOptionalLock(t, c)
		must(t, err)
		time.Sleep(time.Minute)
		must(t, hold.Context().Err())
		must(t, hold.Unlock(t.Context()))
	})
}

func TestOptionalLockRecipeDistinguishesBusyLockFromOutage(t *testing.T) {
	testcluster.Run(t, testcluster.Options{}, func(t *testing.T, c *testcluster.Cluster) {
		expectExit := func(state string, want int) {
			t.Helper()
			if _, err := acquireOptionalLock(t, c); exit.Code(err) != want {
				t.Errorf("%s: got exit code %d (%v), want %d", state, exit.Code(err), err, want)
			}
		}
		_, err := c.Client().Acquire(t.Context(), "cache", "rival", time.Hour)
		must(t, err)
		expectExit("with a busy lock", busyCode)

		leader := c.Leader().ID()
		for _, id := range c.IDs() {
			if id != leader {
				c.Kill(id)
			}
		}
		expectExit("before the leader has stepped down", 75)
		expectExit("without a leader", 75)
		c.Kill(leader)
		expectExit("without any node", 75)
	})
}
