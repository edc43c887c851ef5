package output

import (
	"fmt"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/escape"
)

// LimitState returns "paused", or a text such as "limited to 5".
func LimitState(permits int) string {
	if permits == 0 {
		return "paused"
	}
	return fmt.Sprintf("limited to %d", permits)
}

// Limit is like [LimitState], but adds who set the limit and when.
func Limit(p Printer, l sema.Limit) string {
	return fmt.Sprintf("%s by %s since %s", LimitState(l.Permits), escape.Field(l.Owner), p.Time(l.Since))
}
