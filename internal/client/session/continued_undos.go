package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/semanode/sema"
)

const (
	// maxContinuedUndos limits the goroutines and requests that a client accumulates during an outage.
	maxContinuedUndos = 64

	// The backend retries by itself while the cluster is unreachable. These pauses follow the errors at which it gives
	// up, such as a rejection by a proxy.
	minUndoPause = time.Second
	maxUndoPause = time.Minute
)

// continuedUndos owns the goroutines that repeat failed undos. It is safe for concurrent use.
type continuedUndos struct {
	life    context.Context // canceled by close
	end     context.CancelFunc
	slots   chan struct{} // has one element for each goroutine
	mu      sync.Mutex    // prevents the start of a goroutine after close has begun to wait
	running sync.WaitGroup
}

func newContinuedUndos() *continuedUndos {
	life, end := context.WithCancel(context.Background())
	return &continuedUndos{life: life, end: end, slots: make(chan struct{}, maxContinuedUndos)}
}

// continueUndo repeats a failed undo in the background if the acquire had a minimum hold time. An unused grant would
// block the name for all of that time, and the caller has nothing to release.
//
// The attempt need not stay open, because the cluster also undoes attempts that the client has acknowledged.
func (s *Session) continueUndo(ctx context.Context, name string, a Attempt, atLeast time.Duration) {
	if s.undos == nil || atLeast == 0 {
		return
	}
	s.undos.start(ctx, atLeast, func(ctx context.Context) error { return s.UndoAttempt(ctx, name, a) })
}

// start repeats undo for at most limit, with the values of ctx. It does nothing if u is closed or has no free slot.
func (u *continuedUndos) start(ctx context.Context, limit time.Duration, undo func(context.Context) error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.life.Err() != nil {
		return
	}
	select {
	case u.slots <- struct{}{}:
	default:
		return
	}
	u.running.Go(func() {
		defer func() { <-u.slots }()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
		defer cancel()
		stop := context.AfterFunc(u.life, cancel)
		defer stop()
		repeatUndo(ctx, undo)
	})
}

// repeatUndo calls undo until it succeeds, the backend is closed or ctx is done. It reports no failure, because the
// acquire has already returned an unknown outcome.
func repeatUndo(ctx context.Context, undo func(context.Context) error) {
	for pause := minUndoPause; ; pause = min(2*pause, maxUndoPause) {
		err := undo(ctx)
		if err == nil || errors.Is(err, sema.ErrClosed) {
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

// close cancels all undos and waits for their goroutines.
func (u *continuedUndos) close() {
	u.mu.Lock()
	u.end()
	u.mu.Unlock()
	u.running.Wait()
}
