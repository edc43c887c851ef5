package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/suggest"
)

// maxRequestBytes bounds the body of a request. The longest name, owner and attempt that make sense fit into it, also if
// every character is escaped.
const maxRequestBytes = 16 << 10

// readRequest reads the fields of a struct from the body of a POST, or else from the query. What the struct does not
// have is refused: a misspelt "timeout" that was ignored would give a lock another timeout than its caller believes.
func readRequest(r *http.Request, request any) error {
	fields := fieldsOf(request)
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return &requestError{http.StatusBadRequest, "INVALID", "cannot parse the query string: " + err.Error()}
	}
	if r.Method != http.MethodPost {
		return fields.readQuery(query)
	}
	for name := range query {
		return &sema.InvalidError{Field: name, Value: query.Get(name), Limit: "no query parameters: send the fields as JSON in the request body"}
	}
	body, err := io.ReadAll(io.LimitReader(r.Body, maxRequestBytes+1)) // the guard has read it, within a time limit
	switch {
	case err != nil:
		return err
	case len(body) > maxRequestBytes:
		return &requestError{http.StatusRequestEntityTooLarge, "INVALID", fmt.Sprintf("the request body is larger than %d bytes", maxRequestBytes)}
	}
	return fields.readJSON(body)
}

// fields are the fields of a request, by their names in JSON.
type fields struct {
	names  []string
	values []reflect.Value
}

func fieldsOf(request any) fields {
	var f fields
	v := reflect.ValueOf(request).Elem()
	for i := range v.NumField() {
		name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
		f.names, f.values = append(f.names, name), append(f.values, v.Field(i))
	}
	return f
}

// find returns the field with this name. If there is none, the error says which one was probably meant.
func (f fields) find(name string) (reflect.Value, error) {
	for i := range f.names {
		if f.names[i] == name {
			return f.values[i], nil
		}
	}
	limit := "one of " + strings.Join(f.names, ", ")
	switch i := suggest.Nearest(name, f.names, 2); {
	case len(f.names) == 0:
		limit = "none"
	case i >= 0:
		limit = f.names[i] + " (closest match)"
	}
	return reflect.Value{}, &unknownFieldError{name, limit}
}

func (f fields) readQuery(query url.Values) error {
	for name, given := range query {
		field, err := f.find(name)
		switch {
		case err != nil:
			return err
		case len(given) > 1:
			return &sema.InvalidError{Field: name, Value: given[1], Limit: "one value"}
		case !utf8.ValidString(given[0]): // as in a body
			return &sema.InvalidError{Field: name, Value: given[0], Limit: "valid UTF-8"}
		}
		text, err := json.Marshal(given[0])
		if err != nil {
			return err
		}
		if field.Kind() == reflect.Int {
			text = []byte(given[0])
		}
		if err := setField(name, field, text); err != nil {
			return err
		}
	}
	return nil
}

// example is shown to callers whose body is no JSON at all, such as that of a form.
const example = `{"name": "nightly"}`

func (f fields) readJSON(body []byte) error {
	malformed := func(why string) error {
		return &requestError{http.StatusBadRequest, "INVALID", "the body is not a JSON object such as " + example + ": " + why}
	}
	if !utf8.Valid(body) { // Go would replace what is not, and so take different texts for one
		return malformed("it is not valid UTF-8")
	}
	in := json.NewDecoder(bytes.NewReader(body))
	if t, err := in.Token(); err != nil || t != json.Delim('{') {
		return malformed("it does not start with {")
	}
	seen := map[string]bool{}
	for in.More() {
		key, err := in.Token()
		if err != nil {
			return malformed(err.Error())
		}
		name, _ := key.(string) // a key is nothing else
		field, err := f.find(name)
		if err != nil {
			return err
		}
		if seen[name] {
			return &sema.InvalidError{Field: name, Value: "given twice", Limit: "one value"}
		}
		seen[name] = true
		var value json.RawMessage
		if err := in.Decode(&value); err != nil {
			return malformed(err.Error())
		}
		if err := setField(name, field, value); err != nil {
			return err
		}
	}
	if _, err := in.Token(); err != nil {
		return malformed(err.Error())
	}
	if _, err := in.Token(); !errors.Is(err, io.EOF) {
		return malformed("there is extra data after the object")
	}
	return nil
}

// setField sets a field to a value in JSON. null is the same as leaving the field out.
func setField(name string, field reflect.Value, value []byte) error {
	err := json.Unmarshal(value, field.Addr().Interface())
	if err == nil {
		return nil
	}
	limit := "a quoted string"
	switch kind := field.Kind(); {
	case field.Type() == reflect.TypeFor[duration](), field.Type() == reflect.TypeFor[*duration]():
		limit = `a quoted duration, such as "30s", "10m" or "1h30m"`
	case field.Type() == reflect.TypeFor[token]():
		limit = `the quoted token that acquire returned, such as "42"`
	case kind == reflect.Int, kind == reflect.Uint64:
		limit = "an integer"
	case kind == reflect.Bool:
		limit = "true or false"
	}
	return &sema.InvalidError{Field: name, Value: shortened(value), Limit: limit}
}

// shortened returns a refused value for an error.
func shortened(value []byte) string {
	const most = 64
	text := strings.Trim(string(value), `"`)
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "…"
}

// unknownFieldError is the error for a field or parameter that the route does not have.
type unknownFieldError struct{ name, want string }

func (e *unknownFieldError) Error() string {
	return fmt.Sprintf("unknown field %q: want %s", shortened([]byte(e.name)), e.want)
}
