package transport_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
	"github.com/semanode/sema/internal/wire/semav1"
	"github.com/semanode/sema/transport"
)

// saver is a backend that writes a fixed backup in pieces.
type saver struct {
	cannedBackend
	pieces [][]byte
	pause  time.Duration // before each piece
	ended  chan error    // receives the result of each backup
}

func (s *saver) Save(_ context.Context, req sema.SaveRequest, to io.Writer) (err error) {
	defer func() { s.ended <- err }()
	if err := s.record(req); err != nil {
		return err
	}
	for _, p := range s.pieces {
		time.Sleep(s.pause)
		if _, err := to.Write(p); err != nil {
			return err
		}
	}
	return nil
}

// saveStream is the server side of a backup stream. Its read function plays the client.
type saveStream struct {
	grpc.ServerStream
	ctx  context.Context
	read func(*semav1.SaveResponse) error
}

func (s *saveStream) Context() context.Context          { return s.ctx }
func (s *saveStream) Send(m *semav1.SaveResponse) error { return s.read(m) }

// The server aborts a backup if the client stops reading, but not if it reads slowly.
func TestSaveAbortsOnlyForStalledClient(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &saver{pieces: [][]byte{[]byte("one"), make([]byte, 300<<10), []byte("three")}, ended: make(chan error, 1)}
		var file bytes.Buffer
		slow := &saveStream{ctx: t.Context(), read: func(m *semav1.SaveResponse) error {
			time.Sleep(transport.SaveStallTimeout - time.Second)
			file.Write(m.GetData())
			return nil
		}}
		if err := transport.SaveOver(b, &semav1.SaveRequest{Stale: true}, slow); err != nil || !bytes.Equal(file.Bytes(), bytes.Join(b.pieces, nil)) {
			t.Errorf("a slow client: %d bytes, %v", file.Len(), err)
		}
		if req := b.requests()[0]; req != (sema.SaveRequest{Stale: true}) {
			t.Errorf("the backend received %+v", req)
		}
		<-b.ended

		ctx, gone := context.WithCancel(t.Context())
		stalled := &saveStream{ctx: ctx, read: func(*semav1.SaveResponse) error {
			<-ctx.Done()
			return ctx.Err()
		}}
		started := time.Now()
		err := transport.SaveOver(b, &semav1.SaveRequest{}, stalled)
		if status.Code(err) != codes.DeadlineExceeded || !strings.Contains(err.Error(), "backup aborted") || time.Since(started) != transport.SaveStallTimeout {
			t.Errorf("a client that does not read, after %v: %v", time.Since(started), err)
		}
		gone() // gRPC cancels the context when the handler has returned
		if err := <-b.ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the backend: %v", err)
		}
	})
}

// Time spent in the backend does not count as a stall of the client.
func TestSaveToleratesSlowBackend(t *testing.T) {
	t.Parallel()
	for _, pieces := range [][][]byte{{[]byte("one")}, {[]byte("one"), []byte("two")}} {
		synctest.Test(t, func(t *testing.T) {
			b := &saver{pieces: pieces, pause: 2 * transport.SaveStallTimeout, ended: make(chan error, 1)}
			quick := &saveStream{ctx: t.Context(), read: func(*semav1.SaveResponse) error { return nil }}
			if err := transport.SaveOver(b, &semav1.SaveRequest{}, quick); err != nil {
				t.Errorf("%d pieces: %v", len(pieces), err)
			}
			synctest.Wait()
		})
	}
}

// Backup errors keep their identity.
func TestSaveErrorsKeepIdentity(t *testing.T) {
	t.Parallel()
	unused := &saveStream{ctx: t.Context(), read: func(*semav1.SaveResponse) error { return errors.New("unexpected send") }}
	b := &saver{ended: make(chan error, 1)}
	for _, want := range []error{sema.ErrOverloaded, sema.ErrNotLeader, sema.ErrClosed} {
		b.fail(want)
		if errors.Is(want, sema.ErrNotLeader) {
			b.fail(&sema.NotLeaderError{})
		}
		err := wire.ErrorFromStatus(transport.SaveOver(b, &semav1.SaveRequest{}, unused))
		if !errors.Is(err, want) {
			t.Errorf("%v became %v", want, err)
		}
		<-b.ended
	}
}
