//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package nodesocket

import (
	"errors"
	"os"
)

// lock fails: without locks a node could take the socket of another one.
func lock(*os.File) error { return errors.ErrUnsupported }
