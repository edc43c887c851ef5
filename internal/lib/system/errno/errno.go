// Package errno recognizes network and disk errors on every system.
//
// On Windows, constants such as [syscall.ECONNREFUSED] are values that Go has invented and that no system call returns,
// so [errors.Is] never matches them.
package errno

import (
	"errors"
	"slices"
	"strings"
	"syscall"
)

// Is is like [errors.Is], but also matches this system's equivalents of target.
func Is(err error, target syscall.Errno) bool {
	matches := func(code syscall.Errno) bool { return errors.Is(err, code) }
	return matches(target) || slices.ContainsFunc(equivalents[target], matches)
}

var connectionErrors = []syscall.Errno{syscall.ECONNREFUSED, syscall.ECONNRESET, syscall.EPIPE, syscall.ETIMEDOUT,
	syscall.EHOSTUNREACH, syscall.ENETUNREACH}

// Normalize replaces this system's messages for failed connections with those of Unix, such as "connection refused".
// It is for errors that a library has converted to text.
func Normalize(text string) string {
	for _, target := range connectionErrors {
		for _, code := range equivalents[target] {
			text = strings.ReplaceAll(text, code.Error(), target.Error())
		}
	}
	return text
}
