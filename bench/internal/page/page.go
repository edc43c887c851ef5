// Package page replaces the generated part of a documentation page and leaves the rest unchanged.
package page

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
)

// Write writes text into the file at path. If the file has a part that begins and ends with the
// same lines as text, Write replaces only that part. Otherwise text becomes the whole file.
func Write(path string, text []byte) error {
	page, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.WriteFile(path, replace(page, text), 0o644)
}

func replace(page, text []byte) []byte {
	first, _, _ := bytes.Cut(text, []byte("\n"))
	lines := bytes.Split(bytes.TrimSpace(text), []byte("\n"))
	last := append(bytes.Clone(lines[len(lines)-1]), '\n')
	before, rest, begins := bytes.Cut(page, first)
	_, after, ends := bytes.Cut(rest, last)
	if !begins || !ends {
		return text
	}
	return bytes.Join([][]byte{before, text, after}, nil)
}
