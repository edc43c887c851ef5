package workdir_test

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/semanode/sema/internal/lib/system/workdir"
	"github.com/semanode/sema/internal/testutil"
)

func TestPinnedPathNamesTheSameFileAfterChdir(t *testing.T) {
	root := t.TempDir()
	testutil.Must(t, os.MkdirAll(filepath.Join(root, "a", "b", "c"), 0o700))
	for _, dir := range []string{".", "a", "a/b", "a/b/c"} {
		testutil.Must(t, os.WriteFile(filepath.Join(root, dir, "file"), nil, 0o600))
	}
	cases := map[string][]string{"a/b": {"file", "./file", "c/file", "../file", "../../file", "c/../file"}}
	if runtime.GOOS != "windows" { // symbolic links need a privilege there
		testutil.Must(t, os.Symlink(filepath.Join("a", "b"), filepath.Join(root, "link")))
		cases["link"] = []string{"file", "../file", "../../link/../file"}
		cases["."] = []string{"link/file", "link/../file", "./link/c/../../file"}
	}
	for dir, names := range cases {
		for _, name := range names {
			t.Chdir(filepath.Join(root, dir))
			want, err := os.Stat(name)
			testutil.Must(t, err)
			pinned := workdir.PinFile(name)
			t.Chdir(t.TempDir())
			if got, err := pinned.Stat(); err != nil || !os.SameFile(got, want) {
				t.Errorf("%s in %s is now another file, or fails with %v", name, dir, err)
			}
		}
	}
}

func TestErrorsHaveTheConfiguredName(t *testing.T) {
	file := workdir.PinFile("missing")
	_, openErr := file.Open()
	_, statErr := file.Stat()
	for _, err := range []error{openErr, statErr} {
		if pathErr, ok := errors.AsType[*fs.PathError](err); !errors.Is(err, fs.ErrNotExist) || !ok || pathErr.Path != "missing" {
			t.Errorf("got %v, want an error about \"missing\"", err)
		}
	}
}

func TestPinKeepsEmptyPath(t *testing.T) {
	if got := workdir.Pin(""); got != "" {
		t.Errorf("got %q, want no path", got)
	}
}

func TestPinKeepsPathBelowClosedParent(t *testing.T) {
	if runtime.GOOS == "windows" || os.Geteuid() == 0 {
		t.Skip("permissions do not keep this user from entering a directory")
	}
	parent := t.TempDir()
	testutil.Must(t, os.Mkdir(filepath.Join(parent, "work"), 0o700))
	t.Chdir(filepath.Join(parent, "work"))
	testutil.Must(t, os.Chmod(parent, 0))
	defer func() { testutil.Must(t, os.Chmod(parent, 0o700)) }()
	if got := workdir.Pin("data"); got != "data" {
		t.Errorf("got %q, which this process cannot reach", got)
	}
}

// writeDirectory creates dir with a file named "file", and returns that file's identity.
func writeDirectory(t *testing.T, dir string) fs.FileInfo {
	t.Helper()
	testutil.Must(t, os.Mkdir(dir, 0o700))
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	info, err := os.Stat(filepath.Join(dir, "file"))
	testutil.Must(t, err)
	return info
}

func wantFile(t *testing.T, pinned workdir.File, want fs.FileInfo) {
	t.Helper()
	got, err := pinned.Stat()
	testutil.Must(t, err)
	file, err := pinned.Open()
	testutil.Must(t, err)
	defer file.Close()
	opened, err := file.Stat()
	testutil.Must(t, err)
	if !os.SameFile(got, want) || !os.SameFile(opened, want) {
		t.Fatal("the pinned name refers to another file")
	}
}

func TestPinnedFileStaysAtItsPathAfterRename(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("a working directory cannot be renamed")
	}
	dir := filepath.Join(t.TempDir(), "app")
	writeDirectory(t, dir)
	t.Chdir(dir)
	pinned := workdir.PinFile("file")
	testutil.Must(t, os.Rename(dir, dir+".old"))
	if _, err := pinned.Stat(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want no file while the directory is missing", err)
	}
	wantFile(t, pinned, writeDirectory(t, dir))
}

func TestPinnedFileIgnoresConcurrentChdir(t *testing.T) {
	home := filepath.Join(t.TempDir(), "home")
	other := filepath.Join(t.TempDir(), "other")
	want := writeDirectory(t, home)
	writeDirectory(t, other)
	t.Chdir(home)
	pinned := workdir.PinFile("file")

	ctx, stop := context.WithCancel(t.Context())
	var changing sync.WaitGroup
	defer changing.Wait()
	defer stop()
	changing.Go(func() {
		for ctx.Err() == nil {
			if err := errors.Join(os.Chdir(other), os.Chdir(home)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	for range 2000 {
		wantFile(t, pinned, want)
	}
}
