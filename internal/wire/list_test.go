package wire

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/testutil/fuzz"
	"github.com/semanode/sema/internal/wire/semav1"
)

// cannedList is a client whose List receives these bytes.
type cannedList struct {
	semav1.SemaClient
	response []byte
}

func (c cannedList) List(_ context.Context, _ *semav1.ListRequest, opts ...grpc.CallOption) (*semav1.ListResponse, error) {
	m := new(semav1.ListResponse)
	decoder := opts[len(opts)-1].(grpc.ForceCodecV2CallOption).CodecV2
	return m, decoder.Unmarshal(mem.BufferSlice{mem.SliceBuffer(c.response)}, m)
}

func encodePage(t testing.TB, page sema.ListResult) []byte {
	t.Helper()
	data, err := proto.Marshal(ListResultToWire(page))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func plainLock(name string) sema.Info {
	at := time.Date(2031, 1, 2, 3, 4, 5, 6, time.UTC)
	return sema.Info{Status: sema.OwnedBySomeoneElse, Name: name, Owner: "owner", Timeout: 1500 * time.Millisecond, Token: 7,
		ExpiresAt: at.Add(time.Minute), CreatedAt: at, UpdatedAt: at.Add(time.Second), Waiting: 2}
}

// List decodes and rejects the same responses as the generated code.
func FuzzListMatchesProtobuf(tf *testing.F) {
	f := fuzz.New(tf, 20_000)
	shared := plainLock("shared")
	shared.SetSharing(sema.Sharing{Holders: 2, Slots: "1,3"})
	shared.SetWaitingFor("other")
	infos := []sema.Info{plainLock("a"), shared, {}, plainLock("b")}
	for _, at := range []time.Time{{}, time.Unix(0, 0), time.Unix(0, 1), time.Unix(1, 0)} {
		for field := range 3 {
			info := plainLock("time")
			*[]*time.Time{&info.ExpiresAt, &info.CreatedAt, &info.UpdatedAt}[field] = at
			infos = append(infos, info)
		}
	}
	f.Add([]byte{})
	f.Add(encodePage(tf, sema.ListResult{Infos: infos}))
	f.Add(encodePage(tf, sema.ListResult{Infos: infos[:2], Next: "shared", Lines: map[string][]sema.Ticket{"a": {{Position: 1}}},
		Holders: map[string][]sema.Info{"shared": {shared}}}))
	f.Add([]byte("\x0a\x03\x12\x01\xff")) // a name that is not UTF-8
	f.Add([]byte("\x0a\x03\x12"))         // truncated
	f.Fuzz(func(t *testing.T, response []byte) {
		var m semav1.ListResponse
		wantErr := proto.Unmarshal(response, &m)
		got, err := List(cannedList{response: response}, t.Context(), nil)
		if (err == nil) != (wantErr == nil) {
			t.Fatalf("got the error %v, want %v", err, wantErr)
		}
		if want := ListResultFromWire(&m); err == nil && !reflect.DeepEqual(*got, want) {
			t.Errorf("got %+v, want %+v", *got, want)
		}
	})
}

func TestListAllocatesOnlyStringsForEachLock(t *testing.T) {
	var page sema.ListResult
	for i := range sema.MaxPageSize {
		page.Infos = append(page.Infos, plainLock(fmt.Sprint("job/", i)))
	}
	client := cannedList{response: encodePage(t, page)}
	allocs := testing.AllocsPerRun(3, func() {
		if _, err := List(client, t.Context(), nil); err != nil {
			t.Error(err)
		}
	})
	if perLock := allocs / sema.MaxPageSize; perLock >= 3 {
		t.Errorf("%.1f allocations for each lock, want 2: its name and its owner", perLock)
	}
}

// setLargest gives a field its longest encoding. A string or list, which has none, gets more than a plain Info may have.
func setLargest(t *testing.T, m protoreflect.Message, field protoreflect.FieldDescriptor) {
	t.Helper()
	switch kind := field.Kind(); {
	case field.IsList():
		for list := m.Mutable(field).List(); list.Len() < maxPlainInfoBytes; {
			list.Append(list.NewElement())
		}
	case kind == protoreflect.MessageKind:
		embedded := m.Mutable(field).Message()
		for i, all := 0, field.Message().Fields(); i < all.Len(); i++ {
			setLargest(t, embedded, all.Get(i))
		}
	default:
		value, ok := map[protoreflect.Kind]any{
			protoreflect.StringKind: strings.Repeat("x", maxPlainInfoBytes), protoreflect.BoolKind: true,
			protoreflect.EnumKind: protoreflect.EnumNumber(-1), protoreflect.Int32Kind: int32(-1), protoreflect.Int64Kind: int64(-1),
			protoreflect.Uint32Kind: uint32(math.MaxUint32), protoreflect.Uint64Kind: uint64(math.MaxUint64),
		}[kind]
		if !ok {
			t.Fatalf("add the largest value of %v for %v", kind, field.FullName())
		}
		m.Set(field, protoreflect.ValueOf(value))
	}
}

// If this fails after a new field of Info, add the field to isPlain or raise maxPlainInfoBytes.
func TestPlainInfoSizeIsBounded(t *testing.T) {
	info := new(semav1.Info)
	m := info.ProtoReflect()
	for i, all := 0, m.Descriptor().Fields(); i < all.Len(); i++ {
		setLargest(t, m, all.Get(i))
		if !isPlain(info) {
			m.Clear(all.Get(i))
		}
	}
	if size := itemBytes(info) - len(info.GetName()) - len(info.GetOwner()); size > maxPlainInfoBytes {
		t.Errorf("a plain Info can take %d bytes, more than %d", size, maxPlainInfoBytes)
	}
}

func TestFitListShortensLongPageOfPlainLocks(t *testing.T) {
	var page sema.ListResult
	for range 2 * sema.MaxPageSize {
		page.Infos = append(page.Infos, plainLock(strings.Repeat("x", sema.MaxNameBytes)))
	}
	m := ListResultToWire(page)
	FitList(m)
	if size := proto.Size(m); size > MaxMessageBytes || m.GetNextPageToken() == "" {
		t.Errorf("got %d bytes and the page token %q, want a shortened page", size, m.GetNextPageToken())
	}
}
