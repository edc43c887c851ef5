package servecmd

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/localcluster"
)

// delayedGrants is a lock service for a single worker. It grants each request at once, and calls delay
// before it returns the response.
type delayedGrants struct {
	sema.Service
	delay func(context.Context)
	token uint64
}

func (s *delayedGrants) Acquire(ctx context.Context, name, _ string, ttl time.Duration) (sema.Info, error) {
	s.token++
	s.delay(ctx)
	return sema.Info{Name: name, Status: sema.Acquired, Token: s.token, Timeout: ttl}, ctx.Err()
}

func (s *delayedGrants) Touch(context.Context, string) (sema.Info, error) { return sema.Info{}, nil }

func (s *delayedGrants) Release(context.Context, string) error { return nil }

// demoScenario is the timeline of a demo with a duration of 8 s. Times count from its start.
type demoScenario struct {
	firstGrant time.Duration // the cluster grants no lock before this time
	leaderFrom time.Duration // there is no leader to kill before this time
	newLeader  time.Duration // requests that start after the kill are granted from this time on
	interrupt  time.Duration // 0 means no Ctrl-C
}

// play runs the scenario with one worker, and returns the virtual time that it took, the output and the
// result. The worker spends most of its time waiting for a response, so the old leader's last grant arrives
// after the kill.
func (s demoScenario) play(t *testing.T) (time.Duration, string, error) {
	start := time.Now()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	if s.interrupt != 0 {
		time.AfterFunc(s.interrupt, stop)
	}
	var out strings.Builder
	d := &demo{duration: 8 * time.Second, permits: 1, out: &out, local: &localcluster.Cluster{}, check: newDemoCheck(1)}

	svc := &delayedGrants{delay: func(ctx context.Context) {
		available := s.firstGrant
		if d.check.leaderIsDead() {
			available = s.newLeader
		}
		select {
		case <-time.After(max(available-time.Since(start), 50*time.Millisecond)):
		case <-ctx.Done():
		}
	}}
	var worker sync.WaitGroup
	worker.Go(func() {
		for ctx.Err() == nil {
			if err := d.runSection(ctx, svc, "worker"); err != nil && ctx.Err() == nil {
				t.Error(err)
				return
			}
		}
	})
	d.narrate(ctx, func() bool { return time.Since(start) >= s.leaderFrom })
	took := time.Since(start)
	interrupted := ctx.Err() != nil
	stop()
	worker.Wait()
	err := d.check.summary(&out, interrupted)
	return took, out.String(), err
}

func TestDemoWaitsForGrantFromNewLeader(t *testing.T) {
	t.Parallel()
	const (
		never      = time.Hour
		failedOver = "requested after the leader was killed"
		notKilled  = "stopped before the leader was killed"
		noGrant    = "stopped before a new leader's first grant"
	)
	for _, tc := range []struct {
		name     string
		scenario demoScenario
		took     time.Duration // rounded down to half a second
		want     string
		wantErr  error
	}{
		{"fast failover", demoScenario{newLeader: 5 * time.Second}, 8 * time.Second, failedOver, nil},
		{"slow failover", demoScenario{newLeader: 37 * time.Second}, 37500 * time.Millisecond, failedOver, nil},
		{"no failover", demoScenario{newLeader: never}, 38 * time.Second, noGrant, errDemo},
		{"late first grant", demoScenario{firstGrant: 12 * time.Second}, 12500 * time.Millisecond, failedOver, nil},
		{"late leader", demoScenario{leaderFrom: 12 * time.Second}, 12500 * time.Millisecond, failedOver, nil},
		{"no leader to kill", demoScenario{leaderFrom: never}, 38 * time.Second, notKilled, errDemo},
		{"interrupt before the kill", demoScenario{interrupt: time.Second}, time.Second, notKilled, nil},
		{"interrupt in overtime", demoScenario{newLeader: never, interrupt: 9 * time.Second}, 9 * time.Second, noGrant, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				took, text, err := tc.scenario.play(t)
				if took.Truncate(500*time.Millisecond) != tc.took {
					t.Errorf("the demo took %v, want %v", took, tc.took)
				}
				if !errors.Is(err, tc.wantErr) {
					t.Errorf("got %v, want %v", err, tc.wantErr)
				}
				expectContains(t, text, tc.want)
				for line := range strings.Lines(text) {
					if len(strings.TrimSuffix(line, "\n")) > 80 {
						t.Errorf("got a line of more than 80 columns: %q", line)
					}
				}
			})
		})
	}
}

// A failover under load needs a critical section before the kill.
func TestDemoKillsLeaderOnlyAfterFirstSection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := &demo{duration: time.Second, out: &strings.Builder{}, local: &localcluster.Cluster{}, check: newDemoCheck(1)}
		d.narrate(t.Context(), func() bool {
			t.Fatal("the demo killed the leader although no section had run")
			return true
		})
	})
}
