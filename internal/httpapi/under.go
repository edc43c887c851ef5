package httpapi

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/nesting"
)

// underHeader lists the locks that enclose an acquire. It is a header because older nodes reject unknown fields.
const underHeader = "Sema-Under"

// parseUnder returns the locks in the request's underHeader, or nil. It ignores those beyond the limits of a list.
func parseUnder(r *http.Request) (under *nesting.List, err error) {
	for _, value := range r.Header[underHeader] {
		for item := range strings.SplitSeq(value, ",") {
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
