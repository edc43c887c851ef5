package lockcmd

import (
	"context"
	"io"
	"os"
	"sync"
	"time"
)

// pipePollInterval is how often watch checks whether its output still has a reader.
const pipePollInterval = 200 * time.Millisecond

// untilPipeClosed returns a context that is canceled when out is a pipe whose reader has gone. Without
// it, "semanode watch | head -1" would run until the next change.
func untilPipeClosed(ctx context.Context, out io.Writer) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	file, ok := out.(*os.File)
	if !ok {
		return ctx, cancel
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(pipePollInterval)
		defer ticker.Stop()
		for !readerGone(file) {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return
			}
		}
		cancel()
	})
	return ctx, func() { cancel(); wg.Wait() }
}
