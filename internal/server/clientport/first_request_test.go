package clientport

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

// opening returns the start of a connection whose first request uses stream 3. Each header has the form "name=value".
func opening(headers ...string) []byte {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, header := range headers {
		name, value, _ := strings.Cut(header, "=")
		_ = encoder.WriteField(hpack.HeaderField{Name: name, Value: value})
	}
	out := bytes.NewBufferString(http2.ClientPreface)
	w := http2.NewFramer(out, nil)
	_ = w.WriteSettings()
	_ = w.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: block.Next(block.Len() / 2)})
	_ = w.WriteContinuation(3, true, block.Bytes())
	return out.Bytes()
}

func scanFirst(parts ...[]byte) (stream uint32) {
	first := firstRequest{readsLeft: maxFirstReads}
	for _, part := range parts {
		stream += first.scan(part)
	}
	return stream
}

func TestFirstRequestIsRejectedUnlessItMayBeGRPC(t *testing.T) {
	const grpc = "content-type=application/grpc"
	for name, test := range map[string]struct {
		sent []byte
		want uint32
	}{
		"GET":           {opening(":method=GET"), 3},
		"JSON":          {opening(":method=POST", "content-type=application/json"), 3},
		"HEAD":          {opening(":method=HEAD"), 0}, // its response cannot have a body
		"gRPC":          {opening(":method=POST", grpc), 0},
		"subtype":       {opening(":method=POST", grpc+"+proto"), 0},
		"large headers": {opening(append(slices.Repeat([]string{"a=" + strings.Repeat("b", 200)}, 40), grpc)...), 0},
		"second":        {append(opening(grpc), opening(":method=GET")[len(http2.ClientPreface):]...), 0},
	} {
		for cut := range test.sent {
			if got := scanFirst(test.sent[:cut], test.sent[cut:]); got != test.want {
				t.Fatalf("%s, split at %d: got stream %d, want %d", name, cut, got, test.want)
			}
		}
	}
}

func TestFirstRequestScanIsBounded(t *testing.T) {
	for name, parts := range map[string][][]byte{
		"gRPC":       {opening("content-type=application/grpc")},
		"no request": slices.Repeat([][]byte{make([]byte, maxFirstBytes)}, maxFirstReads),
	} {
		first := firstRequest{readsLeft: maxFirstReads}
		for _, part := range parts {
			if first.scan(part); len(first.received) > maxFirstBytes {
				t.Fatalf("%s: buffered %d bytes", name, len(first.received))
			}
		}
		if allocs := testing.AllocsPerRun(5, func() { first.scan(parts[0]) }); allocs > 0 || first.received != nil {
			t.Errorf("%s: a later read allocates %v times, and keeps %d bytes", name, allocs, len(first.received))
		}
	}
}

func FuzzFirstRequest(tf *testing.F) {
	f := fuzz.New(tf, 5000)
	f.Add(opening(":method=POST", "content-type=application/grpc"), 30)
	f.Add(opening(":method=GET", ":path=/v1/status"), 3)
	f.Fuzz(func(t *testing.T, b []byte, cut int) {
		cut = max(0, min(cut, len(b)))
		if whole, parts := scanFirst(b), scanFirst(b[:cut], b[cut:]); whole != parts {
			t.Fatalf("got stream %d, but %d in two parts", whole, parts)
		}
	})
}
