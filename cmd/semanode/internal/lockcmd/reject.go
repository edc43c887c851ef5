package lockcmd

import (
	"errors"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
)

// reject returns an error with the given text and the exit code for a lock that is busy, not held or not found. With
// JSON output it also prints the text, so that stdout has a result.
func reject(p output.Printer, name, text string) error {
	rejected := &exit.Error{Code: exit.Rejected, Err: errors.New(text)}
	if !p.JSON {
		return rejected
	}
	return errors.Join(p.Encode(struct {
		Name  string `json:"name"`
		Error string `json:"error"`
	}{name, text}), rejected)
}

// rejectIfNotHeld calls reject if err is [sema.ErrNotHeld] or [sema.ErrNotFound], and otherwise returns err.
func rejectIfNotHeld(p output.Printer, name string, err error, text string) error {
	if errors.Is(err, sema.ErrNotHeld) || errors.Is(err, sema.ErrNotFound) {
		return reject(p, name, text)
	}
	return err
}
