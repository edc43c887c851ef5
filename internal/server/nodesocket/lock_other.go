//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package nodesocket

import "os"

const supported = false

func lock(*os.File) error { return ErrUnsupported }
