package goclient_test

import (
	"context"
	"flag"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
)

var (
	workLock = flag.String("work-lock", "", "name of the lock for TestWork")
	workFile = flag.String("work-file", "", "file on which TestWork holds an flock while it works")
	workTTL  = flag.Duration("work-ttl", 0, "TTL for TestWork")
)

// TestWork works under a lock until it is lost, and takes a second to stop.
func TestWork(t *testing.T) {
	if *workLock == "" {
		t.Skip("needs -work-lock")
	}
	lock, err := dial(t, "stream", "").Lock(t.Context(), *workLock, client.LockOptions{Timeout: *workTTL})
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Unlock(t.Context())
	file, err := os.Create(*workFile)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	expect(t, "flock", syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), nil)
	fmt.Println("working")
	<-lock.Context().Done()
	expect(t, "the cause of the lock's context", context.Cause(lock.Context()), sema.ErrLost)
	time.Sleep(time.Second)
}
