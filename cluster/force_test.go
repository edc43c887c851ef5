package cluster_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

// acquireJobs concurrently acquires n locks, named jobs/0000 and so on.
func acquireJobs(t testing.TB, svc sema.Service, n int) {
	t.Helper()
	var wg sync.WaitGroup
	for worker := range 64 {
		wg.Go(func() {
			for i := worker; i < n; i += 64 {
				if info, err := svc.Acquire(testContext(t), fmt.Sprintf("jobs/%04d", i), "alice", time.Hour); err != nil || info.Status != sema.Acquired {
					t.Errorf("%+v, %v", info, err)
				}
			}
		})
	}
	wg.Wait()
}

// ForceReleaseAll releases the locks that were held when they were counted, but no later ones. It uses
// few entries while leaving space in them for other commands, grants the freed locks to their waiters,
// and is idempotent.
func TestForceReleaseAllReleasesCountedLocks(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		const jobs = 1000
		h := startHarness(t, 3, nil)
		c := localClient(t, h.follower())
		acquireJobs(t, c, jobs)
		for _, name := range []string{"jobs", "job", "jobt", "a", "z"} {
			acquire(t, c, name, "bob", time.Hour)
		}
		other := localClient(t, h.follower())
		served := make(chan sema.Info, 1)
		queued := make(chan struct{})
		go func() {
			info, err := other.AcquireWait(testContext(t), "jobs/0007", "carol", time.Hour, func(sema.Place) { close(queued) })
			if err != nil {
				t.Error(err)
			}
			served <- info
		}()
		<-queued

		holds, err := c.CountHolds(testContext(t), "jobs")
		if err != nil || holds.Count != jobs+1 {
			t.Fatalf("%+v, %v", holds, err)
		}
		late := acquire(t, c, "jobs/late", "dave", time.Hour)
		first := h.leader().AppliedIndex()
		ended, err := c.ForceReleaseAll(testContext(t), holds, nil)
		if err != nil || ended != (client.Ended{Holds: jobs + 1}) {
			t.Fatalf("%+v, %v", ended, err)
		}
		if entries := h.leader().AppliedIndex() - first; entries < jobs/64 || entries > 30 {
			t.Errorf("the release took %d entries, want 15 to 30", entries)
		}
		if info := <-served; info.Status != sema.Acquired || info.Token <= holds.LastToken {
			t.Errorf("the waiter got %+v, want a new grant", info)
		}
		if again, err := c.ForceReleaseAll(testContext(t), holds, nil); err != nil || again.Holds != 0 {
			t.Errorf("repeated release: got %+v, %v, want no locks released", again, err)
		}
		page, err := c.List(testContext(t), sema.ListRequest{})
		if err != nil {
			t.Fatal(err)
		}
		var left []string
		for _, info := range page.Infos {
			left = append(left, info.Name)
		}
		if got := strings.Join(left, " "); got != "a job jobs/0007 jobs/late jobt z" {
			t.Errorf("wrong locks remain: %s", got)
		}
		if got, err := c.Get(testContext(t), "jobs/late"); err != nil || got.Token != late.Token {
			t.Errorf("lock acquired after the count: %+v, %v", got, err)
		}
		if all, err := c.CountHolds(testContext(t), ""); err != nil || all.Count != 6 {
			t.Errorf("count of all locks: got %+v, %v, want 6", all, err)
		}
	})
}

// If the leader changes during ForceReleaseAll, the client continues with the next one. The result
// counts the locks that are known to be released, and AtLeast is set if there may be more.
func TestForceReleaseAllSurvivesLeaderChange(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const jobs = 1500
	for name, leave := range map[string]func(*harness, *cluster.Node){
		"transfer": func(_ *harness, n *cluster.Node) { n.HandOver() },
		"kill":     func(h *harness, n *cluster.Node) { h.kill(n.ID()) },
	} {
		runSimulated(t, name, func(t *testing.T) {
			h := startHarness(t, 3, nil)
			c := h.client()
			acquireJobs(t, c, jobs)
			holds, err := c.CountHolds(testContext(t), "jobs/")
			if err != nil || holds.Count != jobs {
				t.Fatalf("%+v, %v", holds, err)
			}
			leader := h.leader()
			first := leader.AppliedIndex()
			type outcome struct {
				ended client.Ended
				err   error
			}
			done := make(chan outcome, 1)
			go func() {
				ended, err := c.ForceReleaseAll(testContext(t), holds, nil)
				done <- outcome{ended, err}
			}()
			testutil.Until(t, "the release has started", func() bool { return leader.AppliedIndex() >= first+3 })
			leave(h, leader)
			got := <-done
			undercounted := got.ended.Holds < jobs && !got.ended.AtLeast
			if got.err != nil || got.ended.Holds > jobs || undercounted {
				t.Errorf("%+v", got)
			}
			if left, err := c.CountHolds(testContext(t), "jobs/"); err != nil || left.Count != 0 {
				t.Errorf("wrong number of locks remain: %+v, %v", left, err)
			}
		})
	}
}

// If the caller may force only some of the names, nothing is released and the error lists the permitted
// prefixes. The audit log records the caller, the prefix and the number of locks.
func TestForceReleaseAllRequiresPermission(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		operator := access.NewToken()
		file := writeAccessFile(t, `
identities:
  - {name: operator, tokens: ["`+operator.Hash().String()+`"]}
  - {name: reader, tokens: ["`+reader.Hash().String()+`"]}
rules:
  - {who: [operator], names: ["jobs/a", "jobs/b"], rights: [force]}
  - {who: [reader], names: [""], rights: [read, acquire]}
`)
		audit := new(testutil.Buffer)
		h := startHarness(t, 1, func(c *cluster.Config) {
			c.AccessFile = file
			c.AuditLogger = hclog.New(&hclog.LoggerOptions{Output: audit})
		})
		node := localClient(t, h.leader()) // exempt from access control
		for _, name := range []string{"jobs/a1", "jobs/a2", "jobs/b", "jobs/c"} {
			acquire(t, node, name, "alice", time.Hour)
		}
		holds, err := node.CountHolds(testContext(t), "jobs/")
		if err != nil || holds.Count != 4 {
			t.Fatalf("%+v, %v", holds, err)
		}
		for _, tc := range []struct {
			who    access.Token
			prefix string
			ended  uint64
			denied string
		}{
			{reader, "jobs/", 0, `lacks the right "force" on "jobs/"`},
			{operator, "jobs/", 0, `only some of the names that start with "jobs/": use "jobs/a", "jobs/b"`},
			{operator, "", 0, `only some of the names`},
			{operator, "jobs/c", 0, `lacks the right "force" on "jobs/c"`},
			{operator, "jobs/a", 2, ""},
			{operator, "jobs/b/", 0, ""},
		} {
			c := h.clientAs(tc.who)
			holds.Prefix = tc.prefix
			_, counted := c.CountHolds(testContext(t), tc.prefix)
			ended, err := c.ForceReleaseAll(testContext(t), holds, nil)
			if tc.denied == "" && (err != nil || counted != nil || ended.Holds != tc.ended) {
				t.Errorf("%q: %+v, %v, %v", tc.prefix, ended, err, counted)
			}
			for _, err := range []error{err, counted} {
				if tc.denied != "" && (!errors.Is(err, sema.ErrDenied) || !strings.Contains(err.Error(), tc.denied) || ended.Holds != 0) {
					t.Errorf("%q: %+v, %v", tc.prefix, ended, err)
				}
			}
		}
		if left, err := node.CountHolds(testContext(t), ""); err != nil || left.Count != 2 {
			t.Errorf("wrong number of locks remain: %+v, %v", left, err)
		}
		testutil.Eventually(t, "the audit log records the release", func() error {
			if log := audit.String(); !strings.Contains(log, "holds ended by force: identity=operator from=127.0.0.1:") || !strings.Contains(log, "prefix=jobs/a holds=2") {
				return errors.New(log)
			}
			return nil
		})
	})
}

func TestForceReleaseAllFreesCapacity(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h, _ := startWithMemory(t, 3, 200_000)
		c := localClient(t, h.follower())
		kept := acquire(t, c, "kept", "owner", time.Hour)
		filled := fillCluster(t, h.leader(), "jobs/")
		holds, err := c.CountHolds(testContext(t), "jobs/")
		if err != nil || holds.Count != uint64(filled) {
			t.Fatalf("got count %+v, want %d; error %v", holds, filled, err)
		}
		if ended, err := c.ForceReleaseAll(testContext(t), holds, nil); err != nil || ended.Holds != holds.Count {
			t.Fatalf("%+v, %v", ended, err)
		}
		if info := acquire(t, c, "new", "owner", time.Hour); info.Status != sema.Acquired {
			t.Errorf("%+v", info)
		}
		if got, err := c.Get(testContext(t), "kept"); err != nil || got.Token != kept.Token {
			t.Errorf("lock outside the prefix: %+v, %v", got, err)
		}
	})
}
