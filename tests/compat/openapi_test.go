package compat_test

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestHTTPOpenAPI checks that a client generated from the previous release's OpenAPI document is still valid for the
// document that a current node serves.
func TestHTTPOpenAPI(t *testing.T) {
	t.Parallel()
	call := httpCall{request: "GET /v1/openapi.json"}
	d := &openAPIDiff{
		released: asObject(send(t, "http://"+startNode(t, previous), call).body),
		current:  asObject(send(t, "http://"+startNode(t, current), call).body),
	}
	if d.released["paths"] == nil {
		t.Fatalf("the released node returned no OpenAPI document: %v", d.released)
	}
	for _, key := range []string{"paths", "servers", "security"} {
		d.compare(key, d.released[key], d.current[key], true)
	}
	const schemes, schemas = "#/components/securitySchemes", "#/components/schemas"
	d.compare(schemes, lookUp(d.released, schemes), lookUp(d.current, schemes), true)
	for name := range lookUp(d.released, schemas) { // Generators derive type names from these.
		if lookUp(d.current, schemas)[name] == nil {
			d.report("schema %s was removed", name)
		}
	}
	openAPI.expectExactly(t, d.differences)
}

type object = map[string]any

// asObject returns nil if value is not a JSON object.
func asObject(value any) object {
	o, _ := value.(object)
	return o
}

// asArray returns nil if value is not a JSON array.
func asArray(value any) []any {
	a, _ := value.([]any)
	return a
}

// lookUp returns the object that a reference such as "#/components/schemas/Hold" points to.
func lookUp(document object, reference string) object {
	for _, key := range strings.Split(reference, "/")[1:] {
		document = asObject(document[key])
	}
	return document
}

// resolve follows value if it is a reference.
func resolve(document object, value any) any {
	if reference, ok := asObject(value)["$ref"].(string); ok {
		return lookUp(document, reference)
	}
	return value
}

// openAPIDiff collects the incompatible changes between two OpenAPI documents.
type openAPIDiff struct {
	released, current object
	differences       []string
}

func (d *openAPIDiff) report(format string, args ...any) {
	d.differences = append(d.differences, fmt.Sprintf(format, args...))
}

// compare compares the same element of both documents. It is part of a request if inRequest is set, and otherwise part
// of a response.
func (d *openAPIDiff) compare(path string, was, now any, inRequest bool) {
	was = resolve(d.released, was)
	now = resolve(d.current, now)
	switch {
	case now == nil:
		d.report("%s was removed", path)
	case asObject(was) != nil && strings.HasSuffix(path, " properties"): // The keys are field names, not keywords.
		for name, schema := range asObject(was) {
			d.compare(path+" "+name, schema, asObject(now)[name], inRequest)
		}
	case asObject(was) != nil:
		d.compareKeywords(path, asObject(was), asObject(now), inRequest)
	case asArray(was) != nil: // Enums and lists of alternatives may grow.
		for _, element := range asArray(was) {
			if !slices.ContainsFunc(asArray(now), func(e any) bool { return reflect.DeepEqual(e, element) }) {
				d.report("%s no longer contains %v", path, element)
			}
		}
	case was != now:
		d.report("%s is %v, was %v", path, now, was)
	}
}

func (d *openAPIDiff) compareKeywords(path string, was, now object, inRequest bool) {
	keywords := maps.Clone(was)
	maps.Copy(keywords, now)
	for _, key := range slices.Sorted(maps.Keys(keywords)) {
		path := path + " " + key
		was := was[key]
		now := now[key]
		switch key {
		case "description", "summary", "title", "example", "examples", "tags":
		case "parameters":
			d.compareParameters(path, asArray(was), asArray(now))
		case "required":
			d.compareRequired(path, was, now, inRequest)
		case "minimum", "minLength", "minItems", "maximum", "maxLength", "maxItems":
			before, wasLimited := was.(float64)
			after, isLimited := now.(float64)
			if strings.HasPrefix(key, "min") {
				before = -before
				after = -after
			}
			if inRequest && isLimited && (!wasLimited || after < before) {
				d.report("%s is %v, which is stricter than %v", path, now, was)
			}
		default:
			if was != nil {
				d.compare(path, was, now, inRequest && key != "responses")
			} else if inRequest && (key == "enum" || key == "pattern") {
				d.report("%s is a new restriction", path)
			}
		}
	}
}

// compareRequired checks that nothing new is required, and that a response still has all that it guaranteed. A response
// cannot require a new field, because a client of the current document also calls released nodes during an upgrade.
func (d *openAPIDiff) compareRequired(path string, was, now any, inRequest bool) {
	d.reportAdded(path, was, now, "is now required")
	if !inRequest {
		d.reportAdded(path, now, was, "is no longer guaranteed")
	}
}

// reportAdded reports what the second value of the keyword "required" has, and the first lacks.
func (d *openAPIDiff) reportAdded(path string, first, second any, problem string) {
	if second == true && first != true {
		d.report("%s: it %s", path, problem)
	}
	for _, name := range asArray(second) {
		if !slices.Contains(asArray(first), name) {
			d.report("%s: %v %s", path, name, problem)
		}
	}
}

func (d *openAPIDiff) compareParameters(path string, was, now []any) {
	byName := func(document object, parameters []any) object {
		named := object{}
		for _, p := range parameters {
			p = resolve(document, p)
			named[fmt.Sprint(asObject(p)["name"])] = p
		}
		return named
	}
	before := byName(d.released, was)
	after := byName(d.current, now)
	for name, parameter := range before {
		d.compare(path+" "+name, parameter, after[name], true)
	}
	for name, parameter := range after {
		if before[name] == nil && asObject(parameter)["required"] == true {
			d.report("%s %s is new and required", path, name)
		}
	}
}
