package httpapi

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// stubBackend grants every request immediately.
type stubBackend struct {
	fakenode.Default
	NoMemoryLimit
	lock sema.Info
}

func (*stubBackend) Identity() string { return "" }

func (b *stubBackend) Acquire(context.Context, wire.AcquireRequest) (sema.Info, error) {
	return b.lock, nil
}

func (b *stubBackend) Touch(context.Context, wire.TouchRequest) (sema.Info, error) {
	return b.lock, nil
}

func (*stubBackend) Release(context.Context, wire.ReleaseRequest) (bool, error) {
	return true, nil
}

// discardWriter is a response writer that allocates nothing.
type discardWriter struct {
	header http.Header
	status int
}

func (w *discardWriter) Header() http.Header            { return w.header }
func (w *discardWriter) WriteHeader(status int)         { w.status = status }
func (*discardWriter) Write(p []byte) (int, error)      { return len(p), nil }
func (*discardWriter) Flush()                           {}
func (*discardWriter) SetReadDeadline(time.Time) error  { return nil }
func (*discardWriter) SetWriteDeadline(time.Time) error { return nil }

// BenchmarkHandler measures the work between net/http and the backend.
func BenchmarkHandler(b *testing.B) {
	now := time.Now()
	backend := &stubBackend{lock: sema.Info{Status: sema.Acquired, Name: "orders/12345", Owner: "host-a", Token: 123456,
		Timeout: 30 * time.Second, CreatedAt: now, ExpiresAt: now.Add(30 * time.Second)}}
	handler := New(Config{Backend: func(*http.Request) Backend { return backend }})
	const (
		numbered = `{"name":"orders/12345","owner":"host-a","timeout":"30s","client":"b1946ac9","attempt":"7","lowestOpen":7}`
		hold     = `{"name":"orders/12345","token":"123456"}`
	)
	type benchmark struct{ name, path, body string }
	benchmarks := []benchmark{
		{"acquire", "/v1/acquire", `{"name":"orders/12345","owner":"host-a","timeout":"30s"}`},
		{"acquire-numbered", "/v1/acquire", numbered},
		{"touch", "/v1/touch", hold},
		{"release", "/v1/release", hold},
	}
	for _, c := range [][2]string{{"acquire", numbered}, {"touch", hold}, {"release", hold}} {
		for _, size := range []int{1, 8, maxBatchCalls} {
			body := batchOf(slices.Repeat([]string{callOf(c[0], c[1])}, size)...)
			benchmarks = append(benchmarks, benchmark{fmt.Sprintf("batch-%s-%d", c[0], size), batchPath, body})
		}
	}
	for _, bc := range benchmarks {
		b.Run(bc.name, func(b *testing.B) {
			r := httptest.NewRequest(http.MethodPost, "http://127.0.0.1:7362"+bc.path, strings.NewReader(bc.body))
			first := httptest.NewRecorder()
			handler.ServeHTTP(first, r)
			if strings.Contains(first.Body.String(), `"error"`) { // the status of a batch does not show failed calls
				b.Fatal(first.Body)
			}
			body := new(strings.Reader)
			r.Body = io.NopCloser(body)
			w := &discardWriter{header: http.Header{}, status: http.StatusOK}
			b.ReportAllocs()
			for b.Loop() {
				body.Reset(bc.body)
				clear(w.header)
				handler.ServeHTTP(w, r)
				if w.status != http.StatusOK {
					b.Fatalf("status %d", w.status)
				}
			}
		})
	}
}
