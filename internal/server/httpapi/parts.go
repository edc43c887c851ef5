package httpapi

import (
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

// partsRequest is the "also" field of an acquire.
type partsRequest []partRequest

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

// inPart returns the first field error in err, with the path of item i before the field's name.
func inPart(i int, err error) error {
	if e, ok := errors.AsType[*sema.InvalidError](err); ok {
		return &sema.InvalidError{Field: fmt.Sprintf("also[%d].%s", i, e.Field), Value: e.Value, Limit: e.Limit}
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
