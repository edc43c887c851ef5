package workload

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/testcluster/internal/feature"
)

// drawAcquires returns many acquires of a worker with the given features.
func drawAcquires(features feature.Set) (ops []oracle.Op) {
	w := NewWorker(Config{Features: features, Semaphores: 6, Timeout: time.Second}, "w", nil, nil, 1, nil)
	for range 500 {
		ops = append(ops, w.newAcquire(oracle.Acquire, w.Name(0), time.Second))
	}
	return ops
}

// A new field of sema.Terms fails this test until chaos runs draw it, count it and send it over HTTP.
func TestWorkersUseEveryLockOption(t *testing.T) {
	ops := drawAcquires(feature.All)
	known := feature.Set(0)
	encode := func(terms sema.Terms) []byte {
		_, _, body := httpRequest{kind: oracle.Acquire, op: oracle.Op{Terms: terms}}.encode()
		return body
	}
	for i, field := range reflect.VisibleFields(reflect.TypeFor[sema.Terms]()) {
		var only sema.Terms // a drawn value of the field
		for _, op := range ops {
			if value := reflect.ValueOf(op.Terms).Field(i); !value.IsZero() {
				reflect.ValueOf(&only).Elem().Field(i).Set(value)
			}
		}
		own := feature.Of(only) &^ known
		switch known |= own; {
		case only == sema.Terms{}:
			t.Errorf("no worker sets Terms.%s: draw it in Config.Terms or Worker.newAcquire", field.Name)
		case own == 0:
			t.Errorf("Terms.%s has no feature of its own: add one to package feature", field.Name)
		case bytes.Equal(encode(only), encode(sema.Terms{})):
			t.Errorf("HTTP workers do not send Terms.%s: add it to httpRequest.encode", field.Name)
		}
	}
	if known != feature.Options {
		t.Errorf("the fields of Terms have the features %v, want %v", known, feature.Options)
	}
}

func TestWorkersUseOnlyTheirFeatures(t *testing.T) {
	for omitted := range feature.Options.Each() {
		var used feature.Set
		for _, op := range drawAcquires(feature.All &^ omitted) {
			if used |= feature.Of(op.Terms); op.Terms.ValidateFor(op.Name) != nil {
				t.Fatalf("invalid options %+v", op.Terms)
			}
		}
		if want := feature.Options &^ omitted; used != want {
			t.Errorf("without %v, workers use %v, want %v", omitted, used, want)
		}
	}
}
