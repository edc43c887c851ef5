package access

import (
	"sync"
	"time"
)

// tokenBucket limits the request rate of an identity (Turner, New Directions in Communications, 1986).
type tokenBucket struct {
	mu            sync.Mutex
	tokens        float64 // current balance; negative after an expensive request
	filledAt      time.Time
	lastRejection time.Time // when the latest rejection is due to be sent; may be in the future
}

// Spend applies the identity's rate limit, a token bucket, to a request with the given cost. It
// admits the request or returns a [sema.LimitError] with the time to retry. A request may overdraw
// a bucket that is not empty, and later requests then wait longer. Otherwise a request that costs
// more than the burst could never succeed.
//
// The caller should wait for pause before it sends the rejection. Rejections also consume
// resources, so they are limited to the same rate as requests.
func (c *Control) Spend(id *Identity, cost int) (pause time.Duration, err error) {
	if id.limits.Requests == 0 {
		return 0, nil
	}
	b := c.buckets.get(id.name, newTokenBucket)
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	if rate := b.refill(id, now); b.tokens < 1 {
		return b.rejectionDelay(rate, now), tooManyRequests(id, time.Duration((1-b.tokens)/rate*float64(time.Second)))
	}
	b.tokens -= float64(cost)
	return 0, nil
}

// Charge is like [Control.Spend] but never rejects. It is for renewals and releases, which must not
// fail because of a rate limit. Any cost beyond the bucket's balance becomes a bounded debt, and
// Spend rejects requests until the debt is repaid. Once the debt reaches its bound, Charge returns
// a pause for which the caller should wait before it reads the next request. A flood of such
// requests is therefore also slowed to the identity's rate.
func (c *Control) Charge(id *Identity, cost int) (pause time.Duration) {
	if id.limits.Requests == 0 {
		return 0
	}
	b := c.buckets.get(id.name, newTokenBucket)
	now := time.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	rate := b.refill(id, now)
	floor := min(b.tokens, -rate*maxDebt.Seconds())
	if b.tokens -= float64(cost); b.tokens < floor {
		b.tokens = floor
		pause = b.rejectionDelay(rate, now)
	}
	return pause
}

// maxPause limits the pause that Spend and Charge return. maxDebt limits how long it takes to repay a
// debt.
const (
	maxPause = time.Second
	maxDebt  = 10 * time.Second
)

func newTokenBucket() *tokenBucket { return new(tokenBucket) }

// refill adds the tokens that have accrued since the last call, and returns the rate. The caller holds
// mu.
func (b *tokenBucket) refill(id *Identity, now time.Time) (rate float64) {
	rate = float64(id.limits.Requests)
	burst := float64(id.limits.Burst)
	if b.filledAt.IsZero() {
		b.tokens = burst
	} else if since := now.Sub(b.filledAt); since > 0 {
		b.tokens = min(burst, b.tokens+since.Seconds()*rate)
	}
	if now.After(b.filledAt) {
		b.filledAt = now
	}
	return rate
}

// rejectionDelay returns how long to delay the next rejection, so that rejections are sent at the given
// rate. The caller holds mu.
func (b *tokenBucket) rejectionDelay(rate float64, now time.Time) time.Duration {
	if b.lastRejection.Before(now) {
		b.lastRejection = now
	}
	b.lastRejection = b.lastRejection.Add(time.Duration(float64(time.Second) / rate))
	if latest := now.Add(maxPause); b.lastRejection.After(latest) {
		b.lastRejection = latest
	}
	return b.lastRejection.Sub(now)
}
