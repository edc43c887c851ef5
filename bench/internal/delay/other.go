//go:build !linux

package delay

import (
	"errors"
	"time"
)

// Timer is implemented only on Linux.
type Timer struct{}

func NewTimer() (*Timer, error)           { return nil, errors.ErrUnsupported }
func (*Timer) SleepUntil(time.Time) error { return errors.ErrUnsupported }
func (*Timer) Close()                     {}

// WithSlowSync is implemented only on Linux.
func WithSlowSync(func() time.Duration, func() error) error { return errors.ErrUnsupported }
