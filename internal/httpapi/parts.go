package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/semanode/sema"
)

// partRequest is a further name of a multi-lock. It is convertible to [sema.Part].
type partRequest struct {
	Name    string `json:"name"`
	Permits int    `json:"permits"`
	Weight  int    `json:"weight"`
	Shared  bool   `json:"shared"`
}

var partFields = fieldsOf[partRequest]()

// partsRequest is the "also" field of an acquire.
type partsRequest []partRequest

// UnmarshalJSON implements [json.Unmarshaler]. It decodes each item as strictly as the request itself.
func (ps *partsRequest) UnmarshalJSON(data []byte) error {
	var items []json.RawMessage
	if json.Unmarshal(data, &items) != nil {
		return &sema.InvalidError{Field: "also", Value: shortened(data), Limit: `an array of objects, such as [{"name": "runners"}]`}
	}
	*ps = make(partsRequest, len(items))
	for i, item := range items {
		if item[0] != '{' {
			return &sema.InvalidError{Field: partPath(i), Value: shortened(item), Limit: `an object, such as {"name": "runners"}`}
		}
		if err := partFields.readJSON(item, &(*ps)[i]); err != nil {
			return inPart(i, err)
		}
	}
	return nil
}

// toParts returns the list, or an error for its first invalid item. [sema.Terms.ValidateFor] checks the list as a whole.
func (ps partsRequest) toParts() (sema.Parts, error) {
	parts := make([]sema.Part, len(ps))
	for i, p := range ps {
		parts[i] = sema.Part(p)
		mode := sema.Terms{Permits: p.Permits, Weight: p.Weight, Shared: p.Shared}
		if err := errors.Join(sema.ValidateName(p.Name), mode.Validate()); err != nil {
			return sema.Parts{}, inPart(i, err)
		}
	}
	return sema.NewParts(parts...), nil
}

func partPath(i int) string { return fmt.Sprintf("also[%d]", i) }

// inPart returns the first field error in err, with the path of item i before the field's name.
func inPart(i int, err error) error {
	var invalid *sema.InvalidError
	var unknown *unknownFieldError
	switch {
	case errors.As(err, &invalid):
		return &sema.InvalidError{Field: partPath(i) + "." + invalid.Field, Value: invalid.Value, Limit: invalid.Limit}
	case errors.As(err, &unknown):
		return &unknownFieldError{partPath(i) + "." + unknown.name, unknown.want}
	}
	return err
}

// partJSON describes another name of a multi-lock. See [sema.Info.Parts] for when Slots and Fence are set.
type partJSON struct {
	Name    string `json:"name"`
	Permits int    `json:"permits,omitempty"`
	Weight  int    `json:"weight,omitempty"`
	Shared  bool   `json:"shared,omitempty"`
	Slots   []int  `json:"slots,omitempty"`
	Fence   string `json:"fence,omitempty"`
}

// partsToJSON returns the names of a lock other than info.Name.
func partsToJSON(info sema.Info) (out []partJSON) {
	if info.Sharing().Also.Len() == 0 {
		return nil
	}
	for _, p := range info.Parts()[1:] {
		out = append(out, partJSON{p.Name, p.Permits, p.Weight, p.Shared, p.Slots, p.Fence})
	}
	return out
}
