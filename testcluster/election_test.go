package testcluster

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wakeup"
)

// Each term must begin after the previous one has ended, under all faults, revocations and resignations.
func TestElectionTermsNeverOverlap(t *testing.T) {
	testutil.Slow(t)
	const length, ttl = 10 * time.Minute, 4 * time.Second
	Run(t, Options{}, func(t *testing.T, c *Cluster) {
		c.Leader()
		var (
			mu                    sync.Mutex
			previous              context.Context
			previousToken         uint64
			terms, lost, resigned int
		)
		begin := func(term context.Context, token uint64) {
			mu.Lock()
			defer mu.Unlock()
			if term.Err() != nil { // ended before it was observed
				return
			}
			if previous != nil && (previous.Err() == nil || token <= previousToken) {
				t.Errorf("at %v, term %d began while term %d had the error %v", c.Elapsed(), token, previousToken, previous.Err())
			}
			previous = term
			previousToken = token
			terms++
		}
		count := func(n *int) {
			mu.Lock()
			defer mu.Unlock()
			*n++
		}

		work, stop := context.WithTimeout(t.Context(), length)
		defer stop()
		var running sync.WaitGroup
		var elections []*client.Election
		for i := range uint64(3) {
			cl := c.Client()
			e, err := cl.Campaign(t.Context(), "leader", client.LockOptions{Owner: cl.Name, Timeout: ttl})
			if err != nil {
				t.Fatal(err)
			}
			elections = append(elections, e)
			chance := rand.New(rand.NewPCG(c.Seed(), i))
			running.Go(func() {
				for work.Err() == nil {
					term, token, err := e.Await(work)
					if err != nil {
						if work.Err() == nil {
							t.Errorf("the campaign of %s ended: %v", cl.Name, err)
						}
						return
					}
					begin(term, token)
					if !wakeup.Sleep(term, time.Duration(chance.Int64N(int64(time.Minute)))) {
						count(&lost)
					} else if e.Resign(work, token) == nil {
						count(&resigned)
					}
				}
			})
		}
		nemesis := newNemesis(c, Faults(), c.Seed(), func(string) {})
		running.Go(func() { nemesis.run(DrawSchedule(c.Seed(), length, 5*time.Second, Faults()), work.Done()) })
		admin := c.Client()
		running.Go(func() {
			for wakeup.Sleep(work, 40*time.Second) {
				_, _ = admin.revokeOldest(work, "leader", 0) // fails if there is no holder or no leader
			}
		})
		running.Wait()
		if len(nemesis.errs) > 0 || terms < 5 || lost == 0 {
			t.Errorf("inconclusive run; errors of faults: %v", nemesis.errs)
		}
		t.Logf("%d terms: %d lost, %d resigned", terms, lost, resigned)

		// All candidates are still in the election, and each takes over when another leaves.
		for len(elections) > 0 {
			c.Eventually("a candidate is elected", func() (err error) {
				for i, e := range elections {
					if err = e.IsLeader(t.Context()); err == nil {
						elections = append(elections[:i], elections[i+1:]...)
						return e.Close(t.Context())
					}
				}
				return err
			})
		}
	})
}

func TestElectionReplacesIsolatedOrPausedLeader(t *testing.T) {
	for name, fail := range map[string]func(*Cluster, string){"isolated": (*Cluster).Isolate, "paused": (*Cluster).Pause} {
		t.Run(name, func(t *testing.T) {
			Run(t, Options{}, func(t *testing.T, c *Cluster) {
				campaign := func(cl *Client) *client.Election {
					e, err := cl.Campaign(t.Context(), "leader", client.LockOptions{Owner: cl.Name, Timeout: 3 * time.Second})
					if err != nil {
						t.Fatal(err)
					}
					return e
				}
				await := func(e *client.Election) context.Context {
					term, _, err := e.Await(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					return term
				}
				old := c.Client()
				a := campaign(old)
				term := await(a)
				b := campaign(c.Client())
				fail(c, old.Name)
				await(b)
				if _, _, ok := a.Term(); ok || term.Err() == nil {
					t.Error("the old term is still valid")
				}
				c.Heal()
				c.Resume(old.Name)
				if err := b.Close(t.Context()); err != nil {
					t.Error(err)
				}
				await(a)
				if err := a.Close(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
