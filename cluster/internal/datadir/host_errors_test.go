package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

// blamesData matches a message that reports damage or advises replacing the data.
var blamesData = regexp.MustCompile(`damaged|--join|empty directory|restore a backup|another copy`)

// diskErrors returns the errors that report cause for a part of the disk.
func diskErrors(cause error) []error {
	return []error{unusableError("the log", cause), &openError{path: boltFile, cause: cause}}
}

func TestHostErrorsAreNotDamage(t *testing.T) {
	t.Parallel()
	causes := []error{fmt.Errorf("file resize error: %s", syscall.ENOSPC)} // as bbolt reports it
	for _, code := range []syscall.Errno{syscall.EACCES, syscall.EPERM, syscall.EROFS, syscall.EMFILE, syscall.ENFILE,
		syscall.ENOMEM, syscall.ENOSPC, syscall.EDQUOT, syscall.ENOLCK} {
		causes = append(causes, &fs.PathError{Op: "open", Path: "file", Err: code})
	}
	for _, cause := range causes {
		for _, err := range diskErrors(cause) {
			if !errors.Is(err, cause) || blamesData.MatchString(err.Error()) {
				t.Errorf("got %q, want the cause without the advice for damage", err)
			}
		}
	}
}

func TestDamageAdviceCoversClusterOfOneNode(t *testing.T) {
	t.Parallel()
	_, badRecord := ParseRecord([]byte("{"), RecordFile)
	errs := []error{badRecord}
	for _, cause := range []error{io.ErrUnexpectedEOF, fs.ErrNotExist, syscall.EIO, errMixedHistory} {
		errs = append(errs, diskErrors(cause)...)
	}
	for _, err := range errs {
		for _, want := range []string{"if the cluster has other nodes, remove this node", "if this is the only node, restore a backup"} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("got %q, want %q", err, want)
			}
		}
	}
}
