package httpapi

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/text/suggest"
)

// maxTextBytes limits the fields of free text: attempt, client and search.
const maxTextBytes = 1 << 10

// fields lists the JSON names of a request struct's fields, in order. Its methods decode requests strictly: they reject
// unknown and repeated fields, because ignoring a misspelled "ttl" would give a lock a different TTL than its
// holder assumes.
type fields []string

// fieldsOf returns the fields of a struct type.
func fieldsOf(request reflect.Type) (f fields) {
	for field := range request.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		f = append(f, name)
	}
	return f
}

// read decodes the body of a POST, or the query of any other request, into the struct that request points to.
func (f fields) read(r *http.Request, body []byte, request any) error {
	var query url.Values
	if r.URL.RawQuery != "" {
		var err error
		if query, err = url.ParseQuery(r.URL.RawQuery); err != nil {
			return &requestError{http.StatusBadRequest, "INVALID", "cannot parse the query string: " + err.Error()}
		}
	}
	if r.Method != http.MethodPost {
		return f.readQuery(query, request)
	}
	for name := range query {
		return &sema.InvalidError{Field: shortened(name), Value: shortened(query.Get(name)),
			Limit: "no query parameters: send the fields as JSON in the request body"}
	}
	// Windows tools start UTF-8 files with a byte order mark, which RFC 8259 lets parsers ignore.
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	if !utf8.Valid(body) {
		return malformedBody("it is not valid UTF-8")
	}
	return readJSON(body, request)
}

var (
	rejectUnknown = json.RejectUnknownMembers(true)
	// syntaxOnly accepts repeated names and unpaired surrogates, for text that is decoded later or only quoted in an error.
	syntaxOnly = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
)

// readJSON decodes an object from valid UTF-8. A null value is the same as an omitted field. It rejects unpaired
// surrogates, whose replacement would map different lock names to the same one.
func readJSON(body []byte, request any) error {
	err := json.Unmarshal(body, request, rejectUnknown)
	if err != nil || jsontext.Value(body).Kind() != '{' {
		return decodeError(body, err)
	}
	return nil
}

// unknown returns the error for a name that is not in f. It suggests the closest match.
func (f fields) unknown(name string) *unknownFieldError {
	want := "one of " + strings.Join(f, ", ")
	switch i := suggest.Nearest(name, f, 2); {
	case len(f) == 0:
		want = "none"
	case i >= 0:
		want = f[i] + " (closest match)"
	}
	return &unknownFieldError{name, want}
}

// validateLength checks a field of free text against [maxTextBytes].
func validateLength(field, text string) error {
	if len(text) <= maxTextBytes {
		return nil
	}
	return &sema.InvalidError{Field: field, Value: shortened(text), Limit: fmt.Sprintf("at most %d bytes", maxTextBytes)}
}

// shortened truncates a rejected value for an error message.
func shortened[Text string | ~[]byte](value Text) string {
	const maxShown = 64
	text := strings.Trim(string(value), `"`)
	if len(text) <= maxShown {
		return text
	}
	return strings.ToValidUTF8(text[:maxShown], "") + "…"
}

// unknownFieldError is the error for a field or parameter that the route does not have.
type unknownFieldError struct{ name, want string }

func (e *unknownFieldError) Error() string {
	return fmt.Sprintf("unknown field %q: want %s", shortened(e.name), e.want)
}
