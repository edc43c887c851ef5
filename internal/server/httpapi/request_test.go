package httpapi

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/semanode/sema/internal/testutil/fuzz"
)

// decode decodes a POST with the given body and "Name: value" header into a Request.
func decode[Request any](body, header string) (request Request, err error) {
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	if name, value, ok := strings.Cut(header, ": "); ok {
		r.Header.Set(name, value)
	}
	err = fieldsOf(reflect.TypeFor[Request]()).read(r, []byte(body), &request)
	return request, err
}

func TestJSONIsAcceptedWhateverTheHeaders(t *testing.T) {
	t.Parallel()
	for _, header := range []string{"", "Content-Type: application/x-www-form-urlencoded", "Content-Type: multipart/form-data",
		"Content-Type: text/plain; charset=utf-16", "Content-Encoding: utf-8", "Content-Encoding: gzip"} {
		for _, body := range []string{`{"name":"a=b"}`, "\ufeff{\"name\": \"a=b\"}\r\n", " {\r\n\t\"n\\u0061me\" : \"a\\u003db\" } "} {
			if got, err := decode[acquireRequest](body, header); err != nil || got.Name != "a=b" {
				t.Errorf("%q with %q: name %q, error %v", body, header, got.Name, err)
			}
		}
	}
}

func TestMalformedBodyNamesTheCause(t *testing.T) {
	t.Parallel()
	var zipped bytes.Buffer
	zip := gzip.NewWriter(&zipped)
	if _, err := zip.Write([]byte(`{"name":"a"}`)); err != nil || zip.Close() != nil {
		t.Fatal("cannot compress:", err)
	}
	for _, tc := range []struct{ body, header, want string }{
		{zipped.String(), "Content-Encoding: gzip", "not valid UTF-8"},
		{"\xff\xfe{\x00}\x00", "", "not valid UTF-8"},
		{"{\x00}\x00", "", "invalid character"},
		{"name=nightly&timeout=30s", "Content-Type: application/x-www-form-urlencoded", "invalid character"},
		{"{\"name\":\"\xe9\"}", "", "not valid UTF-8"},
		{`{name:a=b}`, "Content-Type: application/x-www-form-urlencoded", "invalid character"},
		{`{"name":"a",}`, "", "invalid character"}, // Go versions differ in the character that they name
		{`{"name":"a`, "", "unexpected EOF"},
		{`{"name":"a"} {}`, "", "after top-level value"},
		{"\ufeff\ufeff{}", "", "invalid character"},
		{"\ufeff", "", "unexpected EOF"},
		{"", "", "unexpected EOF"},
		{`{"nmae":"a"`, "", "unexpected EOF"},
		{`{"\ud800":"a"}`, "", "unpaired surrogate"},
		{"null", "", "does not start with {"},
	} {
		_, err := decode[acquireRequest](tc.body, tc.header)
		if err == nil || !strings.Contains(err.Error(), tc.want) || errorResponse(err).status != http.StatusBadRequest {
			t.Errorf("%q with %q: got %v, want status 400 and %q", tc.body, tc.header, err, tc.want)
		}
	}
}

func TestDecodeErrorsNameTheField(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	release := callOf("release", `{"name": "a", "token": "1"}`)
	for _, tc := range []struct{ route, body, field, want string }{
		{"acquire", `{"name": "a", "name": "b"}`, "name", "given twice"},
		{"acquire", `{"Name": "a"}`, "Name", "name (closest match)"},
		{"acquire", `{"name": "a", "a/b~c": 1}`, "a/b~c", "one of name, owner"},
		{"acquire", `{"name": "a", "ttl" : 30 }`, "ttl", `"30": want a quoted duration`},
		{"acquire", `{"name": "a", "wait": "soon"}`, "wait", `"soon": want a quoted duration`},
		{"acquire", `{"name": "a", "permits": 1.5}`, "permits", `"1.5": want an integer`},
		{"acquire", `{"name": ["a"]}`, "name", "want a quoted string"},
		{"acquire", `{"name": "a", "also": [{"name": "b"}, {"name": "c", "name": "d"}]}`, "also[1].name", "given twice"},
		{"touch", `{"name": "a", "token": "x"}`, "token", `"x": want the quoted token`},
		{"batch", `{"calls": 7}`, "calls", `"7": want an array with at least one call`},
		{"batch", batchOf(release, "\n7"), "calls[1]", `"7": want an object with only`},
		{"batch", batchOf(callOf("relaese", `{}`)), "calls[0]", "relaese"},
		{"batch", batchOf(release, `{"method": "release", "method": "touch", "request": {}}`), "calls[1]", "want an object with only"},
	} {
		wantInvalid(t, h.want(400, "POST", "/v1/"+tc.route, tc.body), tc.field, tc.want)
	}
	wantInvalid(t, h.batch(release, callOf("release", `{"name": "a", "name": "b"}`))[1], "name", "given twice")
}

// FuzzRequest checks the decoder against version 1 of package json, which is lenient. A body is accepted exactly if
// that decodes it, its Unicode is valid and its names are known and unique, and both produce the same values. Every
// other body gets a short error with status 400.
func FuzzRequest(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	for _, body := range []string{
		`{"name": "nightly", "owner": "host-a", "timeout": "1m", "wait": "PT10M", "attempt": "x"}`,
		`{"name": "gpu", "permits": 4, "weight": 2, "shared": false, "atLeast": "5s"}`,
		`{"name": "a", "atMost": "1h", "also": [ {"name": "b", "permits": 2} , {"shared": true}]}`, `{"also": [null, []]}`, `{"also": null}`,
		`{"name":"a\\","token":"\u0031","lowestOpen":7 }`, `{"lowestOpen":18446744073709551616}`, `{"lowestOpen":null,"token":1}`,
		`{"name":"\",:}","owner":{"a":["}",{}]}}`, `{ }`, `{"name":"a","n\u0061me":"b"}`,
		`{"name": null, "timeout": null}`, `{"Name": "a"}`, `{"name": "a"} {}`, `{"name": "\ud800"}`, "{\"name\": \"\xff\"}", `[]`,
		`{"name": "\ud83d\uDE00\\ud800\ufffd", "owner": "\udbff\udfff\n\u0041"}`,
		`{"\ud800": 1}`, `{"owner": ` + strings.Repeat("[", 600) + `"\ud800"` + strings.Repeat("]", 600) + `}`,
	} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		compareWithJSON[acquireRequest](t, body)
		compareWithJSON[releaseRequest](t, body)
	})
}

func compareWithJSON[Request any](t *testing.T, body string) {
	got, err := decode[Request](body, "")
	data := []byte(strings.TrimPrefix(body, "\ufeff"))
	var want Request
	valid := utf8.Valid(data) && json.Unmarshal(data, &want) == nil && hasUniqueNamesOf(fieldsOf(reflect.TypeFor[Request]()), data) &&
		!escapesHalfPair(data)
	wrongValue := valid && !reflect.DeepEqual(got, want)
	if valid != (err == nil) || wrongValue {
		t.Errorf("%q: got %+v and error %v, want %+v and valid = %t", body, got, err, want, valid)
	}
	if err != nil && (errorResponse(err).status != http.StatusBadRequest || len(err.Error()) > 1000) {
		t.Errorf("%q: got %v, want a short error with status 400", body, err)
	}
}

// jsonEscape matches a surrogate pair, a single surrogate, or the start of any other escape.
var jsonEscape = regexp.MustCompile(`(?i)\\(?:ud[89ab]..\\ud[c-f]..|ud[89a-f]..|.)`)

func escapesHalfPair(object []byte) bool {
	isHalf := func(escape []byte) bool { return len(escape) == len(`\ud800`) }
	return slices.ContainsFunc(jsonEscape.FindAll(object, -1), isHalf)
}

// hasUniqueNamesOf reports whether a valid value is an object that has only the given names, each at most once. It
// also checks the items of "also".
func hasUniqueNamesOf(unused fields, value []byte) bool {
	in := json.NewDecoder(bytes.NewReader(value))
	if start, _ := in.Token(); start != json.Delim('{') {
		return false
	}
	for in.More() {
		name, _ := in.Token()
		i := slices.Index(unused, name.(string))
		var member json.RawMessage
		if i < 0 || in.Decode(&member) != nil {
			return false
		}
		if name == "also" && !hasValidParts(member) {
			return false
		}
		unused = slices.Delete(unused, i, i+1)
	}
	return true
}

func hasValidParts(array []byte) bool {
	var items []json.RawMessage
	return json.Unmarshal(array, &items) == nil && !slices.ContainsFunc(items, func(item json.RawMessage) bool {
		return string(item) != "null" && !hasUniqueNamesOf(fieldsOf(reflect.TypeFor[partRequest]()), item)
	})
}

func TestTimeInQueryMayHaveDecimalComma(t *testing.T) {
	t.Parallel()
	var got historyRequest
	r := httptest.NewRequest(http.MethodGet, "/?at=2026-12-24T02:14:00,5Z", nil)
	if err := fieldsOf(reflect.TypeOf(got)).read(r, nil, &got); err != nil || got.At.Nanosecond() != 5e8 {
		t.Errorf("got %v, %v, want half a second past 02:14", got.At, err)
	}
}

func TestBooleanQueryParameters(t *testing.T) {
	t.Parallel()
	type request struct {
		Stale bool `json:"stale"`
	}
	read := func(query string, into *request) error {
		return fieldsOf(reflect.TypeFor[request]()).read(httptest.NewRequest(http.MethodGet, "/?"+query, nil), nil, into)
	}
	for query, want := range map[string]bool{"stale": true, "stale=true": true, "stale=1": true, "stale=false": false, "stale=0": false} {
		got := request{Stale: !want}
		if err := read(query, &got); err != nil || got.Stale != want {
			t.Errorf("%s: got %v, %v, want %v", query, got.Stale, err, want)
		}
	}
	for _, query := range []string{"stale=2", "stale=01", "stale=yes"} {
		if err := read(query, new(request)); err == nil {
			t.Errorf("%s was accepted", query)
		}
	}
	if _, err := decode[request](`{"stale": 1}`, ""); err == nil {
		t.Error("a number was accepted as a Boolean in a JSON body")
	}
}
