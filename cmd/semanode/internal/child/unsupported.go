//go:build !unix

package child

import (
	"context"
	"errors"
	"os"
)

var errUnsupported = errors.New("lock is not supported on this operating system: it requires process groups")

// Supported returns an error: this system cannot run commands under a lock.
func Supported() error { return errUnsupported }

// Run returns an error.
func (c *Command) Run(Lease, <-chan os.Signal) (Outcome, error) { return Outcome{}, errUnsupported }

// TakeSignals does nothing.
func TakeSignals(context.Context) (_ <-chan os.Signal, stop func()) { return nil, func() {} }

// Reraise does nothing.
func Reraise(error) {}

// InForeground returns false: this system has no foreground process groups.
func InForeground() bool { return false }
