package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"

	"github.com/semanode/sema/internal/lib/system/errno"
)

// resourceErrors report that the host lacks a writable file system, descriptors, memory, locks or space.
var resourceErrors = []syscall.Errno{
	syscall.EROFS,
	syscall.EMFILE, syscall.ENFILE,
	syscall.ENOMEM, syscall.ENOBUFS, syscall.EAGAIN,
	syscall.ENOLCK,
	syscall.ENOSPC, syscall.EDQUOT, syscall.EFBIG,
}

// isHostError reports whether err is an error of permissions or resources. Such an error is no evidence of damage, so
// it must never come with the advice to replace the data.
func isHostError(err error) bool {
	if err == nil {
		return false
	}
	return errors.Is(err, fs.ErrPermission) || slices.ContainsFunc(resourceErrors, func(code syscall.Errno) bool {
		onlyAsText := strings.HasSuffix(err.Error(), ": "+code.Error()) // bbolt does not wrap the errors of growing a file
		return errno.Is(err, code) || onlyAsText
	})
}

// hostError returns the error for a part of the disk that is inaccessible because of permissions or resources.
func hostError(what string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot open %s: %w", what, err) // at a start, explainPermission adds the fix
	}
	return fmt.Errorf("cannot open %s: %w; correct this on the host, then try again with the same data directory", what, err)
}
