// Package output formats results and messages as text, tables and JSON, and writes them without blocking where needed.
package output

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/semanode/sema/internal/text/escape"
)

// printer prints results, as text for people or as one line of JSON for programs. The JSON is
// stable: fields may be added, but are never renamed. Anything that includes a name, an owner or
// other outside text must go through printf, encode or table, which escape it.
type Printer struct {
	W     io.Writer
	JSON  bool
	Width int // maximum width of tables; 0 means the width of the terminal, or no limit if there is none
}

// printf prints text with invisible characters escaped.
func (p Printer) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(escape.Writer(p.W), format, args...)
	return err
}

// encode prints one line of JSON. Invisible characters are escaped, which does not change the decoded value.
func (p Printer) Encode(v any) error {
	enc := json.NewEncoder(escape.Writer(p.W))
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}
