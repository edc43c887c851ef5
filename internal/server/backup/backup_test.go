package backup_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/server/backup"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

var header = backup.Header{
	ClusterID:   [16]byte{1, 2, 3},
	ClusterName: "prod",
	NodeID:      "n2",
	Source:      backup.Leader,
	Taken:       time.Unix(1_700_000_000, 5).UTC(),
	Facts:       fsm.Facts{Index: 7, Term: 2, Clock: 99, LastToken: 41, Holds: 3, Waiting: 1, Clients: 2},
	Members:     []backup.Member{{ID: "n1", RaftAddr: "10.0.0.1:7373", Voter: true}, {ID: "n2", RaftAddr: "10.0.0.2:7373"}},
}

// encode returns a backup with this snapshot.
func encode(t testing.TB, state []byte) []byte {
	t.Helper()
	var file bytes.Buffer
	err := backup.Write(&file, header, func(w io.Writer) error {
		_, err := w.Write(state)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// Read returns what Write wrote, for snapshots of any size. The SHA-256 in the summary is that of
// the file up to its checksum.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 1, 64<<10 - 1, 64 << 10, 64<<10 + 1, 300_000} {
		state := bytes.Repeat([]byte{0xa5}, size)
		file := encode(t, state)
		var got []byte
		summary, err := backup.Read(bytes.NewReader(file), func(r io.Reader) (err error) {
			got, err = io.ReadAll(r)
			return err
		})
		if err != nil || !bytes.Equal(got, state) {
			t.Fatalf("%d bytes became %d: %v", size, len(got), err)
		}
		want := backup.Summary{Header: header, Size: int64(len(file)), SHA256: sha256.Sum256(file[:len(file)-32])}
		if !reflect.DeepEqual(summary, want) {
			t.Errorf("summary %+v, want %+v", summary, want)
		}
		if skipped, err := backup.Read(bytes.NewReader(file), nil); err != nil || !reflect.DeepEqual(skipped, want) {
			t.Errorf("without reading its state: %+v, %v", skipped, err)
		}
	}
}

// Read notices every truncation and every flipped bit.
func TestReadDetectsTruncationAndBitFlips(t *testing.T) {
	t.Parallel()
	file := encode(t, []byte("a state of a few bytes"))
	for n := range file {
		if _, err := backup.Read(bytes.NewReader(file[:n]), nil); !errors.Is(err, backup.ErrDamaged) {
			t.Fatalf("cut to %d of %d bytes: %v", n, len(file), err)
		}
		for bit := range 8 {
			changed := bytes.Clone(file)
			changed[n] ^= 1 << bit
			if _, err := backup.Read(bytes.NewReader(changed), nil); !errors.Is(err, backup.ErrDamaged) {
				t.Fatalf("bit %d of byte %d flipped: %v", bit, n, err)
			}
		}
	}
}

// The error says what is wrong with a file. Lengths in a file are checked before they are used.
func TestReadExplainsInvalidFiles(t *testing.T) {
	t.Parallel()
	file := encode(t, []byte("state"))
	length := int(binary.BigEndian.Uint32(file[12:]))
	put := func(at int, v uint32) []byte {
		changed := bytes.Clone(file)
		binary.BigEndian.PutUint32(changed[at:], v)
		return changed
	}
	for _, tc := range []struct {
		name string
		file []byte
		want string
	}{
		{"empty", nil, "empty or not a Sema backup"},
		{"something else", []byte("SEMASNAP and more"), `does not start with "SEMABKUP"`},
		{"next version", put(8, 2), "format version 2 (this build supports 1)"},
		{"long header", put(12, 64<<10+1), "header too large: 65537 bytes"},
		{"longest header", put(12, 64<<10), "unexpected end of file"},
		{"no header", put(12, 0), "cluster ID has 0 bytes"},
		{"long frame", put(16+length, 1<<20+1), "frame too large: 1048577 bytes"},
		{"longest frame", put(16+length, 1<<20), "unexpected end of file"},
		{"trailing data", append(bytes.Clone(file), 0), "unexpected data after the checksum"},
		{"half", file[:len(file)/2], "unexpected end of file"},
		{"without checksum", file[:len(file)-32], "unexpected end of file"},
	} {
		_, err := backup.Read(bytes.NewReader(tc.file), nil)
		if !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: want %q, got %v", tc.name, tc.want, err)
		}
	}
}

// A restored cluster continues from the index and the term of the backup, so neither may be close
// to an overflow.
func TestNumbersNearOverflowAreRefused(t *testing.T) {
	t.Parallel()
	for name, high := range map[string]fsm.Facts{
		"index": {Index: 1 << 62, Term: 1}, "term": {Index: 1, Term: 1 << 62}, "all of it": {Index: math.MaxUint64, Term: math.MaxUint64},
	} {
		if _, err := backup.Read(bytes.NewReader(encodeFacts(t, high)), nil); !errors.Is(err, backup.ErrDamaged) || !strings.Contains(err.Error(), "last entry has index") {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := backup.Read(bytes.NewReader(encodeFacts(t, fsm.Facts{Index: 1<<62 - 1, Term: 1<<62 - 1})), nil); err != nil {
		t.Errorf("the highest: %v", err)
	}
}

// encodeFacts returns a backup with these facts in its header.
func encodeFacts(t testing.TB, facts fsm.Facts) []byte {
	t.Helper()
	h := header
	h.Facts = facts
	var file bytes.Buffer
	if err := backup.Write(&file, h, func(io.Writer) error { return nil }); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// Errors of the reader, the writer or the callback are returned as they are, and not reported as
// damage.
func TestIOErrorsAreNotReportedAsDamage(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	file := encode(t, bytes.Repeat([]byte{1}, 100_000))
	for _, n := range []int{0, 3, 10, 20, 200, 70_000, len(file) - 10, len(file)} {
		_, err := backup.Read(io.MultiReader(bytes.NewReader(file[:n]), failing{broken}), nil)
		if !errors.Is(err, broken) || errors.Is(err, backup.ErrDamaged) {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
	if _, err := backup.Read(bytes.NewReader(file), func(io.Reader) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("error from the read callback: %v", err)
	}
	_, err := backup.Read(bytes.NewReader(file[:len(file)/2]), func(r io.Reader) error {
		_, err := io.Copy(io.Discard, r)
		return fmt.Errorf("state: %w", err)
	})
	if !errors.Is(err, backup.ErrDamaged) || strings.Count(err.Error(), "unexpected end of file") != 1 {
		t.Errorf("got %q, want the truncation reported once", err)
	}
	if err := backup.Write(io.Discard, header, func(io.Writer) error { return broken }); !errors.Is(err, broken) {
		t.Errorf("error from the write callback: %v", err)
	}
	if err := backup.Write(failing{broken}, header, func(io.Writer) error { return nil }); !errors.Is(err, broken) {
		t.Errorf("error from the writer: %v", err)
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error)  { return 0, f.err }
func (f failing) Write([]byte) (int, error) { return 0, f.err }

// Read accepts or refuses any input without a panic. What it accepts can be written and read again,
// with the same header.
func FuzzRead(tf *testing.F) {
	f := fuzz.New(tf, 3000)
	f.Add(encode(f, nil))
	f.Add(encode(f, []byte("state")))
	f.Add(encode(f, bytes.Repeat([]byte{7}, 70_000)))
	f.Add(encodeFacts(f, fsm.Facts{Index: 1<<62 - 1, Term: math.MaxUint64}))
	f.Add([]byte("SEMABKUP\x00\x00\x00\x01\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, file []byte) {
		summed := len(file) >= 32
		if summed { // with a wrong checksum, no input would get any further
			sum := sha256.Sum256(file[:len(file)-32])
			file = append(file[:len(file)-32:len(file)-32], sum[:]...)
		}
		var state []byte
		summary, err := backup.Read(bytes.NewReader(file), func(r io.Reader) (err error) {
			state, err = io.ReadAll(r)
			return err
		})
		if err != nil {
			if !errors.Is(err, backup.ErrDamaged) {
				t.Fatalf("got %v, want nil or ErrDamaged", err)
			}
			return
		}
		var again bytes.Buffer
		if err := backup.Write(&again, summary.Header, func(w io.Writer) error {
			_, err := w.Write(state)
			return err
		}); err != nil {
			t.Fatalf("cannot write the backup that was read: %v", err)
		}
		back, err := backup.Read(bytes.NewReader(again.Bytes()), nil)
		if err != nil || !reflect.DeepEqual(back.Header, summary.Header) {
			t.Fatalf("%+v became %+v: %v", summary.Header, back.Header, err)
		}
	})
}
