package settings

import (
	"fmt"
	"net"
	"strconv"

	"github.com/semanode/sema"
)

func ValidateProcessors(n int) error {
	if n < 0 {
		return Invalid("processors", n, "0 or more")
	}
	return nil
}

// Invalid returns the error for a value that is out of range. [Sources.Locate] later adds its source.
func Invalid(flag string, value any, limit string, args ...any) error {
	return &sema.InvalidError{Field: flag, Value: fmt.Sprint(value), Limit: fmt.Sprintf(limit, args...)}
}

// HasPort reports whether addr ends with a numeric port.
func HasPort(addr string) bool {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false
	}
	_, err = strconv.ParseUint(port, 10, 16)
	return err == nil
}
