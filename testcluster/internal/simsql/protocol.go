package simsql

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Types of the messages that a driver sends. See the chapter "Frontend/Backend Protocol" of PostgreSQL's manual.
const (
	bindMessage      = 'B'
	closeMessage     = 'C'
	copyDoneMessage  = 'c'
	copyFailMessage  = 'f'
	executeMessage   = 'E'
	flushMessage     = 'H'
	parseMessage     = 'P'
	passwordMessage  = 'p'
	queryMessage     = 'Q'
	syncMessage      = 'S'
	terminateMessage = 'X'
)

// Types of the messages that the server sends.
const (
	authenticationMessage = 'R'
	backendKeyMessage     = 'K'
	copyInMessage         = 'G'
	errorMessage          = 'E'
	noticeMessage         = 'N'
	notificationMessage   = 'A'
	readyMessage          = 'Z'
)

// The states of a session in a ReadyForQuery message.
const (
	statusIdle          = "I"
	statusInTransaction = "T"
	statusFailed        = "E" // in a transaction that has had an error
)

const (
	headerSize     = 5
	lengthSize     = 4
	maxMessageSize = 1 << 30 // the server's limit
)

// A message is a type of one byte, a big-endian length of four bytes that includes itself, and a body.
type message []byte

func newMessage(kind byte, body string) message {
	m := binary.BigEndian.AppendUint32([]byte{kind}, uint32(lengthSize+len(body)))
	return append(m, body...)
}

func (m message) kind() byte   { return m[0] }
func (m message) body() []byte { return m[headerSize:] }

// text returns the zero-terminated string with the given index in the body, or "" if there is none.
func (m message) text(index int) string {
	fields := bytes.SplitN(m.body(), []byte{0}, index+2)
	if index >= len(fields) {
		return ""
	}
	return string(fields[index])
}

// parseLength decodes the length at the start of data.
func parseLength(data []byte) (int, error) {
	length := binary.BigEndian.Uint32(data)
	if length < lengthSize || length > maxMessageSize {
		return 0, fmt.Errorf("a message of %d bytes is not valid in PostgreSQL's protocol", length)
	}
	return int(length), nil
}

func readMessage(r io.Reader) (message, error) {
	m := make(message, headerSize)
	if _, err := io.ReadFull(r, m); err != nil {
		return nil, err
	}
	length, err := parseLength(m[1:])
	if err != nil {
		return nil, err
	}
	m = append(m, make([]byte, length-lengthSize)...)
	_, err = io.ReadFull(r, m.body())
	return m, err
}

// closeStatement returns the message that deletes a prepared statement, if it exists.
func closeStatement(name string) message { return newMessage(closeMessage, "S"+name+"\x00") }

// runStatement returns the messages that prepare a statement without parameters under a name, and execute it.
func runStatement(name, query string) []byte {
	const (
		unnamedPortal = "\x00"
		none          = "\x00\x00" // the length of an empty list of types, formats or parameters
		allRows       = "\x00\x00\x00\x00"
	)
	return slices.Concat(
		closeStatement(name),
		newMessage(parseMessage, name+"\x00"+query+"\x00"+none),
		newMessage(bindMessage, unnamedPortal+name+"\x00"+none+none+none),
		newMessage(executeMessage, unnamedPortal+allRows))
}

// needsPassword reports whether the server waits for a response to an authentication message.
func needsPassword(m message) bool {
	const accepted, finalSASL = "\x00\x00\x00\x00", "\x00\x00\x00\x0c"
	return !bytes.HasPrefix(m.body(), []byte(accepted)) && !bytes.HasPrefix(m.body(), []byte(finalSASL))
}

// A serverError is the content of an error message or a notice.
type serverError struct {
	code, text string
}

func (e serverError) SQLState() string { return e.code }
func (e serverError) Error() string    { return fmt.Sprintf("%s (SQLSTATE %s)", e.text, e.code) }

// parseError decodes an error message. Each of its fields starts with a letter that identifies it.
func parseError(m message) serverError {
	var e serverError
	for field := range strings.SplitSeq(string(m.body()), "\x00") {
		switch {
		case strings.HasPrefix(field, "C"):
			e.code = field[1:]
		case strings.HasPrefix(field, "M"):
			e.text = field[1:]
		}
	}
	return e
}

// encode returns e as an error message or a notice.
func (e serverError) encode(kind byte, severity string) message {
	fields := []string{"S" + severity, "V" + severity, "C" + e.code, "M" + e.text}
	return newMessage(kind, strings.Join(fields, "\x00")+"\x00\x00")
}
