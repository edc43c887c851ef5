package textfile_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"testing"

	"github.com/semanode/sema/internal/lib/text/textfile"
)

func TestReadStopsAtTheLimit(t *testing.T) {
	largest := bytes.Repeat([]byte("x"), 1<<20)
	if got, err := textfile.Read(bytes.NewReader(largest)); err != nil || !bytes.Equal(got, largest) {
		t.Errorf("1 MiB: got %d bytes and error %v", len(got), err)
	}
	if _, err := textfile.Read(bytes.NewReader(append(largest, 'x'))); !errors.Is(err, textfile.ErrTooLarge) {
		t.Errorf("one byte more: got error %v", err)
	}
	if _, err := textfile.Read(rand.Reader); !errors.Is(err, textfile.ErrTooLarge) {
		t.Errorf("an endless file: got error %v", err)
	}
}
