//go:build !linux

package access

import "github.com/semanode/sema/internal/lib/system/workdir"

// hasWriter returns false, because only Linux can detect an open writer.
func hasWriter(workdir.File) bool { return false }
