//go:build !unix

package main

import (
	"context"
	"errors"
	"os"
)

var errUnsupported = errors.New("lock is not supported on this operating system: it requires process groups")

// supported returns an error: this system cannot run commands under a hold.
func supported() error { return errUnsupported }

func (c *command) run(holdLease, <-chan os.Signal) (outcome, error) { return outcome{}, errUnsupported }

func takeSignals(context.Context) (_ <-chan os.Signal, stop func()) { return nil, func() {} }

func endLike(error) {}

// inForeground returns false: here, terminals do not belong to process groups.
func inForeground() bool { return false }
