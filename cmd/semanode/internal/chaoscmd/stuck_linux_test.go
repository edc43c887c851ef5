package chaoscmd

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

// program takes locks in virtual time.
type program struct {
	*testing.T
	cluster    *testcluster.Cluster
	client     *client.Client
	background *sync.WaitGroup
}

func (p program) lock(name string) *client.Lock {
	lock, err := p.client.Lock(p.Context(), name, client.LockOptions{TTL: 5 * time.Second})
	testutil.Must(p.T, err)
	return lock
}

// work runs n sections of the given length, and returns their tokens.
func (p program) work(name string, n int, length time.Duration) (tokens []uint64) {
	for range n {
		lock := p.lock(name)
		tokens = append(tokens, lock.Token())
		time.Sleep(length)
		testutil.Must(p.T, lock.Unlock(p.Context()))
	}
	return tokens
}

// runProgram calls test with a new cluster, and then waits for the program's goroutines.
func runProgram(t *testing.T, test func(program)) {
	testcluster.Run(t, testcluster.Options{Nodes: 1}, func(t *testing.T, c *testcluster.Cluster) {
		p := program{t, c, c.Client().Client, new(sync.WaitGroup)}
		t.Cleanup(p.background.Wait) // runs after the test's context is canceled
		test(p)
	})
}

func TestFindStuckLock(t *testing.T) {
	const section = 200 * time.Millisecond
	for name, c := range map[string]struct {
		program func(program)
		stuck   string // "" if no lock is stuck
	}{
		"missing release": {stuck: "account/1", program: func(p program) {
			p.work("account/1", minSections, section)
			p.lock("account/1")
		}},
		"deadlock before the first release": {stuck: "row/1", program: func(p program) {
			for wanted, held := range map[string]*client.Lock{"row/2": p.lock("row/1"), "row/1": p.lock("row/2")} {
				p.background.Go(func() { _, _ = p.client.Lock(held.Context(), wanted, client.LockOptions{}) })
			}
			time.Sleep(time.Minute)
		}},
		"ignored name": {program: func(p program) {
			p.work("ignored", minSections, section)
			p.lock("ignored")
		}},
		"leader": {program: func(p program) {
			p.work("leader", minSections-1, section)
			p.lock("leader")
		}},
		"slow section": {program: func(p program) {
			p.work("job", minSections, section)
			p.work("job", 1, time.Minute)
			lock := p.lock("job")
			p.background.Go(func() {
				wakeup.Sleep(p.Context(), 2*time.Minute)
				_ = lock.Unlock(p.Context()) // fails if the test has ended
			})
		}},
		"holder has exited": {program: func(p program) {
			p.work("job", minSections, section)
			_, err := p.cluster.Client().Acquire(p.Context(), "job", "exited", time.Minute)
			testutil.Must(p.T, err)
		}},
		"work continues under other names": {program: func(p program) {
			p.work("account/1", minSections, section)
			p.lock("account/0")
			p.background.Go(func() {
				for wakeup.Sleep(p.Context(), time.Second) {
					if lock, err := p.client.Lock(p.Context(), "account/1", client.LockOptions{}); err == nil {
						_ = lock.Unlock(p.Context()) // fails if the test has ended
					}
				}
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runProgram(t, func(p program) {
				c.program(p)
				r := surveyOf(p.T, p.client, "ignored")
				r.findStuckLock()
				isNamed := strings.Contains(r.stuck, fmt.Sprintf("has held %q", c.stuck))
				if !isNamed && (c.stuck != "" || r.stuck != "") {
					p.Errorf("got %q, want the stuck lock %q", r.stuck, c.stuck)
				}
			})
		})
	}
}
