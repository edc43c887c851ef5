package httpapi

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/semanode/sema"
)

type batchRequest struct {
	Calls batchCalls `json:"calls"`
}

type batchCalls []batchCall

type batchCall struct {
	Method  string      `json:"method"`
	Request callRequest `json:"request"`
}

// callRequest is the body of a method's own route. It is decoded later, so that its errors affect only one call.
type callRequest jsontext.Value

const wantCalls = "an array with at least one call"

// UnmarshalJSONFrom implements [json.UnmarshalerFrom].
func (r *callRequest) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	return json.UnmarshalDecode(in, (*jsontext.Value)(r), syntaxOnly)
}

// UnmarshalJSONFrom implements [json.UnmarshalerFrom]. It stops at the first invalid call and at the limit, because a
// body of empty calls would need many times its own size.
func (calls *batchCalls) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	if in.PeekKind() != '[' {
		return errors.New("not an array")
	}
	if _, err := in.ReadToken(); err != nil {
		return err
	}
	for in.PeekKind() != ']' {
		i := len(*calls)
		if i == maxBatchCalls {
			return &requestError{http.StatusRequestEntityTooLarge, "INVALID",
				fmt.Sprintf("the batch has more than %d calls: split it", maxBatchCalls)}
		}
		*calls = append(*calls, batchCall{})
		c := &(*calls)[i]
		start := in.InputOffset()
		if json.UnmarshalDecode(in, c) != nil || !c.valid() {
			pointer := jsontext.Pointer(fmt.Sprintf("/calls/%d", i))
			return &json.SemanticError{ByteOffset: start, JSONPointer: pointer, GoType: reflect.TypeFor[batchCall]()}
		}
	}
	_, err := in.ReadToken()
	return err
}

func (c *batchCall) valid() bool {
	return batchMethods[c.Method] != nil && jsontext.Value(c.Request).Kind() == '{'
}

func (calls batchCalls) validate() error {
	switch {
	case len(calls) == 0:
		return &sema.InvalidError{Field: "calls", Value: "[]", Limit: wantCalls}
	case calls.has("acquire") && calls.has("touch"):
		return &sema.InvalidError{Field: "calls", Value: "touch and acquire",
			Limit: "separate batches, so that an acquire cannot delay a renewal"}
	}
	return nil
}

func (calls batchCalls) has(method string) bool {
	return slices.ContainsFunc(calls, func(c batchCall) bool { return c.Method == method })
}
