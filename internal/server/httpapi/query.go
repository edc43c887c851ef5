package httpapi

import (
	"encoding/json"
	"net/url"
	"reflect"
	"slices"
	"unicode/utf8"

	"github.com/semanode/sema"
)

// readQuery decodes each parameter as a JSON value. It uses version 1 of package json, because version 2 rejects a time
// with a decimal comma, which "date -Ins" prints.
func (f fields) readQuery(query url.Values, request any) error {
	for name, values := range query {
		i := slices.Index(f, name)
		switch {
		case i < 0:
			return f.unknown(name)
		case len(values) > 1:
			return &sema.InvalidError{Field: name, Value: shortened(values[1]), Limit: "one value"}
		case !utf8.ValidString(values[0]):
			return &sema.InvalidError{Field: name, Value: shortened(values[0]), Limit: "valid UTF-8"}
		}
		text, err := json.Marshal(values[0])
		if err != nil {
			return err
		}
		field := reflect.ValueOf(request).Elem().Field(i)
		switch field.Kind() {
		case reflect.Bool:
			text = []byte(jsonBool(values[0]))
		case reflect.Int:
			text = []byte(values[0])
		}
		if err := json.Unmarshal(text, field.Addr().Interface()); err != nil {
			return invalidValue(name, field.Type(), text, err)
		}
	}
	return nil
}

// jsonBool converts the other spellings of a Boolean query parameter to JSON. An empty value, as in "?stale", is true.
func jsonBool(value string) string {
	switch value {
	case "", "1":
		return "true"
	case "0":
		return "false"
	}
	return value
}
