// Package output formats results and messages as text, tables and JSON, and writes them without blocking where needed.
package output

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/semanode/sema/internal/lib/text/escape"
)

// A Printer prints results as text or as one line of JSON. The JSON is stable: fields may be added but
// are never renamed. Names, owners and other untrusted text must go through Printf, Encode or Table,
// which escape them.
type Printer struct {
	W     io.Writer
	JSON  bool
	Width int // overrides the width of the terminal
}

// width returns the width of the terminal, or 0 if there is none.
func (p Printer) width() int {
	if p.Width == 0 && IsTerminal(p.W) {
		return TerminalWidth(p.W, os.Getenv)
	}
	return p.Width
}

// Printf prints text with invisible characters escaped.
func (p Printer) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(escape.Writer(p.W), format, args...)
	return err
}

// Encode prints v as one line of JSON. It escapes invisible characters, which does not change the
// decoded value.
func (p Printer) Encode(v any) error {
	enc := json.NewEncoder(escape.Writer(p.W))
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// Result prints v if the format is JSON, and otherwise the formatted text.
func (p Printer) Result(v any, format string, args ...any) error {
	if p.JSON {
		return p.Encode(v)
	}
	return p.Printf(format, args...)
}
