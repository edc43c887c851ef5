package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// Tokens of the identities that startWithTwoIdentities defines. Both may read and acquire the same
// names.
var victim, thief = access.NewToken(), access.NewToken()

func startWithTwoIdentities(t *testing.T, nodes int) *harness {
	t.Helper()
	file := writeAccessFile(t, `
identities:
  - {name: victim, tokens: ["`+victim.Hash().String()+`"]}
  - {name: thief, tokens: ["`+thief.Hash().String()+`"]}
rules:
  - {who: [victim, thief], names: ["a/"], rights: [read, acquire]}
`)
	return startHarness(t, nodes, func(c *cluster.Config) { c.AccessFile = file })
}

// A client with read permission can see the holder's token. That must not let it renew or release the
// lock, through any node or protocol.
func TestOtherIdentityCannotRenewOrRelease(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithTwoIdentities(t, 2)
		for where, node := range map[string]*cluster.Node{"the leader": h.leader(), "a follower": h.follower()} {
			for _, unary := range []bool{false, true} {
				way := fmt.Sprintf("%s, unary %v", where, unary)
				name := "a/" + way
				owner := h.clientAt(node, victim, unary)
				other := h.clientAt(node, thief, unary)
				held := acquire(t, owner, name, "victim", time.Hour)
				seen := acquire(t, other, name, "thief", time.Hour)
				if held.Status != sema.Acquired || seen.Token != held.Token {
					t.Fatalf("%s: got %+v and %+v, want a grant and a rejection that shows its token", way, held, seen)
				}
				if _, err := other.TouchToken(testContext(t), name, held.Token); !errors.Is(err, sema.ErrNotHeld) {
					t.Errorf("%s: renewal by another identity: got %v, want ErrNotHeld", way, err)
				}
				if released, err := other.ReleaseToken(testContext(t), name, held.Token); released || !errors.Is(err, sema.ErrNotHeld) {
					t.Errorf("%s: release by another identity: got %v, %v, want ErrNotHeld", way, released, err)
				}
				if again := acquire(t, other, name, "thief", time.Hour); again.Status != sema.OwnedBySomeoneElse || again.Token != held.Token || again.UpdatedAt != held.UpdatedAt {
					t.Errorf("%s: got %+v, want the unchanged lock %+v", way, again, held)
				}
				if _, err := owner.Touch(testContext(t), name); err != nil {
					t.Errorf("%s: renewal by the holder: %v", way, err)
				}
				if err := owner.Release(testContext(t), name); err != nil {
					t.Errorf("%s: release by the holder: %v", way, err)
				}
				if freed := acquire(t, other, name, "thief", time.Hour); freed.Status != sema.Acquired {
					t.Errorf("%s: acquire after the release: got %+v, want a grant", way, freed)
				}
			}
		}
	})
}

// accountOf returns an account without quotas.
func accountOf(identity string) *wire.Account { return &wire.Account{Identity: identity} }

// Each form of renewal and release is tried as another identity, as the holder, and without an
// identity.
func TestBackendChecksLockOwnership(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithTwoIdentities(t, 1)
		b := h.leader().Backend()
		attempt := sema.Attempt{Client: sema.ClientID{1}, Seq: 1, LowestOpen: 1}
		forms := map[string]func(name string, token uint64, by *wire.Account) error{
			"renewal": func(name string, token uint64, by *wire.Account) error {
				_, err := b.Touch(testContext(t), wire.TouchRequest{Name: name, Token: token, Account: by})
				return err
			},
			"batch renewal": func(name string, token uint64, by *wire.Account) error {
				outcomes, err := b.TouchAll(testContext(t), wire.TouchAllRequest{Holds: []wire.HoldID{{Name: name, Token: token}}, Account: by})
				return errors.Join(err, outcomes[0].Err)
			},
			"release": func(name string, token uint64, by *wire.Account) error {
				_, err := b.Release(testContext(t), wire.ReleaseRequest{Name: name, Token: token, Account: by})
				return err
			},
			"release of an attempt": func(name string, _ uint64, by *wire.Account) error {
				_, err := b.Release(testContext(t), wire.ReleaseRequest{Name: name, Attempt: attempt, Account: by})
				return err
			},
		}
		for form, do := range forms {
			for _, tc := range []struct {
				holder, by *wire.Account
				want       error
			}{
				{accountOf("victim"), accountOf("thief"), sema.ErrNotHeld},
				{accountOf("victim"), accountOf("victim"), nil},
				{accountOf("victim"), nil, nil}, // the embedding program
				{nil, accountOf("thief"), nil},  // a lock acquired without an identity is unprotected
			} {
				attempt.Seq++
				attempt.LowestOpen = attempt.Seq
				name := fmt.Sprint("own/", attempt.Seq)
				info, err := b.Acquire(testContext(t), wire.AcquireRequest{Name: name, Owner: "o", Timeout: time.Hour, Attempt: attempt, Account: tc.holder})
				if err != nil || info.Status != sema.Acquired {
					t.Fatal(info, err)
				}
				if err := do(name, info.Token, tc.by); !errors.Is(err, tc.want) {
					t.Errorf("%s of a lock of %v by %v: got %v, want %v", form, tc.holder, tc.by, err, tc.want)
				}
				got, err := b.Get(testContext(t), sema.GetRequest{Name: name})
				if tc.want != nil && (err != nil || got.Info.Token != info.Token || got.Info.UpdatedAt != info.UpdatedAt) {
					t.Errorf("%s was rejected but changed the lock: got %+v, %v, want %+v", form, got.Info, err, info)
				}
			}
		}
	})
}

// Knowing a waiter's attempt does not let another identity remove it from the queue.
func TestOtherIdentityCannotCancelWait(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startWithTwoIdentities(t, 1)
		b := h.leader().Backend()
		first := acquire(t, h.leader(), "a/x", "first", time.Hour)
		attempt := sema.Attempt{Client: sema.ClientID{1}, Seq: 1, LowestOpen: 1}
		placed := make(chan struct{}, 1)
		granted := make(chan error, 1)
		go func() {
			_, err := b.Wait(testContext(t), wire.AcquireRequest{Name: "a/x", Owner: "victim", Timeout: time.Hour, Attempt: attempt, Account: accountOf("victim")},
				func(sema.Place) { placed <- struct{}{} })
			granted <- err
		}()
		<-placed
		if _, err := b.Release(testContext(t), wire.ReleaseRequest{Name: "a/x", Attempt: attempt, Account: accountOf("thief")}); !errors.Is(err, sema.ErrNotHeld) {
			t.Errorf("cancellation by another identity: got %v, want ErrNotHeld", err)
		}
		if _, err := b.Release(testContext(t), wire.ReleaseRequest{Name: "a/x", Token: first.Token}); err != nil {
			t.Fatal(err)
		}
		if err := <-granted; err != nil {
			t.Errorf("wait: %v", err)
		}
	})
}

// Tokens are predictable. Another identity must not be able to release a lock by sending its token in
// advance, even in the entry that grants it.
func TestGuessedTokenCannotRelease(t *testing.T) {
	testutil.Slow(t)
	simulate(t, func(t *testing.T) {
		h := startWithTwoIdentities(t, 1)
		b := h.leader().Backend()
		last := acquire(t, h.leader(), "a/last", "o", time.Hour).Token
		ctx, cancel := context.WithCancel(testContext(t))
		guessed := make(chan struct{})
		for i := range 8 {
			go func() {
				defer func() { guessed <- struct{}{} }()
				for n := uint64(i); ctx.Err() == nil; n++ {
					_, _ = b.Release(ctx, wire.ReleaseRequest{Name: "a/x", Token: last + 1 + n%200, Account: accountOf("thief")})
				}
			}()
		}
		for range 100 {
			info, err := b.Acquire(testContext(t), wire.AcquireRequest{Name: "a/x", Owner: "victim", Timeout: time.Hour, Account: accountOf("victim")})
			if err != nil || info.Status != sema.Acquired {
				t.Fatalf("%+v, %v", info, err)
			}
			if released, err := b.Release(testContext(t), wire.ReleaseRequest{Name: "a/x", Token: info.Token, Account: accountOf("victim")}); !released || err != nil {
				t.Fatalf("release by the holder: got %v, %v, want true", released, err)
			}
		}
		cancel()
		for range 8 {
			<-guessed
		}
	})
}

// A lock that was acquired before all members supported accounts belongs to no identity. Any client
// that may acquire its name may also renew and release it.
func TestLockFromBeforeAccountsIsUnprotected(t *testing.T) {
	simulate(t, func(t *testing.T) {
		h := startHarness(t, 1, func(c *cluster.Config) { c.Host.Level = fsm.LevelAccounts - 1 })
		b := h.leader().Backend()
		info, err := b.Acquire(testContext(t), wire.AcquireRequest{Name: "a/x", Owner: "o", Timeout: time.Hour, Account: accountOf("victim")})
		if err != nil {
			t.Fatal(err)
		}
		for _, identity := range []string{"victim", "another"} {
			if _, err := b.Touch(testContext(t), wire.TouchRequest{Name: "a/x", Token: info.Token, Account: accountOf(identity)}); err != nil {
				t.Errorf("%s: %v", identity, err)
			}
		}
	})
}
