package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/semanode/sema"
)

// document is the subset of openapi.json that these tests use.
type document struct {
	Paths      map[string]map[string]documentedOperation
	Components struct {
		Schemas   map[string]*schema
		Responses map[string]*documentedResponse
	}
}

type documentedOperation struct {
	Parameters  []parameter
	RequestBody struct{ Content map[string]media }
	Responses   map[string]*documentedResponse
}

type parameter struct {
	Name   string
	Schema *schema
}

type documentedResponse struct {
	Ref     string `json:"$ref"`
	Content map[string]media
}

type media struct{ Schema *schema }

type schema struct {
	Ref        string `json:"$ref"`
	Type       string
	Enum       []string
	Required   []string
	Properties map[string]*schema
	Items      *schema
}

var readDocument = sync.OnceValue(func() *document {
	d := new(document)
	if err := json.Unmarshal(openAPIDocument, d); err != nil {
		panic(err)
	}
	return d
})

// schema follows a reference.
func (d *document) schema(s *schema) *schema {
	if s != nil && s.Ref != "" {
		return d.Components.Schemas[strings.TrimPrefix(s.Ref, "#/components/schemas/")]
	}
	return s
}

// responseSchema returns the schema of a response, or nil.
func (d *document) responseSchema(method, path string, status int) *schema {
	r := d.Paths[path][strings.ToLower(method)].Responses[fmt.Sprint(status)]
	if r != nil && r.Ref != "" {
		r = d.Components.Responses[strings.TrimPrefix(r.Ref, "#/components/responses/")]
	}
	if r == nil {
		return nil
	}
	for _, m := range r.Content {
		return d.schema(m.Schema)
	}
	return nil
}

// compare returns the differences between a JSON value and its schema, including properties that the
// schema lacks.
func (d *document) compare(where string, value any, s *schema) (differences []string) {
	if s = d.schema(s); s == nil {
		return []string{where + " is not in the document"}
	}
	kinds := map[string]string{"object": "map[string]interface {}", "array": "[]interface {}", "string": "string", "integer": "float64", "boolean": "bool"}
	if got := fmt.Sprintf("%T", value); got != kinds[s.Type] {
		return []string{fmt.Sprintf("%s is %s in the document, and %s", where, s.Type, got)}
	}
	switch value := value.(type) {
	case map[string]any:
		for name, v := range value {
			if s.Properties != nil {
				differences = append(differences, d.compare(where+"."+name, v, s.Properties[name])...)
			}
		}
		for _, name := range s.Required {
			if _, ok := value[name]; !ok {
				differences = append(differences, where+"."+name+" is required in the document, and missing")
			}
		}
	case []any:
		for _, v := range value {
			differences = append(differences, d.compare(where+"[]", v, s.Items)...)
		}
	case string:
		if len(s.Enum) > 0 && !slices.Contains(s.Enum, value) {
			differences = append(differences, fmt.Sprintf("%s is %q, which the document does not have", where, value))
		}
	}
	return differences
}

// checkDocumented fails the test if a response does not match openapi.json. The harness calls it for
// every response.
func checkDocumented(t *testing.T, method, path string, status int, body any) {
	t.Helper()
	d := readDocument()
	want := d.responseSchema(method, path, status)
	if d.Paths[path][strings.ToLower(method)].Responses == nil { // there is no such route
		want = d.Components.Schemas["Error"]
	}
	if want == nil {
		t.Errorf("%s %s returned %d, which is not in the document", method, path, status)
		return
	}
	if differences := d.compare("response", body, want); len(differences) > 0 {
		t.Errorf("%s %s, %d: %s", method, path, status, strings.Join(differences, "\n"))
	}
}

// The document lists exactly the routes, with their fields and parameters.
func TestDocumentHasTheRoutes(t *testing.T) {
	t.Parallel()
	d := readDocument()
	operations := 0
	for _, methods := range d.Paths {
		operations += len(methods)
	}
	if operations != len(routes) {
		t.Errorf("%d routes, and %d in the document", len(routes), operations)
	}
	for _, r := range routes {
		operation, ok := d.Paths[r.path][strings.ToLower(r.method)]
		if !ok {
			t.Errorf("%s %s is not in the document", r.method, r.path)
			continue
		}
		want := map[string]string{}
		for _, p := range operation.Parameters {
			want[p.Name] = p.Schema.Type
		}
		for _, m := range operation.RequestBody.Content {
			for name, property := range d.schema(m.Schema).Properties {
				want[name] = property.Type
			}
		}
		got := map[string]string{}
		for i := range reflect.TypeOf(r.request).NumField() {
			field := reflect.TypeOf(r.request).Field(i)
			got[field.Tag.Get("json")] = documentedType(field.Type)
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s %s takes %v, and in the document %v", r.method, r.path, got, want)
		}
	}
}

func documentedType(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[token]():
		return "string"
	case t == reflect.TypeFor[*int](), t.Kind() == reflect.Int, t.Kind() == reflect.Uint64:
		return "integer"
	case t.Kind() == reflect.Bool:
		return "boolean"
	case t.Kind() == reflect.Slice:
		return "array"
	}
	return "string"
}

// No other test sees every optional field of a response, so this one compares the types with the
// document.
func TestDocumentHasTheResponseFields(t *testing.T) {
	t.Parallel()
	d := readDocument()
	for name, value := range map[string]any{
		"Hold": heldJSON{}, "Refusal": refusalJSON{}, "Released": releasedJSON{}, "ForceReleased": endedJSON{}, "Semaphore": getJSON{},
		"Holder": holderJSON{}, "Ticket": ticketJSON{}, "Page": pageJSON{}, "Change": changeJSON{}, "EndedHold": endedWatchJSON{},
		"Status": StatusJSON{}, "Node": nodeJSON{}, "Room": roomJSON{}, "Error": errorJSON{},
		"Revoked": revokedJSON{}, "Cutoff": cutoffJSON{}, "Part": partJSON{}, "Reservation": reservationJSON{},
		"History": HistoryJSON{}, "HistoryRecord": recordJSON{}, "HistorySummary": summaryJSON{}, "HistoryCoverage": coverageJSON{},
		"HistoryGap": gapJSON{}, "Ranking": RankingJSON{}, "Usage": rankedJSON{},
		"BatchCall": batchCall{}, "BatchResults": batchJSON{}, "BatchResult": resultJSON{},
		"Deadlocks": deadlocksJSON{}, "Deadlock": DeadlockJSON{}, "DeadlockWaiter": deadlockWaiterJSON{},
		"StoredLimit": LimitJSON{}, "StoredLimits": limitsJSON{}, "LimitChange": limitChangeJSON{},
	} {
		want := slices.Sorted(maps.Keys(d.Components.Schemas[name].Properties))
		var got, required []string
		for _, f := range reflect.VisibleFields(reflect.TypeOf(value)) {
			if f.Anonymous {
				continue
			}
			field, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			if got = append(got, field); options == "" {
				required = append(required, field)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s has %q, and in the document %q", name, got, want)
		}
		if want := d.Components.Schemas[name].Required; !slices.Equal(slices.Sorted(slices.Values(required)), slices.Sorted(slices.Values(want))) {
			t.Errorf("%s always has %q, and in the document %q", name, required, want)
		}
	}
}

// Every error from the cluster maps to a documented response, and every documented response can occur.
func TestDocumentHasTheErrors(t *testing.T) {
	inBubble(t, Config{}, checkDocumentedErrors) // transient errors are retried for seconds
}

func checkDocumentedErrors(h *harness) {
	t := h.t
	for _, tt := range []struct {
		method, path, query, body string
		never                     []error // errors that the cluster never returns for this route
	}{
		{"POST", "/v1/acquire", "", `{"name": "a"}`, []error{sema.ErrNotFound, sema.ErrNotHeld}},
		{"POST", "/v1/touch", "", `{"name": "a", "token": "1"}`, []error{sema.ErrNotFound, sema.ErrAttemptFinished, sema.ErrUpgrading}},
		{"POST", "/v1/release", "", `{"name": "a", "token": "1"}`, []error{sema.ErrNotFound, sema.ErrAttemptFinished, sema.ErrUpgrading}},
		{"POST", "/v1/force-release", "", `{"name": "a", "token": "1"}`, []error{sema.ErrAttemptFinished, sema.ErrUpgrading}},
		{"POST", "/v1/revoke", "", `{"name": "a", "token": "1"}`, []error{sema.ErrAttemptFinished}},
		{"POST", "/v1/limit", "", `{"name": "a", "limit": 1}`, []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished}},
		{"GET", "/v1/limits", "", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrOutcomeUnknown}},
		{"GET", "/v1/get", "?name=a", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrUpgrading, sema.ErrOutcomeUnknown}},
		{"GET", "/v1/list", "", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrUpgrading, sema.ErrOutcomeUnknown}},
		{"GET", "/v1/history", "", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrOutcomeUnknown}},
		{"GET", "/v1/history/top", "", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrOutcomeUnknown}},
		{"GET", "/v1/deadlocks", "", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrOutcomeUnknown}},
		{"GET", "/v1/status", "", "", []error{sema.ErrNotFound, sema.ErrNotHeld, sema.ErrAttemptFinished, sema.ErrUpgrading, sema.ErrOutcomeUnknown}},
	} {
		seen := map[string]bool{"200": true, "408": true, "413": true, "421": true, "500": true, "504": true}
		if tt.path == "/v1/acquire" {
			seen["409"] = true
		}
		for _, row := range errorCodes {
			if slices.Contains(tt.never, row.sentinel) || errors.Is(row.sentinel, sema.ErrOutcomeUnknown) {
				continue
			}
			h.node.Intercept(func(context.Context, any, func() error) error { return row.sentinel })
			r := h.want(row.status, tt.method, tt.path+tt.query, tt.body)
			if r.error("code") != row.code || (row.status == http.StatusServiceUnavailable) != (r.header.Get("Retry-After") != "") {
				t.Errorf("%s, %v: %s, %v", tt.path, row.sentinel, r.text, r.header)
			}
			seen[fmt.Sprint(row.status)] = true
		}
		for status := range readDocument().Paths[tt.path][strings.ToLower(tt.method)].Responses {
			if !seen[status] {
				t.Errorf("%s %s never returns the documented status %s", tt.method, tt.path, status)
			}
		}
	}
}
