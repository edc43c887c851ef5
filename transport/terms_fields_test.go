package transport_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fsm"
	"github.com/semanode/sema/internal/client/rpcclient"
	"github.com/semanode/sema/internal/server/httpapi"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/wire"
)

// Every layer must carry every field of sema.Terms and sema.Part, in every valid combination. The test finds the fields
// by reflection, so a new one fails it until all layers have it. See "Adding a field to an acquire" in CONTRIBUTING.md.
func TestEveryLayerCarriesEveryLockOption(t *testing.T) {
	testutil.Slow(t)
	samples := termsSamples(t)
	for layer, through := range map[string]func(*testing.T, sema.Terms) sema.Terms{
		"log":                       throughLog,
		"snapshot of a holder":      throughSnapshot(nil),
		"snapshot of a waiter":      throughSnapshot(func(names []string) string { return names[0] }),
		"snapshot of a reservation": throughSnapshot(func(names []string) string { return names[len(names)-1] }),
		"unary Acquire":             throughUnary(wire.MethodAcquire),
		"unary Wait":                throughUnary(wire.MethodWait),
		"multiplexed Acquire":       throughExchange(wire.MethodAcquire),
		"multiplexed Wait":          throughExchange(wire.MethodWait),
		"LockOptions":               throughLockOptions,
		"IsolateOptions":            throughIsolateOptions,
		"HTTP":                      throughHTTP,
	} {
		t.Run(layer, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				for _, want := range samples {
					if got := optionsOf(through(t, want.terms())); !maps.Equal(got, want) {
						t.Fatalf("got %v, want %v", got, want)
					}
				}
			})
		})
	}
}

// lockOptions holds the fields of a sema.Terms that are not zero, by paths such as "Also.Weight". Unlike sema.Terms, it
// does not depend on sema.NewParts, which can also drop a field.
type lockOptions map[string]any

// visitOptions calls visit for each scalar field of v, which is addressable, and may set it. A sema.Parts counts as a
// single sema.Part.
func visitOptions(v reflect.Value, path string, visit func(path string, field reflect.Value)) {
	switch parts, isParts := v.Addr().Interface().(*sema.Parts); {
	case isParts:
		var part sema.Part
		for part = range parts.All() {
		}
		visitOptions(reflect.ValueOf(&part).Elem(), path, visit)
		if part != (sema.Part{}) {
			*parts = sema.NewParts(part)
		}
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			visitOptions(v.Field(i), strings.TrimPrefix(path+"."+v.Type().Field(i).Name, "."), visit)
		}
	default:
		visit(path, v)
	}
}

func optionsOf(terms sema.Terms) lockOptions {
	o := lockOptions{}
	visitOptions(reflect.ValueOf(&terms).Elem(), "", func(path string, field reflect.Value) {
		if !field.IsZero() {
			o[path] = field.Interface()
		}
	})
	return o
}

func (o lockOptions) terms() (terms sema.Terms) {
	visitOptions(reflect.ValueOf(&terms).Elem(), "", func(path string, field reflect.Value) {
		if value, ok := o[path]; ok {
			field.Set(reflect.ValueOf(value))
		}
	})
	return terms
}

// termsSamples returns every valid combination of fields that is not empty. Numbers differ between fields, so that a
// mix-up shows.
func termsSamples(t *testing.T) []lockOptions {
	samples := []lockOptions{{}}
	paths := []string{}
	visitOptions(reflect.ValueOf(new(sema.Terms)).Elem(), "", func(path string, field reflect.Value) {
		n := 50 - len(paths) // decreases, because a weight must not exceed the permit limit before it
		value, ok := map[reflect.Type]any{reflect.TypeFor[int](): n, reflect.TypeFor[time.Duration](): time.Duration(n) * time.Minute,
			reflect.TypeFor[bool](): true, reflect.TypeFor[string](): fmt.Sprint("text", n)}[field.Type()]
		if !ok {
			t.Fatalf("%s has the type %v: add a value of that type to termsSamples", path, field.Type())
		}
		paths = append(paths, path)
		for _, without := range samples {
			with := maps.Clone(without)
			with[path] = value
			samples = append(samples, with)
		}
	})
	samples = slices.DeleteFunc(samples[1:], func(o lockOptions) bool { return o.terms().ValidateFor("a") != nil })
	for _, path := range paths {
		if !slices.ContainsFunc(samples, func(o lockOptions) bool { return o[path] != nil }) {
			t.Fatalf("no valid sample sets %s: change its value in termsSamples", path)
		}
	}
	return samples
}

func mustSucceed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var termsAttempt = sema.Attempt{Client: sema.ClientID{1}, Seq: 1}

func termsCommand(terms sema.Terms) fsm.Command {
	return fsm.Command{Kind: fsm.Acquire, Name: "a", Owner: "me", Timeout: time.Minute, Attempt: termsAttempt, Wait: true, Terms: &terms}
}

func throughLog(t *testing.T, terms sema.Terms) sema.Terms {
	entry, err := fsm.AppendBatch(nil, fsm.Batch{Commands: []fsm.Command{termsCommand(terms)}})
	mustSucceed(t, err)
	batch, err := fsm.DecodeBatch(entry)
	mustSucceed(t, err)
	if batch.Commands[0].Terms == nil {
		return sema.Terms{}
	}
	return *batch.Commands[0].Terms
}

// throughSnapshot takes the snapshot after the grant or, if blocked is not nil, while the request waits for the name
// that it selects. Commands bypass the log's codec, as they do on a leader.
func throughSnapshot(blocked func(names []string) string) func(*testing.T, sema.Terms) sema.Terms {
	return func(t *testing.T, terms sema.Terms) sema.Terms {
		machine := fsm.New()
		index := uint64(0)
		apply := func(c fsm.Command) fsm.Result {
			index++
			results := make([]fsm.Result, 1)
			machine.ApplyOwn(&raft.Log{Index: index, Term: 1}, fsm.Batch{Stamp: fsm.Stamp{Term: 1}, Commands: []fsm.Command{c}}, results)
			mustSucceed(t, machine.Err())
			return results[0]
		}
		apply(fsm.Mark(fsm.Level))
		var blocker sema.Info
		if blocked != nil {
			names := []string{"a"}
			for part := range terms.Also.All() {
				names = append(names, part.Name)
			}
			blocker = apply(fsm.Command{Kind: fsm.Acquire, Name: blocked(names), Owner: "other", Timeout: time.Minute}).Info
		}
		mustSucceed(t, apply(termsCommand(terms)).Err)

		snapshot, err := machine.Snapshot()
		mustSucceed(t, err)
		defer snapshot.Release()
		var sink bufferSink
		mustSucceed(t, snapshot.Persist(&sink))
		machine = fsm.New()
		mustSucceed(t, machine.Restore(io.NopCloser(&sink)))

		if blocked != nil {
			mustSucceed(t, apply(fsm.Command{Kind: fsm.Release, Name: blocker.Name, Token: blocker.Token}).Err)
		}
		info, _, _ := machine.Show("a", 0)
		return info.Sharing().Terms
	}
}

type bufferSink struct{ bytes.Buffer }

func (*bufferSink) ID() string    { return "" }
func (*bufferSink) Cancel() error { return nil }
func (*bufferSink) Close() error  { return nil }

func termsCall(method wire.Method, terms sema.Terms) wire.Call {
	return wire.Call{Method: method, Name: "a", Owner: "me", Timeout: time.Minute, Attempt: termsAttempt, Terms: &terms}
}

// throughUnary covers the request and the response.
func throughUnary(method wire.Method) func(*testing.T, sema.Terms) sema.Terms {
	return func(t *testing.T, terms sema.Terms) sema.Terms {
		call := termsCall(method, terms)
		answer := call.Unary(t.Context(), serve(t, "n1", nil).client, func(sema.Place) {})
		mustSucceed(t, answer.Err)
		return answer.Info.Sharing().Terms
	}
}

// throughExchange covers the request and the response.
func throughExchange(method wire.Method) func(*testing.T, sema.Terms) sema.Terms {
	return func(t *testing.T, terms sema.Terms) sema.Terms {
		call := termsCall(method, terms)
		calls, err := decodeCalls(wire.AppendCall(nil, 1, &call, 0))
		mustSucceed(t, err)
		mustSucceed(t, calls[0].Err)
		call.Info.SetSharing(sema.Sharing{Terms: *calls[0].Terms})
		answers, _, err := decodeAnswers(wire.AppendAnswer(nil, 1, &call))
		mustSucceed(t, err)
		return answers[0].Info.Sharing().Terms
	}
}

// asOptions copies each field of terms to the field of an O that has the same name.
func asOptions[O any](t *testing.T, terms sema.Terms) (options O) {
	from := reflect.ValueOf(terms)
	for i := range from.NumField() {
		name := from.Type().Field(i).Name
		value := from.Field(i)
		if parts, ok := value.Interface().(sema.Parts); ok {
			value = reflect.ValueOf(slices.Collect(parts.All()))
		}
		to := reflect.ValueOf(&options).Elem().FieldByName(name)
		if !to.IsValid() {
			t.Fatalf("%T has no field %s", options, name)
		}
		to.Set(value)
	}
	return options
}

func throughLockOptions(t *testing.T, terms sema.Terms) sema.Terms {
	c := client.NewLocal(rpcclient.NewServices(serve(t, "n1", nil).conn), nil)
	defer c.Close()
	lock, err := c.Lock(t.Context(), "a", asOptions[client.LockOptions](t, terms))
	mustSucceed(t, err)
	mustSucceed(t, lock.Unlock(t.Context()))
	return lock.Info().Sharing().Terms
}

func throughIsolateOptions(t *testing.T, terms sema.Terms) sema.Terms {
	c := client.NewLocal(rpcclient.NewServices(serve(t, "n1", nil).conn), nil)
	defer c.Close()
	work := func(_ context.Context, hold sema.Info) (sema.Terms, error) { return hold.Sharing().Terms, nil }
	got, err := sema.Isolate(t.Context(), c, "a", "me", work, asOptions[sema.IsolateOptions](t, terms))
	mustSucceed(t, err)
	return got
}

type anonymousBackend struct {
	*fakenode.Node
	httpapi.NoMemoryLimit
}

func (anonymousBackend) Identity() string { return "" }

// throughHTTP covers the request, and checks that the description of the holder has the same options.
func throughHTTP(t *testing.T, terms sema.Terms) sema.Terms {
	node := new(fakenode.Node)
	handler := httpapi.New(httpapi.Config{Backend: func(*http.Request) httpapi.Backend { return anonymousBackend{Node: node} }})
	send := func(method, path string, body []byte) []byte {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "http://127.0.0.1"+path, bytes.NewReader(body)))
		if w.Code != http.StatusOK {
			t.Fatalf("%s %s %s: got %d %s", method, path, body, w.Code, w.Body)
		}
		return w.Body.Bytes()
	}
	request := asJSON(terms).(map[string]any)
	request["name"] = "a"
	body, err := json.Marshal(request)
	mustSucceed(t, err)
	send(http.MethodPost, "/v1/acquire", body)

	var semaphore struct{ Holders []any }
	mustSucceed(t, json.Unmarshal(send(http.MethodGet, "/v1/get?name=a", nil), &semaphore))
	if want := asJSON(terms); len(semaphore.Holders) != 1 || !containsJSON(semaphore.Holders[0], want) {
		t.Fatalf("got the holders %v, want one with %v", semaphore.Holders, want)
	}
	return node.Holder("a").Sharing().Terms
}

// asJSON converts lock options to the form in which the HTTP API has them. It omits zero values.
func asJSON(value any) any {
	switch value := value.(type) {
	case time.Duration:
		return value.String()
	case int:
		return float64(value)
	case sema.Parts:
		var list []any
		for part := range value.All() {
			list = append(list, asJSON(part))
		}
		return list
	}
	v := reflect.ValueOf(value)
	if v.Kind() != reflect.Struct {
		return value
	}
	object := map[string]any{}
	for i := range v.NumField() {
		if name := v.Type().Field(i).Name; !v.Field(i).IsZero() {
			object[strings.ToLower(name[:1])+name[1:]] = asJSON(v.Field(i).Interface())
		}
	}
	return object
}

// containsJSON reports whether got equals want, except that its objects may have more fields.
func containsJSON(got, want any) bool {
	switch want := want.(type) {
	case map[string]any:
		object, _ := got.(map[string]any)
		for name, value := range want {
			if !containsJSON(object[name], value) {
				return false
			}
		}
		return true
	case []any:
		list, _ := got.([]any)
		return slices.EqualFunc(list, want, containsJSON)
	}
	return got == want
}
