//go:build linux

package busy

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"
)

// Time is a wall-clock time since the Unix epoch. Unlike Go's monotonic clock, it can be compared between processes
// and with the time of a grant.
type Time = time.Duration

// Now returns the current time.
func Now() Time { return Time(time.Now().UnixNano()) }

// Cycle is one acquire and one release, including all failed tries.
type Cycle struct {
	Client       int
	Began, Ended Time // Ended is 0 if the cycle is unfinished
}

// Grant is a successful acquire.
type Grant struct {
	Created  Time // by the leader
	Received Time // by the client
}

// Record is what busy clients have done during some time.
type Record struct {
	Completed  []Cycle
	Unfinished []Cycle        // one for each client
	Grants     []Grant        // only over gRPC
	Errors     map[string]int // number of failed tries, by message
}

// maxErrorKinds limits the different messages in the Record of one process.
const maxErrorKinds = 20

// numbers matches the parts of an error message that differ between clients, such as ports and lock names.
var numbers = regexp.MustCompile(`\b\d[\d.:]*`)

// cyclers runs the busy clients of one process.
type cyclers struct {
	mu     sync.Mutex
	record Record
}

// start runs a client until ctx ends. Its first cycle begins now, so that it includes the time to connect.
func (c *cyclers) start(ctx context.Context, id int, open func() (locker, error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	slot := len(c.record.Unfinished)
	c.record.Unfinished = append(c.record.Unfinished, Cycle{Client: id, Began: Now()})
	go func() {
		l, err := open()
		if err != nil {
			c.fail("connect", err)
			return
		}
		defer l.Close()
		for ctx.Err() == nil {
			if c.cycle(ctx, l) {
				c.complete(slot)
			}
		}
	}()
}

// cycle acquires and releases the lock, and retries each step until it succeeds. It returns false if ctx ends or the
// lock was lost before the release.
func (c *cyclers) cycle(ctx context.Context, l locker) bool {
	err := retry(ctx, func() error {
		created, err := l.acquire(ctx)
		if err != nil {
			c.fail("acquire", err)
		} else if !created.IsZero() {
			c.grant(created)
		}
		return err
	})
	if err != nil {
		return false
	}
	tries, lost := 0, false
	err = retry(ctx, func() error {
		tries++
		err := l.release(ctx)
		gone := errors.Is(err, errNotHeld)
		lost = gone && tries == 1 // otherwise an earlier try may have released it
		if lost || err != nil && !gone {
			c.fail("release", err)
		}
		if gone {
			return nil
		}
		return err
	})
	return err == nil && !lost
}

func (c *cyclers) grant(created time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Grants = append(c.record.Grants, Grant{Created: Time(created.UnixNano()), Received: Now()})
}

// complete ends a client's cycle and begins its next one.
func (c *cyclers) complete(slot int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	current, now := &c.record.Unfinished[slot], Now()
	c.record.Completed = append(c.record.Completed, Cycle{Client: current.Client, Began: current.Began, Ended: now})
	current.Began = now
}

func (c *cyclers) fail(step string, err error) {
	message := fmt.Sprintf("%s: %.200s", step, numbers.ReplaceAllString(err.Error(), "N"))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.record.Errors == nil {
		c.record.Errors = make(map[string]int)
	}
	if c.record.Errors[message] == 0 && len(c.record.Errors) >= maxErrorKinds {
		message = "other errors"
	}
	c.record.Errors[message]++
}

// take returns the record since the previous call.
func (c *cyclers) take() Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	taken := c.record
	c.record = Record{Unfinished: slices.Clone(taken.Unfinished)}
	return taken
}
