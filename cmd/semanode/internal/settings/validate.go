package settings

import (
	"fmt"
	"net"
	"strconv"

	"github.com/semanode/sema"
)

// validateProcessors refuses impossible numbers.
func ValidateProcessors(n int) error {
	if n < 0 {
		return &sema.InvalidError{Field: "processors", Value: strconv.Itoa(n), Limit: "0 or more"}
	}
	return nil
}

// invalid returns the error for a value that is outside its limits. [settings.locate] adds where it comes
// from.
func Invalid(flag string, value any, limit string, args ...any) error {
	return &sema.InvalidError{Field: flag, Value: fmt.Sprint(value), Limit: fmt.Sprintf(limit, args...)}
}

// hasPort reports whether an address ends with the number of a port.
func HasPort(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(port, 10, 16)
	return err == nil
}
