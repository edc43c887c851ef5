package wire

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/transport/semav1"
)

// unknownOptions holds the first unknown field in a request's sema.v1.Terms, in its ExtraTerms and in its Parts, or 0
// where there is none. A field with an unexpected wire type is also unknown. Such a request is rejected, because the
// lock would lack an option that the client relies on. Unknown fields anywhere else are ignored.
type unknownOptions struct{ terms, extra, part protowire.Number }

func findUnknownOptions(m *semav1.Terms) unknownOptions {
	u := unknownOptions{terms: firstUnknown(m), extra: firstUnknown(m.GetExtra())}
	also := m.GetExtra().GetAlso()
	for _, p := range also[:min(len(also), maxAlso)] {
		u.part = cmp.Or(u.part, firstUnknown(p))
	}
	return u
}

// firstUnknown returns the number of the first unknown field of m, or 0.
func firstUnknown(m proto.Message) protowire.Number {
	num, _, _ := protowire.ConsumeTag(m.ProtoReflect().GetUnknown())
	return num
}

// err returns the error that rejects the request, or nil if all fields are known.
func (u unknownOptions) err() error {
	var field string
	switch {
	case u.terms != 0:
		field = "terms"
	case u.extra != 0:
		field = "terms.extra"
	case u.part != 0:
		field = "terms.extra.also"
	default:
		return nil
	}
	return &sema.InvalidError{Field: field, Value: fmt.Sprint("unknown field ", cmp.Or(u.terms, u.extra, u.part)),
		Limit: "only lock options that this node supports; remove the option, or upgrade the cluster"}
}
