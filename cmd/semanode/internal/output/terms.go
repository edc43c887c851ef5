package output

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/semanode/sema"
)

// Terms describes a holder's weight and permit limit: "exclusive", "3 of 8 permits" or "shared".
func Terms(t sema.Terms) string {
	switch {
	case t.Shared && t.Weight > 1:
		return fmt.Sprintf("shared, weighs %d", t.Weight)
	case t.Shared:
		return "shared"
	case t.Exclusive():
		return "exclusive"
	}
	return fmt.Sprintf("%d of %d permits", max(1, t.Weight), t.Permits)
}

// Slots returns a holder's slot numbers, such as "0,3", or "" if it has none.
func Slots(info sema.Info) string { return JoinSlots(info.Slots()) }

// JoinSlots separates slot numbers with commas.
func JoinSlots(slots []int) string {
	var texts []string
	for _, slot := range slots {
		texts = append(texts, strconv.Itoa(slot))
	}
	return strings.Join(texts, ",")
}

// TermsJSON is the JSON form of [sema.Terms].
type TermsJSON struct {
	Weight  int    `json:"weight,omitempty"`
	Permits int    `json:"permits,omitempty"` // omitted if shared
	Shared  bool   `json:"shared,omitempty"`
	AtLeast string `json:"atLeast,omitempty"`
	AtMost  string `json:"atMost,omitempty"`
}

// TermsToJSON converts t, and spells out a weight or permit limit of 1.
func TermsToJSON(t sema.Terms) TermsJSON {
	out := TermsJSON{Weight: max(1, t.Weight), Shared: t.Shared}
	if !t.Shared {
		out.Permits = max(1, t.Permits)
	}
	if t.AtLeast != 0 {
		out.AtLeast = t.AtLeast.String()
	}
	if t.AtMost != 0 {
		out.AtMost = t.AtMost.String()
	}
	return out
}
