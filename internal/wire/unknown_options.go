package wire

import (
	"cmp"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire/semav1"
)

// checkUnknownOptions rejects a request with an unknown field in its sema.v1.Terms, ExtraTerms or Parts, because the
// lock would lack an option that the client relies on. A field with an unexpected wire type is also unknown. Unknown
// fields anywhere else are ignored.
func checkUnknownOptions(m *semav1.Terms) error {
	if err := cmp.Or(checkUnknownFields("terms", m), checkUnknownFields("terms.extra", m.GetExtra())); err != nil {
		return err
	}
	for _, p := range m.GetExtra().GetAlso() {
		if err := checkUnknownFields("terms.extra.also", p); err != nil {
			return err
		}
	}
	return nil
}

// checkUnknownFields returns an error that names the first unknown field of m, if it has one.
func checkUnknownFields(path string, m proto.Message) error {
	unknown := m.ProtoReflect().GetUnknown()
	if len(unknown) == 0 {
		return nil
	}
	num, _, _ := protowire.ConsumeTag(unknown)
	return &sema.InvalidError{Field: path, Value: fmt.Sprint("unknown field ", num),
		Limit: "only lock options that this node supports; remove the option, or upgrade the cluster"}
}
