package client

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport"
	"github.com/semanode/sema/transport/semav1"
)

// sender is a node that sends a backup in pieces, with a pause before each.
type sender struct {
	semav1.SemaClient
	pieces int
	each   time.Duration
	hangs  int // number of pieces after which it hangs; 0: never
}

// Save implements the call for a node in this process.
func (s sender) Save(ctx context.Context, _ transport.SaveRequest, to io.Writer) error {
	for i := range s.pieces {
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

// slow is a writer that takes this long for each piece.
type slow time.Duration

// Write implements [io.Writer].
func (s slow) Write(p []byte) (int, error) {
	<-time.After(time.Duration(s))
	return len(p), nil
}

// Writing a backup may be slow. The client gives up on a node only if the node itself is silent.
func TestSlowReaderOfABackupIsNoSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, tc := range []struct {
			name      string
			node      sender
			to        io.Writer
			givenUpIn time.Duration // 0: it does not give up
		}{
			{"all quick", sender{pieces: 3}, io.Discard, 0},
			{"a slow reader", sender{pieces: 3, each: time.Second}, slow(saveIdleTimeout + time.Minute), 0},
			{"a slow node", sender{pieces: 3, each: saveIdleTimeout - time.Second}, slow(saveIdleTimeout - time.Second), 0},
			{"a node that hangs", sender{pieces: 3, each: time.Hour}, io.Discard, saveIdleTimeout},
			{"a node that hangs in the middle", sender{pieces: 3, each: time.Second, hangs: 2}, io.Discard, 2*time.Second + saveIdleTimeout},
		} {
			began := time.Now()
			w := &countingWriter{to: tc.to}
			err := saveFrom(t.Context(), &node{client: tc.node}, transport.SaveRequest{}, w, t.Context())
			switch {
			case tc.givenUpIn == 0 && (err != nil || w.n != 30):
				t.Errorf("%s: %d bytes, %v", tc.name, w.n, err)
			case tc.givenUpIn != 0 && (!errors.Is(err, errSaveStalled) || status.Code(err) != codes.Unavailable || time.Since(began) != tc.givenUpIn):
				t.Errorf("%s: %v, after %v", tc.name, err, time.Since(began))
			}
		}
	})
}

// A backup that is interrupted fails with a documented error.
func TestInterruptedBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewLocal(sender{pieces: 3, each: time.Second, hangs: 2}, nil)
		defer c.Close()
		if err := c.Save(t.Context(), transport.SaveRequest{}, io.Discard); !errors.Is(err, sema.ErrNoLeader) || !errors.Is(err, errSaveStalled) {
			t.Errorf("because of its node: %v", err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		why := errors.New("no longer wanted")
		time.AfterFunc(5*time.Second, func() { cancel(why) })
		if err := c.Save(ctx, transport.SaveRequest{}, io.Discard); !errors.Is(err, sema.ErrNoLeader) || !errors.Is(err, context.Canceled) || !errors.Is(err, why) {
			t.Errorf("because of its caller: %v", err)
		}
	})
}
