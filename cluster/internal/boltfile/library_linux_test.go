package boltfile_test

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/semanode/sema/cluster/internal/boltfile"
	"github.com/semanode/sema/internal/testutil"
)

// These tests demonstrate the bbolt problems that this package and datadir work around. If one fails, the library has
// been fixed, and the workaround can be removed.

var bucket = []byte("bucket")

// newSmallFile returns a file whose last transaction has created bucket.
func newSmallFile(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "bolt.db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true, NoSync: true, NoGrowSync: true})
	testutil.Must(t, err)
	testutil.Must(t, db.Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket(bucket)
		return err
	}))
	testutil.Must(t, db.Close())
	return path
}

func damage(t *testing.T, path string, change func(data []byte)) {
	t.Helper()
	data, err := os.ReadFile(path)
	testutil.Must(t, err)
	change(data)
	testutil.Must(t, os.WriteFile(path, data, 0o600))
}

func TestBoltCrashesOnDamagedPage(t *testing.T) {
	const variable = "SEMA_TEST_DAMAGED_FILE"
	if path := os.Getenv(variable); path != "" {
		before := runtime.NumGoroutine()
		t.Log(boltfile.CatchFault(func() error {
			_, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
			return err
		}))
		// Open can return while its goroutine is still panicking.
		testutil.Eventually(t, "the exit of bbolt's goroutine", func() error {
			if runtime.NumGoroutine() > before {
				return errors.New("it is still running")
			}
			return nil
		})
		return
	}
	path := newSmallFile(t)
	damage(t, path, func(data []byte) { clear(data[2*os.Getpagesize():]) })
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+path)
	if out, err := child.CombinedOutput(); err == nil || !strings.Contains(string(out), "created by go.etcd.io/bbolt") {
		t.Errorf("bbolt seems fixed: check whether Check must still read all pages. The process returned %v:\n%s", err, out)
	}
}

func TestBoltIgnoresDamagedMetaPage(t *testing.T) {
	const fixed = "bbolt seems fixed: check whether Check must still read both meta pages"
	path := newSmallFile(t)
	damage(t, path, func(data []byte) { data[60] ^= 1 }) // the first transaction writes the first page
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true})
	if err != nil {
		t.Fatalf("%s: %v", fixed, err)
	}
	defer db.Close()
	testutil.Must(t, db.View(func(tx *bbolt.Tx) error {
		if tx.Bucket(bucket) != nil {
			t.Error(fixed)
		}
		return nil
	}))
}

func TestBoltDoesNotUnlockReadOnlyFile(t *testing.T) {
	path := newSmallFile(t)
	file, err := os.Open(path)
	testutil.Must(t, err)
	inherited, err := syscall.Dup(int(file.Fd())) // as by a child process between fork and exec
	testutil.Must(t, err)
	defer syscall.Close(inherited)
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true,
		OpenFile: func(string, int, os.FileMode) (*os.File, error) { return file, nil }})
	testutil.Must(t, err)
	testutil.Must(t, db.Close())

	next, err := os.Open(path)
	testutil.Must(t, err)
	defer next.Close()
	if err := syscall.Flock(int(next.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); !errors.Is(err, syscall.EWOULDBLOCK) {
		t.Errorf("locking returned %v, so bbolt seems fixed: check whether datadir must still unlock the file", err)
	}
}

func TestBoltDoesNotWrapErrorOfGrowth(t *testing.T) {
	db, err := bbolt.Open(newSmallFile(t), 0o600, &bbolt.Options{NoFreelistSync: true,
		OpenFile: func(name string, _ int, _ os.FileMode) (*os.File, error) { return os.Open(name) }}) // which cannot grow
	testutil.Must(t, err)
	defer db.Close()
	err = db.Update(func(tx *bbolt.Tx) error { return tx.Bucket(bucket).Put([]byte("key"), make([]byte, 1<<20)) })
	if err == nil || !strings.Contains(err.Error(), "truncate") {
		t.Fatalf("got %v, want an error of growing the file", err)
	}
	if _, wrapped := errors.AsType[*fs.PathError](err); wrapped {
		t.Error("bbolt seems fixed: check whether datadir must still match the text of such errors")
	}
}
