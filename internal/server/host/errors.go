package host

import "errors"

// ErrDiskInUse means that a data directory is locked, usually by a running node.
var ErrDiskInUse = errors.New("in use by another process")
