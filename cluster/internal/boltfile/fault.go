package boltfile

import (
	"fmt"
	"runtime/debug"
)

// CatchFault returns an error if reading a damaged file panics. bbolt panics on invalid pages, and
// a page number beyond the end of the file, which is mapped into memory, causes a memory fault.
// CatchFault only covers the goroutine that calls it.
func CatchFault(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("cannot read the file: %v", r)
		}
	}()
	return read()
}
