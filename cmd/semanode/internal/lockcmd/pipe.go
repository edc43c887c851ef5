package lockcmd

import (
	"context"
	"io"
	"os"
	"sync"
	"time"
)

// unreadEvery is how often a command that may have nothing to print for long looks whether somebody still reads.
const unreadEvery = 200 * time.Millisecond

// whileRead returns a context that ends when the reader of a pipe has gone. Without it, "semanode watch | head -1" would
// last until there is something more to print.
func whileRead(ctx context.Context, out io.Writer) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	file, ok := out.(*os.File)
	if !ok {
		return ctx, cancel
	}
	var looking sync.WaitGroup
	looking.Go(func() {
		look := time.NewTicker(unreadEvery)
		defer look.Stop()
		for !unread(file) {
			select {
			case <-look.C:
			case <-ctx.Done():
				return
			}
		}
		cancel()
	})
	return ctx, func() { cancel(); looking.Wait() }
}
