package testcluster

import (
	"crypto/rand"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// leaderStatus returns the leader's status without writing a log entry.
func leaderStatus(t *testing.T, c *Cluster) sema.NodeStatus {
	t.Helper()
	status, err := c.Leader().Backend().Status(t.Context(), wire.StatusRequest{NodeOnly: true})
	if err != nil {
		t.Fatal(err)
	}
	return status.Nodes[0]
}

func TestQuietClusterKeepsTimeAcrossLeaderChanges(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	const (
		duration = 20 * time.Second
		changes  = 3
		// An uneven pause makes each change happen shortly before the next clock entry, when the most time is unrecorded.
		pause = 4900 * time.Millisecond
		// transferTime is ample for a transfer, during which there is no leader.
		transferTime = 100 * time.Millisecond
	)
	leaderChanges := map[string]struct {
		change func(t *testing.T, c *Cluster)
		loss   time.Duration // in addition to the time without a leader
	}{
		"transfer": {change: func(t *testing.T, c *Cluster) {
			if _, err := c.Client().TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
		}},
		"shutdown": {change: func(_ *testing.T, c *Cluster) {
			id := c.Leader().ID()
			c.Stop(id)
			c.Start(id)
		}},
		"crash": {loss: time.Second, change: func(_ *testing.T, c *Cluster) {
			id := c.Leader().ID()
			c.Kill(id)
			c.Leader()
			c.Start(id)
		}},
	}
	for name, test := range leaderChanges {
		for _, minimumHold := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, minimum hold time %t", name, minimumHold), func(t *testing.T) {
				if minimumHold != (name == "shutdown") {
					testutil.Long(t)
				}
				t.Parallel()
				Run(t, Options{}, func(t *testing.T, c *Cluster) {
					var holder sema.Service = c.Client()
					ttl := duration
					if minimumHold {
						holder = c.Client().WithTerms(sema.Terms{AtLeast: duration})
						ttl = time.Hour
					}
					c.Leader()
					earliest := time.Now().Add(duration)
					if _, err := holder.Acquire(t.Context(), "job", "first", ttl); err != nil {
						t.Fatal(err)
					}
					latest := time.Now().Add(duration + transferTime)
					if minimumHold {
						if err := holder.Release(t.Context(), "job"); err != nil {
							t.Fatal(err)
						}
					}
					for range changes {
						<-time.After(pause)
						began := time.Now()
						test.change(t, c)
						c.Leader()
						latest = latest.Add(test.loss + transferTime)
						if test.loss > 0 {
							latest = latest.Add(time.Since(began)) // the election
						}
					}
					info, err := c.Client().AcquireWait(t.Context(), "job", "second", time.Minute, nil)
					if err != nil || info.Status != sema.Acquired {
						t.Fatalf("AcquireWait returned %v, %v", info.Status, err)
					}
					if now := time.Now(); now.Before(earliest) || now.After(latest) {
						t.Errorf("the lock was granted %v after its deadline, want 0 to %v", now.Sub(earliest), latest.Sub(earliest))
					}
				})
			})
		}
	}
}

func TestIdleWriteRate(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{Nodes: 1, ElectionTimeout: time.Minute}, func(t *testing.T, c *Cluster) {
		wantEntries := func(state string, period time.Duration, want uint64) {
			t.Helper()
			<-time.After(500 * time.Millisecond) // keeps the ends of the period away from the entries
			before := leaderStatus(t, c).AppliedIndex
			<-time.After(period)
			if got := leaderStatus(t, c).AppliedIndex - before; got != want {
				t.Errorf("%s: the leader wrote %d entries in %v, want %d", state, got, period, want)
			}
		}
		c.Leader()
		<-time.After(time.Minute) // the leader raises the feature level
		wantEntries("new cluster", 5*time.Minute, 0)

		holder := c.Client()
		if _, err := holder.Acquire(t.Context(), "job", "holder", time.Hour); err != nil {
			t.Fatal(err)
		}
		wantEntries("one lock", time.Minute, 60)

		if err := holder.Release(t.Context(), "job"); err != nil {
			t.Fatal(err)
		}
		wantEntries("only a client record", 5*time.Minute, 5)

		<-time.After(2 * fsm.ClientRetention)
		if size := leaderStatus(t, c).Room.State; size != 0 {
			t.Errorf("the state has %d bytes after the client record should have been dropped", size)
		}
		wantEntries("empty again", 5*time.Minute, 0)
	})
}

func TestClockEntriesReclaimNoLock(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		holder := c.Client()
		for _, name := range []string{"renewed late", "abandoned"} {
			if _, err := holder.Acquire(t.Context(), name, "holder", time.Second); err != nil {
				t.Fatal(err)
			}
		}
		<-time.After(10 * time.Second)
		c.Restart(c.Leader().ID())
		<-time.After(10 * time.Second)
		if _, err := holder.Touch(t.Context(), "renewed late"); err != nil {
			t.Errorf("late renewal: %v", err)
		}
		if info, err := c.Client().Acquire(t.Context(), "abandoned", "next", time.Second); err != nil || info.Status != sema.ForcedReleased {
			t.Errorf("acquiring an expired lock returned %v, %v, want %v", info.Status, err, sema.ForcedReleased)
		}
	})
}

func TestClusterFullOfClientRecordsRecoversWithoutTraffic(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	Run(t, Options{Nodes: 1, ElectionTimeout: time.Minute}, func(t *testing.T, c *Cluster) {
		c.machine("n1").memory.Store(100_000)
		backend := c.Leader().Backend()
		<-time.After(5 * time.Second) // the leader reads the new limit
		runAsNewClient := func() error {
			attempt := sema.Attempt{Client: sema.ClientID([]byte(rand.Text())), Seq: 1, LowestOpen: 1}
			info, err := backend.Acquire(t.Context(), wire.AcquireRequest{Name: "job", Owner: "cron", Timeout: time.Minute, Attempt: attempt})
			if err == nil {
				_, err = backend.Release(t.Context(), wire.ReleaseRequest{Name: "job", Token: info.Token})
			}
			return err
		}
		var err error
		for i := 0; i < 10_000 && err == nil; i++ {
			err = runAsNewClient()
		}
		if !errors.Is(err, sema.ErrFull) {
			t.Fatalf("filling the cluster returned %v, want %v", err, sema.ErrFull)
		}
		<-time.After(2*fsm.ClientRetention + time.Minute)
		if err := runAsNewClient(); err != nil {
			t.Errorf("after the retention time: %v", err)
		}
	})
}
