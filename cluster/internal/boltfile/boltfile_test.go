package boltfile_test

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

// newBoltFile returns a file in which a lot was written and removed. It has an inline bucket, which
// is stored in a page of its parent.
func newBoltFile(t testing.TB, freelist bool) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bolt.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: !freelist, NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for i := range testutil.Scale[uint64](16, 40) {
		if err := db.Update(func(tx *bbolt.Tx) error {
			small, err := tx.CreateBucketIfNotExists([]byte("small"))
			if err != nil {
				return err
			}
			if err := small.Put([]byte("key"), []byte("value")); err != nil {
				return err
			}
			log, err := tx.CreateBucketIfNotExists([]byte("log"))
			if err != nil {
				return err
			}
			for j := range uint64(20) {
				key := binary.BigEndian.AppendUint64(nil, i*20+j)
				if err := log.Put(key, bytes.Repeat([]byte{byte(i) | 1}, int(j)*300)); err != nil {
					return err
				}
				if i > 10 {
					if err := log.Delete(binary.BigEndian.AppendUint64(nil, (i-10)*20+j)); err != nil {
						return err
					}
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := boltfile.Check(path); err != nil {
			t.Fatalf("after transaction %d: %v", i, err)
		}
	}
	return path
}

func TestCheckAcceptsBoltFiles(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	newBoltFile(t, false)
	newBoltFile(t, true)
	empty := filepath.Join(t.TempDir(), "bolt.db")
	db, err := bbolt.Open(empty, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := boltfile.Check(empty); err != nil {
		t.Error(err)
	}
}

// The test damages a file at random offsets. If Check accepts it, bbolt must be able to open, read,
// write and check it without crashing.
func TestAcceptedFilesAreSafeToOpen(t *testing.T) {
	testutil.Slow(t)
	testutil.SkipRace(t)
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	whole, err := os.ReadFile(newBoltFile(t, false))
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "bolt.db")
	passed := 0
	refused := 0
	for range testutil.Scale(80, 300) {
		data := bytes.Clone(whole)
		switch at := r.IntN(len(data)); r.IntN(5) {
		case 0:
			data = data[:at]
		case 1:
			data[at] ^= 1 << r.IntN(8)
		case 2: // a page's header
			data[at-at%os.Getpagesize()+r.IntN(48)] ^= 1 << r.IntN(8)
		case 3:
			clear(data[at-at%512 : at-at%512+512])
		case 4:
			clear(data[at:])
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := boltfile.Check(path); err != nil {
			refused++
			continue
		}
		passed++
		use(t, path)
	}
	t.Logf("%d passed, %d refused", passed, refused)
	if passed == 0 || refused == 0 {
		t.Error("want both accepted and rejected files")
	}
}

func use(t *testing.T, path string) {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true, NoSync: true, FreelistType: bbolt.FreelistMapType})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if err := db.Update(func(tx *bbolt.Tx) error {
		for err := range tx.Check() {
			t.Error(err)
		}
		log := tx.Bucket([]byte("log"))
		if log == nil {
			return nil // the damage has changed the bucket's name, which Check cannot notice
		}
		if err := log.ForEach(func(k, v []byte) error { return nil }); err != nil {
			return err
		}
		return log.Put([]byte("new"), []byte("value"))
	}); err != nil {
		t.Fatal(err)
	}
}

// A damaged meta page is refused. bbolt would use the other one, which may be older.
func TestDamagedMetaPage(t *testing.T) {
	t.Parallel()
	path := newBoltFile(t, false)
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []int{20, os.Getpagesize() + 20} {
		data := bytes.Clone(whole)
		data[at+40] ^= 1
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := boltfile.Check(path); err == nil || !strings.Contains(err.Error(), "the most recent writes may be lost") {
			t.Error(err)
		}
	}
}

func FuzzCheck(tf *testing.F) {
	f := fuzz.New(tf, 2000)
	data, err := os.ReadFile(newBoltFile(f, false))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data[:os.Getpagesize()*6])
	f.Fuzz(func(t *testing.T, data []byte) {
		path := filepath.Join(t.TempDir(), "bolt.db")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		_ = boltfile.Check(path) // must not panic
	})
}
