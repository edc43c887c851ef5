package secret

import (
	"errors"
	"io"
	"io/fs"
	"strings"
)

// Writer returns a writer that hides secrets. It detects a secret only within a single Write, which is
// how log lines and errors are written.
func Writer(to io.Writer) io.Writer { return &writer{to} }

type writer struct{ to io.Writer }

func (w *writer) Write(p []byte) (int, error) {
	text := string(p)
	hidden := Hide(text)
	if hidden == text {
		return w.to.Write(p)
	}
	if _, err := io.WriteString(w.to, hidden); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (w *writer) Unwrap() io.Writer { return w.to }

// Error returns err with secrets hidden in its text. errors.Is and errors.As work as with err.
func Error(err error) error {
	if err == nil {
		return nil
	}
	if text := err.Error(); Hide(text) != text {
		return &hiddenError{Hide(text), err}
	}
	return err
}

// SuspectError is [Error] with the rules of [Suspect].
func SuspectError(err error) error {
	if text := err.Error(); Suspect(text) != text {
		return &hiddenError{Suspect(text), err}
	}
	return err
}

// FileError is like [Error], for a failure to open a file that contains a secret. The user may have
// passed the secret itself instead of the path, so a missing path is shown only if it contains a slash,
// a backslash or a dot.
func FileError(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok && errors.Is(err, fs.ErrNotExist) && !strings.ContainsAny(path.Path, `./\`) {
		return &hiddenError{strings.Replace(err.Error(), path.Path, "(name not shown because it may be the secret itself)", 1), err}
	}
	return Error(err)
}

// hiddenError has no Unwrap method, because error reporters record the text of every error in a chain.
type hiddenError struct {
	text string
	err  error
}

func (e *hiddenError) Error() string        { return e.text }
func (e *hiddenError) Is(target error) bool { return errors.Is(e.err, target) }
func (e *hiddenError) As(target any) bool   { return errors.As(e.err, target) }
