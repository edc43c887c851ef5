package cluster_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// valueSource fills requests with ordinary values. It reads their fields from the schemas, so a new field gets values
// of its type without a change here. The values are few, so that requests meet at the same locks.
type valueSource struct {
	*rand.Rand
	schemas map[string]jsonSchema    // of the HTTP API, by name
	tokenOf func(name string) uint64 // returns the token of a lock's holder, or 0

	density float64 // the probability of an optional field in the current request
	name    string  // the last lock name in the current request
	seq     uint64
}

// jsonSchema has the parts of an OpenAPI schema that describe a value.
type jsonSchema struct {
	Ref        string `json:"$ref"`
	Type       any
	Format     string
	Example    any
	Enum       []any
	Items      *jsonSchema
	Properties map[string]jsonSchema
}

func oneOf[T any](s *valueSource, values ...T) T { return values[s.IntN(len(values))] }

// includes reports whether a request gets a field. Most requests would be invalid without the usual ones.
func (s *valueSource) includes(field string) bool {
	usual := []string{"name", "owner", "timeout", "token", "attempt", "client", "seq", "calls", "steps", "holds", "method", "request"}
	if slices.Contains(usual, field) {
		return s.Float64() < 0.85
	}
	return s.Float64() < s.density
}

func (s *valueSource) text(field string) string {
	if field == "name" {
		s.name = oneOf(s, "a", "a/1", "a/2", "b", "b/1", "c")
		return s.name
	}
	return oneOf(s, "", "a", "a/", "a/1", "b", "c", "unused")
}

func (s *valueSource) number(field string) uint64 {
	switch field {
	case "token":
		return oneOf(s, s.tokenOf(s.name), s.tokenOf(s.name), 1)
	case "seq":
		s.seq++
		return s.seq - min(s.seq-1, oneOf[uint64](s, 0, 0, 0, 1, 5)) // some requests repeat an earlier number
	}
	return oneOf[uint64](s, 0, 1, 2, 3, 100, 1000)
}

func (s *valueSource) duration() time.Duration {
	return oneOf(s, 0, 100*time.Millisecond, time.Second, 3*time.Second)
}

func (s *valueSource) instant() time.Time {
	return time.Now().Add(oneOf(s, -time.Hour, -time.Second, 0, time.Hour))
}

func (s *valueSource) fill(m protoreflect.Message) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		switch f := fields.Get(i); {
		case f.ContainingOneof() != nil: // a later member replaces an earlier one
			if s.IntN(f.ContainingOneof().Fields().Len()) == 0 {
				m.Set(f, s.protoValue(f, m.NewField(f)))
			}
		case !s.includes(string(f.Name())):
		case f.IsList():
			list := m.Mutable(f).List()
			for range 1 + s.IntN(3) {
				list.Append(s.protoValue(f, list.NewElement()))
			}
		default:
			m.Set(f, s.protoValue(f, m.NewField(f)))
		}
	}
}

// protoValue returns a value of the same type as empty.
func (s *valueSource) protoValue(f protoreflect.FieldDescriptor, empty protoreflect.Value) protoreflect.Value {
	field := string(f.Name())
	switch value := empty.Interface().(type) {
	case bool:
		return protoreflect.ValueOf(s.IntN(2) == 0)
	case string:
		return protoreflect.ValueOf(s.text(field))
	case []byte:
		return protoreflect.ValueOf(slices.Repeat([]byte{oneOf[byte](s, 1, 2)}, oneOf(s, 16, 16, 16, 1)))
	case uint32:
		return protoreflect.ValueOf(uint32(s.number(field)))
	case uint64:
		return protoreflect.ValueOf(s.number(field))
	case int64:
		return protoreflect.ValueOf(int64(s.number(field)))
	case protoreflect.EnumNumber:
		values := f.Enum().Values()
		return protoreflect.ValueOf(values.Get(s.IntN(values.Len())).Number())
	case protoreflect.Message:
		switch value.Interface().(type) {
		case *durationpb.Duration:
			return protoreflect.ValueOf(durationpb.New(s.duration()).ProtoReflect())
		case *timestamppb.Timestamp:
			return protoreflect.ValueOf(timestamppb.New(s.instant()).ProtoReflect())
		}
		s.fill(value)
		return empty
	}
	panic(fmt.Sprintf("add values for the type of %s", f.FullName()))
}

func (s *valueSource) jsonValue(field string, schema jsonSchema) any {
	switch {
	case schema.Ref != "":
		return s.jsonValue(field, s.schemas[path.Base(schema.Ref)])
	case field == "request": // of a batch, whose schema names the alternatives only in prose
		return s.jsonValue("", s.schemas[oneOf(s, "AcquireRequest", "HoldRequest", "ReleaseRequest")])
	case len(schema.Enum) > 0:
		return oneOf(s, schema.Enum...)
	}
	switch schema.Type {
	case "boolean":
		return s.IntN(2) == 0
	case "integer":
		return s.number(field)
	case "string":
		return s.jsonString(field, schema)
	case "array":
		items := make([]any, 1+s.IntN(3))
		for i := range items {
			items[i] = s.jsonValue(field, *schema.Items)
		}
		return items
	case "object":
		object := map[string]any{}
		for _, key := range slices.Sorted(maps.Keys(schema.Properties)) {
			// Unlike in gRPC, most requests need none of these keys.
			isRare := slices.Contains([]string{"timeout", "attempt", "client"}, key)
			if s.includes(key) && (!isRare || s.Float64() < s.density) {
				object[key] = s.jsonValue(key, schema.Properties[key])
			}
		}
		return object
	}
	panic(fmt.Sprintf("add values for the type of %s", field))
}

func (s *valueSource) jsonString(field string, schema jsonSchema) string {
	_, err := time.ParseDuration(fmt.Sprint(schema.Example))
	switch {
	case err == nil, field == "timeout":
		return s.duration().String()
	case schema.Format == "date-time":
		return s.instant().Format(time.RFC3339Nano)
	case field == "token":
		return fmt.Sprint(s.number(field))
	case field == "attempt":
		return fmt.Sprintf("%0*d", oneOf(s, 1, 32), s.number("seq"))
	case field == "client":
		return strings.Repeat(oneOf(s, "1", "2"), 32)
	}
	return s.text(field)
}
