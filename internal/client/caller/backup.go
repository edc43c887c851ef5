package caller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/apierror"
)

// saveIdleTimeout is how long a node may pause between two chunks of a backup. The node reads the
// backup from memory, so a longer pause means that it hangs.
const saveIdleTimeout = 20 * time.Second

// errSaveStalled cancels a try if the node stops sending. It is retryable, because another node may be
// able to send the backup.
var errSaveStalled = status.Errorf(codes.Unavailable, "no backup data received for %v", saveIdleTimeout)

// Save writes a backup of the cluster. It tries nodes until one starts sending, and never retries after that. If it
// returns an error, whatever it wrote is incomplete.
func (c *Caller) Save(ctx context.Context, req sema.SaveRequest, to io.Writer) error {
	w := &countingWriter{to: settlingWriter{to, c.first}}
	_, err := c.invoke(ctx, readCall, func(ctx context.Context, n *node, _ bool) (leader string, sent bool, err error) {
		err = saveFrom(ctx, n, req, w, c.life)
		if err != nil && (w.n > 0 || w.failed != nil || errors.Is(err, sema.ErrOverloaded)) {
			return "", true, &permanentSaveError{wrote: w.n, cause: err}
		}
		return "", true, err
	})
	var permanent *permanentSaveError
	switch {
	case w.failed != nil:
		return w.failed
	case !errors.As(err, &permanent):
		return err
	case permanent.wrote == 0:
		return permanent.cause
	}
	cause := permanent.cause
	if ctx.Err() != nil {
		cause = apierror.FromContext(ctx)
	}
	if !apierror.Documented(cause) {
		cause = apierror.WithKind(sema.ErrNoLeader, cause)
	}
	return fmt.Errorf("backup incomplete after %d bytes: discard it and try again: %w", permanent.wrote, cause)
}

func saveFrom(ctx context.Context, n *node, req sema.SaveRequest, w *countingWriter, life context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(life, func() { cancel(sema.ErrClosed) })()
	silence := time.AfterFunc(saveIdleTimeout, func() { cancel(errSaveStalled) })
	defer silence.Stop()
	w.beforeWrite = func() { silence.Stop() }
	w.afterWrite = func() { silence.Reset(saveIdleTimeout) }
	err := n.client.Save(ctx, req, w)
	if err != nil && errors.Is(context.Cause(ctx), errSaveStalled) {
		return errSaveStalled
	}
	return err
}

// settlingWriter counts the first data of a backup as a response, because the whole backup can take long.
type settlingWriter struct {
	to    io.Writer
	first *firstResponse
}

func (w settlingWriter) Write(p []byte) (int, error) {
	w.first.settle()
	return w.to.Write(p)
}

// countingWriter counts the bytes written and records the underlying writer's error.
type countingWriter struct {
	to                      io.Writer
	beforeWrite, afterWrite func() // called around each write, so that a slow writer does not count as a stalled node
	n                       int64
	failed                  error
}

func (w *countingWriter) Write(p []byte) (int, error) {
	w.beforeWrite()
	defer w.afterWrite()
	n, err := w.to.Write(p)
	w.n += int64(n)
	if err != nil {
		w.failed = err
	}
	return n, err
}

// permanentSaveError marks a backup that must not be retried, because it was partly written or
// rejected. It has no Unwrap method, so that the retry loop cannot classify the cause as retryable.
type permanentSaveError struct {
	wrote int64
	cause error
}

func (e *permanentSaveError) Error() string { return e.cause.Error() }
