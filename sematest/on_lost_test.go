package sematest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/sematest"
)

func TestFakeCallsOnLost(t *testing.T) {
	for want, end := range map[error]func(*sematest.Fake){
		sema.ErrLost:        func(f *sematest.Fake) { f.Lose("job") },
		sema.ErrRevoked:     func(f *sematest.Fake) { f.RevokeHolder("job", time.Minute) },
		sema.ErrMaxHoldTime: func(f *sematest.Fake) { f.Advance(2 * time.Hour) },
	} {
		synctest.Test(t, func(t *testing.T) {
			fake := sematest.New(t)
			causes := make(chan error, 2)
			ctx, cancel := context.WithCancel(t.Context())
			_, err := fake.Client.Lock(ctx, "job", client.LockOptions{AtMost: time.Hour, OnLost: func(cause error) { causes <- cause }})
			cancel()
			testutil.Must(t, err)
			end(fake)
			synctest.Wait()
			if len(causes) != 1 {
				t.Fatalf("got %d calls for %v, want 1", len(causes), want)
			}
			if got := <-causes; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
