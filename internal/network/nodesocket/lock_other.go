//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package nodesocket

import (
	"errors"
	"os"
)

// lock fails on systems without flock, where a node could take over another node's socket.
func lock(*os.File) error { return errors.ErrUnsupported }
