// Lock does some work while it holds a lock. Start "semanode dev" first.
package main

import (
	"context"
	"fmt"
	"log"

	"github.com/semanode/sema/client"
)

func main() {
	c, err := client.FromEnv()
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	ctx := context.Background()
	lock, err := c.Lock(ctx, "nightly-report", client.LockOptions{}) // waits in the queue
	if err != nil {
		log.Fatal(err)
	}
	if err := writeReport(lock.Context(), lock.Token()); err != nil {
		log.Print(err)
	}
	if err := lock.Unlock(ctx); err != nil {
		log.Print(err) // the lock was lost, or stays held until its TTL expires
	}
}

// writeReport must have its database check token before it reads or writes (see docs/guides/fencing.md),
// and must stop when ctx is canceled, which means that the lock is lost.
func writeReport(ctx context.Context, token uint64) error {
	fmt.Println("writing under token", token)
	return context.Cause(ctx)
}
