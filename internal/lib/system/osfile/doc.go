// Package osfile provides the file operations that need different system calls on Windows. Elsewhere, they are those
// of package os.
//
// Windows differs in three ways. It syncs a directory only through a handle with write access. It does not remove or
// rename an open file, unless every handle was opened to allow that. And it rejects some file names.
package osfile
