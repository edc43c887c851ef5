package workload

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

// AddBallast acquires the given number of large locks, which outlast any run.
func AddBallast(cl *client.Client, locks int) error {
	const concurrency = 64 // concurrent acquires share log entries
	errs := make([]error, concurrency)
	var loading sync.WaitGroup
	for first := range concurrency {
		loading.Go(func() {
			for i := first; i < locks && errs[first] == nil; i += concurrency {
				ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
				_, errs[first] = cl.Acquire(ctx, fmt.Sprintf("ballast%0400d", i), strings.Repeat("o", 200), sema.MaxTimeout)
				cancel()
			}
		})
	}
	loading.Wait()
	return errors.Join(errs...)
}
