package client

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/failpoint"
	"github.com/semanode/sema/internal/host/boottime"
	"github.com/semanode/sema/internal/wire"
)

const (
	// maxRenewalBytes limits the names and tokens in one request, well below the message size limit.
	maxRenewalBytes = wire.MaxMessageBytes * 3 / 4
	// bytesPerLock is the maximum encoded size of a lock in a request, without its name.
	bytesPerLock = 24
	// minBatch is the initial and smallest limit on the locks in one request. They fit into one log
	// entry, so a smaller request would not be faster.
	minBatch = 512
	// minHeartbeat and maxHeartbeat bound the timeout of one request, including its retries.
	minHeartbeat = 250 * time.Millisecond
	maxHeartbeat = 10 * time.Second
)

// heartbeat renews the locks that are due, one request at a time and the earliest deadline first. It
// returns false if a renewal failed.
//
// If the next heartbeat becomes due first, heartbeat leaves the remaining locks to it, so that a
// lock with a short TTL waits for at most one request.
func (k *keepAlive) heartbeat(ctx context.Context) (ok bool) {
	began := time.Now()
	due := k.due()
	if len(due) > minBatch && !failpoint.On(failpoint.WholeRenewal) {
		sortByDeadline(due)
	}
	for ok = true; len(due) > 0; {
		due = k.skipDoomed(due)
		n := k.batchSize(due)
		retry, denied := k.renew(ctx, due[:n])
		if len(retry) == n {
			return false
		}
		ok = ok && !denied
		due = due[n-len(retry):]
		copy(due, retry)
		if k.isNextDue(began) {
			return ok
		}
	}
	k.tooLate = 0
	return ok
}

// sortByDeadline sorts locks by the end of their leases. Equal deadlines are ordered by token, which
// keeps the order stable from one heartbeat to the next.
func sortByDeadline(locks []*Lock) {
	type keyed struct {
		left  time.Duration
		token uint64
		lock  *Lock
	}
	now := boottime.Now()
	keys := make([]keyed, len(locks))
	for i, l := range locks {
		keys[i] = keyed{l.timeLeft(now), l.Token(), l}
	}
	slices.SortFunc(keys, func(a, b keyed) int { return cmp.Or(cmp.Compare(a.left, b.left), cmp.Compare(a.token, b.token)) })
	for i := range keys {
		locks[i] = keys[i].lock
	}
}

// timeLeft returns the time until the lock's lease ends. Only the goroutine that renews may call it.
func (l *Lock) timeLeft(now boottime.Time) time.Duration {
	return l.lease.ValidFor() - now.Sub(l.renewedAt)
}

// skipDoomed drops the leading locks whose leases will end before a response can arrive, for as long
// as other locks can use their place in the request. Otherwise a client that has fallen behind would
// renew every lock just too late, and lose all of them instead of the excess.
func (k *keepAlive) skipDoomed(due []*Lock) []*Lock {
	now := boottime.Now()
	for len(due) > k.batch && due[0].timeLeft(now) <= k.tooLate {
		due = due[1:]
	}
	return due
}

// batchSize returns how many of the locks go into the next request.
func (k *keepAlive) batchSize(due []*Lock) (n int) {
	limit := min(k.batch, wire.MaxTouches)
	if failpoint.On(failpoint.WholeRenewal) {
		limit = wire.MaxTouches
	}
	for size := 0; n < len(due) && n < limit && size < maxRenewalBytes; n++ {
		size += len(due[n].info.Name) + bytesPerLock
	}
	return n
}

// renew renews locks with one request. It returns the locks that must be sent again, in order, and
// whether the client lacks the permission to renew any of the others.
func (k *keepAlive) renew(ctx context.Context, locks []*Lock) (retry []*Lock, denied bool) {
	req := wire.TouchAllRequest{Attempt: k.session.Ack(), Holds: make([]wire.HoldID, len(locks))}
	for i, l := range locks {
		req.Holds[i] = wire.HoldID{Name: l.info.Name, Token: l.info.Token}
	}
	ctx, cancel := k.requestContext(ctx, len(locks))
	defer cancel()
	sent := boottime.Now()
	target := k.targetLatency(ctx)
	outcomes, err := k.caller.TouchAll(ctx, req)
	took := sent.Elapsed()
	if failpoint.On(failpoint.LateLease) {
		sent = boottime.Now()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.abort = nil; err != nil {
		k.batch = minBatch
		return locks, false
	}
	now, late := boottime.Now(), false
	for i, l := range locks {
		switch outcome := outcomes[i]; {
		case outcome.Err == nil:
			if l.lease.ExtendAt(now, sent) {
				l.renewedAt, l.info.ExpiresAt = sent, outcome.ExpiresAt
			} else { // the lease ran out, or the lock was unlocked
				late = late || l.timeLeft(now) <= 0
			}
			if outcome.Cutoff != 0 && outcome.Cutoff != sema.MaxHoldTime { // the maximum was scheduled at the grant
				l.lease.Interrupt(0, sema.ErrRevoked)
			}
		case errors.Is(outcome.Err, sema.ErrRevoked): // renewals have ended, but the lease remains valid
			cause := sema.ErrRevoked
			if errors.Is(outcome.Err, sema.ErrMaxHoldTime) {
				cause = sema.ErrMaxHoldTime
			}
			l.lease.Interrupt(0, cause)
			delete(k.locks, l)
		case errors.Is(outcome.Err, sema.ErrNotHeld):
			l.lease.Lose()
			delete(k.locks, l)
		case errors.Is(outcome.Err, sema.ErrDenied):
			denied = true
		default:
			retry = append(retry, l)
		}
	}
	before, behind := k.batch, late || k.tooLate > 0
	k.resize(len(locks)-len(retry), took, target, behind)
	if behind {
		// Expect the latency to scale with the batch. More than twice the target means retries.
		k.tooLate = min(took, 2*target) * time.Duration(k.batch) / time.Duration(before) * 5 / 4
	}
	return retry, denied
}

// requestContext returns the context for a request with n locks. Its timeout is two heartbeat
// intervals: one for the first node, and one for another if that does not respond. A large request
// gets only two tries, because its size may be the reason why it fails.
func (k *keepAlive) requestContext(ctx context.Context, n int) (context.Context, context.CancelFunc) {
	k.mu.Lock()
	defer k.mu.Unlock()
	timeout := min(max(2*k.shortest, minHeartbeat), maxHeartbeat)
	if n > minBatch && !failpoint.On(failpoint.WholeRenewal) {
		timeout = 2 * min(timeout/2, k.caller.tryTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	k.abort = cancel
	return ctx, cancel
}

// targetLatency returns how long a request with this context should take: half of the timeout of one
// try, and little enough that a lock which becomes due meanwhile can wait for the next request.
func (k *keepAlive) targetLatency(ctx context.Context) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return min(k.caller.timeLimit(ctx, nil, time.Now())/2, k.slack/3)
}

// resize adjusts the batch limit after a request completed n locks. It scales n to the target
// latency, at most doubling it, and rounds to whole log entries. With distant nodes another entry
// adds little latency, so resize rounds up unless the request was slow or the client is behind.
func (k *keepAlive) resize(n int, took, target time.Duration, behind bool) {
	entries := 2 * float64(n) / minBatch
	if 2*took > target {
		entries = float64(n) / minBatch * float64(target) / float64(took)
	}
	if took <= target*9/10 && !behind {
		entries = math.Ceil(entries)
	}
	floor := minBatch
	if took <= target {
		floor = k.batch // the request may have been small only because few locks were due
	}
	k.batch = max(int(entries)*minBatch, floor)
}
