package caller

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/client/retry"
	"github.com/semanode/sema/internal/client/rpcclient"
)

// backupSender is a node that sends a backup in chunks, with a pause before each.
type backupSender struct {
	rpcclient.Services
	chunks int
	each   time.Duration
	hangs  int // number of chunks after which it hangs; 0 means never
}

// Save implements the backup call of an in-process node.
func (s backupSender) Save(ctx context.Context, _ sema.SaveRequest, to io.Writer) error {
	for i := range s.chunks {
		pause := s.each
		if s.hangs > 0 && i == s.hangs {
			pause = time.Hour
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
		}
		if _, err := to.Write(make([]byte, 10)); err != nil {
			return err
		}
	}
	return nil
}

// slowWriter takes this long for each write.
type slowWriter time.Duration

func (s slowWriter) Write(p []byte) (int, error) {
	<-time.After(time.Duration(s))
	return len(p), nil
}

// Only a node's pauses count toward the idle timeout, not the time spent in the writer.
func TestBackupIdleTimeoutExcludesWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tc := range []struct {
			name       string
			node       backupSender
			to         io.Writer
			failsAfter time.Duration // 0 if the backup succeeds
		}{
			{"no delays", backupSender{chunks: 3}, io.Discard, 0},
			{"slow writer", backupSender{chunks: 3, each: time.Second}, slowWriter(saveIdleTimeout + time.Minute), 0},
			{"slow node", backupSender{chunks: 3, each: saveIdleTimeout - time.Second}, slowWriter(saveIdleTimeout - time.Second), 0},
			{"node hangs", backupSender{chunks: 3, each: time.Hour}, io.Discard, saveIdleTimeout},
			{"node hangs midway", backupSender{chunks: 3, each: time.Second, hangs: 2}, io.Discard, 2*time.Second + saveIdleTimeout},
		} {
			began := time.Now()
			w := &countingWriter{to: tc.to}
			err := saveFrom(t.Context(), &node{client: tc.node}, sema.SaveRequest{}, w, t.Context())
			switch {
			case tc.failsAfter == 0 && (err != nil || w.n != 30):
				t.Errorf("%s: %d bytes, %v", tc.name, w.n, err)
			case tc.failsAfter != 0 && (!errors.Is(err, errSaveStalled) || status.Code(err) != codes.Unavailable || time.Since(began) != tc.failsAfter):
				t.Errorf("%s: %v, after %v", tc.name, err, time.Since(began))
			}
		}
	})
}

// An interrupted backup fails with a documented error.
func TestInterruptedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := Config{TryTimeout: retry.TryTimeout, BackoffBase: 25 * time.Millisecond, BackoffMax: time.Second, Logger: hclog.NewNullLogger()}
		c := NewLocal(cfg, backupSender{chunks: 3, each: time.Second, hangs: 2})
		defer c.Close()
		if err := c.Save(t.Context(), sema.SaveRequest{}, io.Discard); !errors.Is(err, sema.ErrNoLeader) || !errors.Is(err, errSaveStalled) {
			t.Errorf("stalled node: got %v", err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		why := errors.New("no longer wanted")
		time.AfterFunc(5*time.Second, func() { cancel(why) })
		if err := c.Save(ctx, sema.SaveRequest{}, io.Discard); !errors.Is(err, sema.ErrNoLeader) || !errors.Is(err, context.Canceled) || !errors.Is(err, why) {
			t.Errorf("canceled context: got %v", err)
		}
	})
}
