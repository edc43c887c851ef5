package osfile

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestChangesWaitForAnOpenFile(t *testing.T) {
	for name, change := range map[string]func(open, closed string) error{
		"remove":  func(open, _ string) error { return Remove(open) },
		"rename":  func(open, closed string) error { return Rename(open, closed) },
		"replace": func(open, closed string) error { return Rename(closed, open) },
	} {
		t.Run(name, func(t *testing.T) {
			open := filepath.Join(tempDir(t), "open")
			closed := filepath.Join(tempDir(t), "closed")
			writeFile(t, open, "a")
			writeFile(t, closed, "b")
			file, err := os.Open(open)
			if err != nil {
				t.Fatal(err)
			}
			defer file.Close()
			synctest.Test(t, func(t *testing.T) {
				if err := change(open, closed); err == nil {
					t.Fatal("the change succeeded although the file stayed open")
				}
				time.AfterFunc(time.Second, func() { file.Close() })
				if err := change(open, closed); err != nil {
					t.Errorf("the file was closed after a second: %v", err)
				}
			})
		})
	}
}

func TestCheckName(t *testing.T) {
	for path, valid := range map[string]bool{
		`sema.backup`:             true,
		`C:\backups\sema.backup`:  true,
		`C:sema.backup`:           true,
		`..\sema 12-00.backup`:    true,
		`C:\backups\12:00.backup`: false,
		`sema?.backup`:            false,
		`backups\nul`:             false,
	} {
		if err := CheckName(path); (err == nil) != valid {
			t.Errorf("%s: got %v, want valid = %v", path, err, valid)
		}
	}
}
