package caller

import (
	"errors"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/wire"
)

// A faulty proxy or node can pair a response with the wrong request. A client that relied on it could start or extend a
// lease that the cluster never granted, so the client compares what a response repeats with what it sent.

// errWrongResponse fails a try like a lost response: the request may have taken effect, and is sent again.
var errWrongResponse = status.Error(codes.Internal, "the response belongs to another request: check any proxy between the client and the nodes")

// verify replaces the response in call by errWrongResponse unless it belongs to the request. It returns call.Err.
func verify(call *wire.Call) error {
	if call.Err == nil && !belongsTo(call) {
		call.Answer = wire.Answer{Err: errWrongResponse}
	}
	return call.Err
}

// belongsTo reports whether the successful response in call matches its request.
func belongsTo(call *wire.Call) bool {
	info := &call.Info
	switch call.Method {
	case wire.MethodAcquire, wire.MethodWait:
		if info.Status == sema.Acquired {
			return info.Name == call.Name && info.Owner == call.Owner && hasOtherNames(info, otherNames(call))
		}
		return info.Name == "" || requests(call, info.Name) // a refusal describes whichever name blocks the request
	case wire.MethodTouch:
		return info.Name == call.Name && info.Token == call.Token
	case wire.MethodGet:
		return info.Name == call.Name
	case wire.MethodSwap:
		return call.Swapped != nil && len(call.Swapped.Keys) == len(*call.Steps)
	}
	return true // the response to a release repeats nothing
}

// otherNames returns the further names of a request for a multi-lock.
func otherNames(call *wire.Call) sema.Parts {
	if call.Terms == nil {
		return sema.Parts{}
	}
	return call.Terms.Also
}

// requests reports whether name is one of the names of an acquire.
func requests(call *wire.Call, name string) bool {
	for part := range otherNames(call).All() {
		if part.Name == name {
			return true
		}
	}
	return name == call.Name
}

// hasOtherNames reports whether the further names of a grant are exactly those in want. It ignores their lock options,
// which the cluster returns in canonical form.
func hasOtherNames(grant *sema.Info, want sema.Parts) bool {
	got := grant.Sharing().Also
	return got == want || slices.Equal(namesOf(got), namesOf(want))
}

func namesOf(parts sema.Parts) (names []string) {
	for part := range parts.All() {
		names = append(names, part.Name)
	}
	return names
}

// discardIfWrong closes the connection to n if err shows that its responses may be out of step with its requests.
func (n *node) discardIfWrong(err error) {
	if n.conn != nil && errors.Is(err, errWrongResponse) {
		n.conn.HangUp()
	}
}
