package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
)

// underHeader lists the locks that enclose an acquire.
const underHeader = "Sema-Under"

// parseUnder returns the locks in the request's underHeader, or nil. The header lists the outermost first, and
// those are ignored if there are too many.
func parseUnder(r *http.Request) (under *nesting.List, err error) {
	for _, value := range slices.Backward(r.Header[underHeader]) {
		for _, item := range slices.Backward(strings.Split(value, ",")) {
			if item = strings.Trim(item, " \t"); item == "" {
				continue
			}
			digits, escaped, _ := strings.Cut(item, ":")
			token, tokenErr := strconv.ParseUint(digits, 10, 64)
			name, nameErr := url.PathUnescape(escaped)
			if tokenErr != nil || token == 0 || nameErr != nil || sema.ValidateName(name) != nil {
				return nil, &sema.InvalidError{Field: underHeader, Value: item[:min(len(item), 100)],
					Limit: "a comma-separated list of TOKEN:NAME, with percent-encoded names"}
			}
			under = under.Append(nesting.Lock{Name: strings.Clone(name), Token: token})
		}
	}
	return under, nil
}
