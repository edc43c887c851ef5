package textfile

import (
	"errors"
	"fmt"
	"io"
	"os"
)

// MaxBytes limits the size of every certificate, key, token, password, access and config file, in case a path names the
// wrong file. docs/reference/limits.md states it, and the clients in other languages have the same limit.
const MaxBytes = 1 << 20

// ErrTooLarge is the error for a file of more than [MaxBytes].
var ErrTooLarge = errors.New("file is too large: the limit is 1048576 bytes (1 MiB)")

// Read is like [io.ReadAll], but stops with [ErrTooLarge] after [MaxBytes].
func Read(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, MaxBytes+1))
	if len(data) > MaxBytes {
		return nil, ErrTooLarge
	}
	return data, err
}

// ReadFile is like [os.ReadFile], but stops with an error that matches [ErrTooLarge] after [MaxBytes].
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := Read(file)
	if errors.Is(err, ErrTooLarge) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return data, err
}

// ReadText is [ReadFile] followed by [Decode].
func ReadText(path string) ([]byte, error) {
	data, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}
