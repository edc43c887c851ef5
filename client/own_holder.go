package client

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

const (
	// ownHolderTTLs is how many of a lock's TTLs a wait of the same client may last before that is logged.
	ownHolderTTLs = 3
	// ownHolderInterval is the minimum time between two such warnings of one client.
	ownHolderInterval = time.Minute
	// originFrames is enough to reach the program's own code from the deepest acquire, which is that of a pool.
	originFrames = 12
)

// ownHolders detects waits behind a lock of the same client. If the program forgets to unlock, the client renews the
// lock forever, so no TTL ends such a wait. A nil ownHolders is valid and does nothing.
type ownHolders struct {
	log hclog.Logger

	mu       sync.Mutex // may be taken while keepAlive.mu is held
	waits    map[*wait]struct{}
	warnedAt time.Time
}

// A wait is a call that waits for any or all of some names.
type wait struct {
	names []string
	since time.Time
}

// origin records when and where a lock was acquired.
type origin struct {
	names    []string
	at       time.Time
	stack    callStack
	reported bool // guarded by ownHolders.mu
}

// newOwnHolders returns nil if there is no logger.
func newOwnHolders(log hclog.Logger) *ownHolders {
	if log == nil {
		return nil
	}
	return &ownHolders{log: log, waits: map[*wait]struct{}{}}
}

// originOf must be called on the goroutine that acquires the lock.
func (o *ownHolders) originOf(hold sema.Info) *origin {
	if o == nil {
		return nil
	}
	return &origin{names: allNames(hold.Name, hold.Sharing().Also), at: time.Now(), stack: currentStack()}
}

type callStack [originFrames]uintptr

// currentStack omits its caller and that function's caller, which are part of the library.
func currentStack() (stack callStack) {
	runtime.Callers(4, stack[:])
	return stack
}

// beginWait registers a wait until the caller calls end.
func (o *ownHolders) beginWait(names []string) (end func()) {
	if o == nil {
		return func() {}
	}
	w := &wait{names: names, since: time.Now()}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waits[w] = struct{}{}
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		delete(o.waits, w)
	}
}

// allNames returns the names of a lock, which may be a multi-lock.
func allNames(first string, also sema.Parts) []string {
	names := []string{first}
	for part := range also.All() {
		names = append(names, part.Name)
	}
	return names
}

func requestedNames(req wire.AcquireRequest) []string {
	if req.Terms == nil {
		return []string{req.Name}
	}
	return allNames(req.Name, req.Terms.Also)
}

// check returns a function that logs the next warning, or nil if none is due. The caller must not let a slow logger
// delay renewals.
func (o *ownHolders) check(locks map[*renewal]struct{}) (warn func()) {
	if o == nil {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waits) == 0 || time.Since(o.warnedAt) < ownHolderInterval {
		return nil
	}
	longest := o.longestWaits()
	for r := range locks {
		for _, name := range r.origin.names {
			waited := min(longest[name], time.Since(r.origin.at))
			if r.origin.reported || waited < ownHolderTTLs*r.ttl {
				continue
			}
			r.origin.reported = true
			o.warnedAt = time.Now()
			return func() { o.warn(r, name, waited) }
		}
	}
	return nil
}

// longestWaits returns the duration of the longest wait for each name. o.mu must be held.
func (o *ownHolders) longestWaits() map[string]time.Duration {
	now := time.Now()
	longest := map[string]time.Duration{}
	for w := range o.waits {
		for _, name := range w.names {
			longest[name] = max(longest[name], now.Sub(w.since))
		}
	}
	return longest
}

func (o *ownHolders) warn(r *renewal, name string, waited time.Duration) {
	fields := []any{"name", name, "token", r.id.Token, "waited", waited.Round(time.Millisecond)}
	if place := r.origin.place(); place != "" {
		fields = append(fields, "acquired_at", place)
	}
	o.log.Warn("waiting for a lock that this client holds, check for a missing Unlock", fields...)
}

// place returns the file and line of the program's call. It returns "" for the lock of an [Election], which a goroutine
// of the client acquires.
func (o *origin) place() string {
	frames := runtime.CallersFrames(o.stack[:])
	for {
		frame, more := frames.Next()
		if frame.Function != "" && !isLibrary(frame.Function) {
			return fmt.Sprintf("%s:%d", frame.File, frame.Line)
		}
		if !more {
			return ""
		}
	}
}

func isLibrary(function string) bool {
	const module = "github.com/semanode/sema"
	for _, pkg := range []string{module, module + "/client", module + "/internal/session", "runtime"} {
		if strings.HasPrefix(function, pkg+".") {
			return true
		}
	}
	return false
}
