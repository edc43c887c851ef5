//go:build unix

package peer

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"

	"github.com/semanode/sema/internal/testkit/load"
)

// pairLocker locks two names at a time.
type pairLocker interface {
	// lockPair waits until it holds both names. The caller must call releasePair even if it fails.
	lockPair(ctx context.Context, a, b string) error
	// releasePair releases the names of the last lockPair, if they are held.
	releasePair(ctx context.Context) error
	Close() error
}

// transferLocker locks two random accounts in each call of Lock. It uses the name that it is given as
// the prefix of the account names.
type transferLocker struct {
	unsupportedLocker
	pair     pairLocker
	accounts int
	random   *rand.Rand
}

// newTransferLocker seeds the choice of accounts with worker, so that every system gets the same transfers.
func newTransferLocker(pair pairLocker, accounts, worker int) load.Locker {
	return &transferLocker{pair: pair, accounts: accounts, random: rand.New(rand.NewPCG(uint64(worker), 0))}
}

func (l *transferLocker) Lock(ctx context.Context, prefix string) error {
	from := l.random.IntN(l.accounts)
	to := (from + 1 + l.random.IntN(l.accounts-1)) % l.accounts
	return l.pair.lockPair(ctx, prefix+"/"+strconv.Itoa(from), prefix+"/"+strconv.Itoa(to))
}

func (l *transferLocker) Release(ctx context.Context, _ string) error { return l.pair.releasePair(ctx) }
func (l *transferLocker) Close() error                                { return l.pair.Close() }

// nestedLocks acquires two locks in sorted order, which prevents deadlocks, and releases them in
// reverse order.
type nestedLocks struct {
	lockers [2]load.Locker // outer, inner
	names   []string       // names[i] is held or may be held by lockers[i]
}

func nest(outer, inner load.Locker) pairLocker {
	return &nestedLocks{lockers: [2]load.Locker{outer, inner}}
}

func (n *nestedLocks) lockPair(ctx context.Context, a, b string) error {
	for i, name := range [...]string{min(a, b), max(a, b)} {
		n.names = append(n.names, name)
		if err := n.lockers[i].Lock(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

func (n *nestedLocks) releasePair(ctx context.Context) error {
	for i := len(n.names) - 1; i >= 0; i-- {
		if err := n.lockers[i].Release(ctx, n.names[i]); err != nil {
			return err
		}
		n.names = n.names[:i]
	}
	return nil
}

func (n *nestedLocks) Close() error { return errors.Join(n.lockers[1].Close(), n.lockers[0].Close()) }
