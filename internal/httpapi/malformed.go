package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// malformedBody returns the error for a body that is not a JSON object. The headers only help to explain the failure:
// a body that is JSON is accepted whatever they claim, because "curl -d" labels it as a form.
func malformedBody(h http.Header, body []byte) error {
	var why string
	switch {
	case isCompressed(h, body):
		why = "it is compressed; send it without compression"
	case isWide(body):
		why = "it is encoded as UTF-16 or UTF-32; send it as UTF-8"
	case isForm(h, body):
		why = "it is form-encoded; send the fields as JSON"
	case !utf8.Valid(body):
		why = "it is not valid UTF-8"
	default:
		why = syntaxError(body)
	}
	return &requestError{http.StatusBadRequest, "INVALID", `the body is not a JSON object such as {"name": "nightly"}: ` + why}
}

// isCompressed recognizes the standard content codings, and the magic numbers of gzip and Zstandard.
func isCompressed(h http.Header, body []byte) bool {
	switch strings.ToLower(h.Get("Content-Encoding")) {
	case "gzip", "x-gzip", "deflate", "br", "zstd", "compress":
		return true
	}
	return hasPrefix(body, "\x1f\x8b", "\x28\xb5\x2f\xfd")
}

// isWide recognizes UTF-16 and UTF-32 by a byte order mark, or by the zero byte in an initial ASCII character.
func isWide(body []byte) bool {
	hasZeroByte := len(body) >= 2 && (body[0] == 0 || body[1] == 0)
	return hasPrefix(body, "\xff\xfe", "\xfe\xff") || hasZeroByte
}

// formStart matches the start of name=value pairs, or of JSON that was percent-encoded.
var formStart = regexp.MustCompile(`^([\w.%+-]+=|%7[Bb])`)

func isForm(h http.Header, body []byte) bool {
	return formStart.Match(body) || strings.HasPrefix(strings.ToLower(h.Get("Content-Type")), "multipart/form-data")
}

func hasPrefix(body []byte, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return bytes.HasPrefix(body, []byte(prefix)) })
}

// syntaxError describes the first syntax error in a body that is valid UTF-8.
func syntaxError(body []byte) string {
	in := json.NewDecoder(bytes.NewReader(body))
	if t, err := in.Token(); err != nil || t != json.Delim('{') {
		return "it does not start with {"
	}
	for in.More() {
		if _, err := in.Token(); err != nil {
			return err.Error()
		}
		if err := in.Decode(new(json.RawMessage)); err != nil {
			return err.Error()
		}
	}
	if _, err := in.Token(); err != nil {
		return err.Error()
	}
	return "there is extra data after the object"
}
