package resp

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
)

// The default limits of a command.
const (
	DefaultMaxArgs  = 1024
	DefaultMaxBytes = 128 << 10
)

// Limits bound one command. A zero field selects the default.
type Limits struct {
	MaxArgs  int // number of arguments, including the command's name
	MaxBytes int // total length of the arguments
}

// ProtocolError reports input that is not a command or that exceeds the limits. The stream cannot be read further:
// the server should reply with "ERR " and the message, and close the connection.
type ProtocolError struct{ Reason string }

func (e *ProtocolError) Error() string { return "Protocol error: " + e.Reason }

func protocolErrorf(format string, args ...any) error {
	return &ProtocolError{fmt.Sprintf(format, args...)}
}

// Reader reads commands, which are flat arrays of bulk strings. It rejects inline commands, so that it cannot mistake
// an HTTP request from a browser for a command. It is not safe for concurrent use.
type Reader struct {
	// Limits may be changed between commands, for example after authentication.
	Limits Limits

	in *bufio.Reader
}

// NewReader returns a buffered Reader.
func NewReader(r io.Reader, limits Limits) *Reader {
	return &Reader{Limits: limits, in: bufio.NewReader(r)}
}

// Buffered returns the number of bytes that were received and not yet parsed.
func (r *Reader) Buffered() int { return r.in.Buffered() }

// Wait blocks until the first byte of the next command has arrived.
func (r *Reader) Wait() error {
	_, err := r.in.Peek(1)
	return err
}

// ReadCommand returns the next command, which has at least one argument and belongs to the caller. The error is
// io.EOF between commands, io.ErrUnexpectedEOF within one, a [*ProtocolError], or that of the underlying reader.
func (r *Reader) ReadCommand() ([][]byte, error) {
	if err := r.Wait(); err != nil {
		return nil, err
	}
	args, err := r.readArray()
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return args, err
}

func (r *Reader) readArray() ([][]byte, error) {
	maxArgs := cmp.Or(r.Limits.MaxArgs, DefaultMaxArgs)
	maxBytes := cmp.Or(r.Limits.MaxBytes, DefaultMaxBytes)
	count, err := r.readLength('*', "multibulk")
	switch {
	case err != nil:
		return nil, err
	case count == 0:
		return nil, protocolErrorf("invalid multibulk length")
	case count > maxArgs:
		return nil, protocolErrorf("command has more than %d arguments", maxArgs)
	}
	args := make([][]byte, 0, min(count, 16))
	var free []byte // short arguments share an allocation
	for total := 0; len(args) < count; {
		n, err := r.readLength('$', "bulk")
		if err != nil {
			return nil, err
		}
		if n > maxBytes-total {
			return nil, protocolErrorf("command is larger than %d bytes", maxBytes)
		}
		total += n
		if n+2 > len(free) {
			free = make([]byte, max(n+2, 128))
		}
		if _, err := io.ReadFull(r.in, free[:n+2]); err != nil {
			return nil, err
		}
		if free[n] != '\r' || free[n+1] != '\n' {
			return nil, protocolErrorf("expected CRLF after a bulk string")
		}
		args = append(args, free[:n:n])
		free = free[n:]
	}
	return args, nil
}

// readLength reads a line that consists of prefix and a decimal number without a sign or leading zeros.
func (r *Reader) readLength(prefix byte, what string) (int, error) {
	const maxDigits = 9 // fits in a 32-bit int
	c, err := r.in.ReadByte()
	if err != nil {
		return 0, err
	}
	if c != prefix {
		if prefix == '*' {
			return 0, protocolErrorf("expected '*', got %+q; inline commands are not supported", c)
		}
		return 0, protocolErrorf("expected '$', got %+q", c)
	}
	n := 0
	for digits := 0; ; digits++ {
		if c, err = r.in.ReadByte(); err != nil {
			return 0, err
		}
		if c == '\r' && digits > 0 {
			if c, err = r.in.ReadByte(); err != nil || c == '\n' {
				return n, err
			}
			break
		}
		leadingZero := digits > 0 && n == 0
		if c < '0' || c > '9' || digits == maxDigits || leadingZero {
			break
		}
		n = n*10 + int(c-'0')
	}
	return 0, protocolErrorf("invalid %s length", what)
}
