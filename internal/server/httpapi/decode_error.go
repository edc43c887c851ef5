package httpapi

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
)

// decodeError returns the error for a body that is not an object, or whose decoding failed with cause.
func decodeError(body []byte, cause error) error {
	// Decoding stops at the first invalid field, but an error in the syntax of the rest takes precedence.
	var whole jsontext.Value
	if e, ok := errors.AsType[*jsontext.SyntacticError](json.Unmarshal(body, &whole, syntaxOnly)); ok {
		return malformedBody(fmt.Sprintf("%v at offset %d", e.Err, e.ByteOffset))
	}
	if whole.Kind() != '{' {
		return malformedBody("it does not start with {")
	}
	if own, ok := errors.AsType[*requestError](cause); ok {
		return own
	}
	if e, ok := errors.AsType[*jsontext.SyntacticError](cause); ok {
		return ambiguousField(body, e)
	}
	if e, ok := errors.AsType[*json.SemanticError](cause); ok {
		return invalidField(body, e)
	}
	return cause
}

func malformedBody(why string) error {
	return &requestError{http.StatusBadRequest, "INVALID", `the body is not a JSON object such as {"name": "nightly"}: ` + why}
}

// ambiguousField returns the error for one of the two problems that [syntaxOnly] accepts.
func ambiguousField(body []byte, e *jsontext.SyntacticError) error {
	field := shortened(fieldPath(e.JSONPointer))
	if errors.Is(e.Err, jsontext.ErrDuplicateName) {
		return &sema.InvalidError{Field: field, Value: "given twice", Limit: "one value"}
	}
	if field == "" {
		return malformedBody("the name of a field has an unpaired surrogate")
	}
	rest := body[e.ByteOffset:]
	escape := rest[:min(len(rest), len(`\ud800`))]
	return &sema.InvalidError{Field: field, Value: string(escape), Limit: "valid Unicode: UTF-8 cannot encode an unpaired surrogate"}
}

// invalidField returns the error for an unknown field, or for a value that does not fit its field.
func invalidField(body []byte, e *json.SemanticError) error {
	field := fieldPath(e.JSONPointer)
	if errors.Is(e.Err, json.ErrUnknownName) {
		unknown := fieldsOf(e.GoType).unknown(e.JSONPointer.LastToken())
		unknown.name = field
		return unknown
	}
	rest := bytes.TrimLeft(body[e.ByteOffset:], ", \t\r\n")
	value, _ := jsontext.NewDecoder(bytes.NewReader(rest), syntaxOnly).ReadValue() // the syntax was checked
	return invalidValue(field, e.GoType, value, e.Err)
}

// fieldPath converts a pointer such as /also/0/name to also[0].name.
func fieldPath(p jsontext.Pointer) string {
	var path strings.Builder
	for i, token := range slices.Collect(p.Tokens()) {
		_, notIndex := strconv.Atoi(token)
		switch {
		case i == 0:
			path.WriteString(token)
		case i == 1 && notIndex == nil:
			path.WriteString("[" + token + "]")
		default:
			path.WriteString("." + token)
		}
	}
	return path.String()
}

// invalidValue returns the error for a value that could not be decoded into a field of type t.
func invalidValue(name string, t reflect.Type, value []byte, cause error) error {
	want := "a quoted string"
	var iso isoDurationError
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[batchCalls]():
		want = wantCalls
	case t == reflect.TypeFor[batchCall]():
		want = `an object with only a "method" (acquire, touch or release) and a "request" object`
	case t == reflect.TypeFor[partsRequest]():
		want = `an array of objects, such as [{"name": "runners"}]`
	case t == reflect.TypeFor[partRequest]():
		want = `an object, such as {"name": "runners"}`
	case errors.As(cause, &iso):
		want = iso.want
	case t == reflect.TypeFor[duration](), t == reflect.TypeFor[*duration]():
		want = `a quoted duration, such as "30s", "10m" or "1h30m"`
	case t == reflect.TypeFor[time.Time]():
		want = "an RFC 3339 time, such as 2026-12-24T02:14:00Z; write the + of an offset as %2B"
	case t == reflect.TypeFor[token]():
		want = `the quoted token that acquire returned, such as "42"`
	case t == reflect.TypeFor[*int](), kind == reflect.Int, kind == reflect.Uint64:
		want = "an integer"
	case kind == reflect.Bool:
		want = "true or false"
	}
	return &sema.InvalidError{Field: name, Value: shortened(value), Limit: want}
}
