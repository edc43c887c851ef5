package wire

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/core/nesting"
	"github.com/semanode/sema/internal/wire/semav1"
)

// Nodes reject a larger Wait, so the declaration must not make a valid request fail.
func TestEnclosingLocksFitInWait(t *testing.T) {
	c := Call{Method: MethodWait, Name: strings.Repeat("n", sema.MaxNameBytes), Timeout: time.Second}
	for i := range 2 * nesting.MaxLocks {
		c.Under = c.Under.Append(nesting.Lock{Name: strings.Repeat("u", 200), Token: uint64(i + 1), Owner: "me"})
	}
	m := new(requests).waitToWire(&c)
	fitWait(m)
	got := underFromWire(m.GetUnder()).Locks()
	if size := proto.Size(m); size > SmallRequest || len(got) == 0 || !slices.Equal(got, c.Under.Locks()[:len(got)]) {
		t.Errorf("the request has %d bytes and %d locks, want the innermost ones that fit", size, len(got))
	}
}

func TestNestingEncodingMatchesProtobuf(t *testing.T) {
	c := Call{Method: MethodWait, Name: "a", Timeout: time.Second}
	c.Under = c.Under.Append(nesting.Lock{Name: "b", Token: 7, Owner: "me"}).Append(nesting.Lock{Name: "c", Token: 3})
	var under *nesting.List
	if err := ReadCalls(AppendCall(nil, 1, &c, 0), func(m *CallMessage) { under = m.Under }); err != nil ||
		!slices.Equal(under.Locks(), c.Under.Locks()) {
		t.Errorf("got %v, %v, want %v", under, err, c.Under)
	}

	place := sema.Place{Position: 1, Deadlock: &sema.Deadlock{Since: time.Unix(5, 0).UTC(),
		Waiters: []sema.DeadlockWaiter{{Owner: "me", Holds: []string{"b", "c"}, WaitingFor: "a"}}}}
	data := AppendPlace(nil, 1, &place, "")
	var response semav1.ExchangeResponse
	if err := proto.Unmarshal(data, &response); err != nil || !proto.Equal(response.GetAnswers()[0].GetWait(), PlaceToWire(place)) {
		t.Errorf("got %v, %v, want %v", &response, err, PlaceToWire(place))
	}
	if answers, _, err := ReadAnswers(nil, data); err != nil || !reflect.DeepEqual(*answers[0].Place, place) {
		t.Errorf("got %+v, %v, want %+v", answers, err, place)
	}
}
