package memdisk_test

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"github.com/semanode/sema/internal/server/host"
	"github.com/semanode/sema/internal/testkit/memdisk"
	"github.com/semanode/sema/internal/testutil"
)

// contents is a simple model of a disk's content.
type contents struct {
	log  map[uint64]string
	keys map[string]string
}

func (c contents) clone() contents { return contents{maps.Clone(c.log), maps.Clone(c.keys)} }

// model compares a disk with contents, while syncs are left out at times, and cuts come in between.
type model struct {
	disk              memdisk.Disk
	handle            host.Disk
	volatile, durable contents
	forgetful         bool
	written           int
}

func (m *model) open(t *rapid.T) {
	var err error
	if m.handle, err = m.disk.Open(); err != nil {
		t.Fatal(err)
	}
}

// record notes that an operation has succeeded. Without a sync, only the volatile content changes.
func (m *model) record(t *rapid.T, err error) {
	if err != nil {
		t.Fatal(err)
	}
	if !m.forgetful {
		m.durable = m.volatile.clone()
	}
}

func (m *model) store(t *rapid.T) {
	var list []*raft.Log
	indexes := rapid.SliceOfN(rapid.Uint64Range(1, 20), 1, 5).Draw(t, "indexes")
	if rapid.Bool().Draw(t, "append") {
		last, _ := m.handle.LastIndex()
		indexes = []uint64{last + 1, last + 2}
	}
	for _, index := range indexes {
		m.written++
		e := entry(index, fmt.Sprint(m.written))
		m.volatile.log[index] = string(e.Data)
		list = append(list, e)
	}
	m.record(t, m.handle.StoreLogs(list))
}

func (m *model) delete(t *rapid.T) {
	from := rapid.Uint64Range(0, 22).Draw(t, "from")
	to := rapid.Uint64Range(0, 22).Draw(t, "to")
	maps.DeleteFunc(m.volatile.log, func(index uint64, _ string) bool { return from <= index && index <= to })
	m.record(t, m.handle.DeleteRange(from, to))
}

func (m *model) set(t *rapid.T) {
	m.written++
	key := rapid.SampledFrom([]string{"a", "b"}).Draw(t, "key")
	m.volatile.keys[key] = fmt.Sprint(m.written)
	m.record(t, m.handle.Set([]byte(key), []byte(m.volatile.keys[key])))
}

func (m *model) cut(t *rapid.T) {
	keep := rapid.Bool().Draw(t, "keep")
	if keep {
		m.durable = m.volatile.clone()
	}
	m.volatile = m.durable.clone()
	m.disk.Cut(keep)
	m.open(t)
}

// check compares all of the disk with the model.
func (m *model) check(t *rapid.T) {
	var first, last uint64
	for i := range uint64(100) {
		var got raft.Log
		err := m.handle.GetLog(i, &got)
		data, ok := m.volatile.log[i]
		wrongError := !ok && !errors.Is(err, raft.ErrLogNotFound)
		if ok != (err == nil) || wrongError || string(got.Data) != data {
			t.Fatalf("entry %d is %q, %v, want %q", i, got.Data, err, data)
		}
		if ok && first == 0 {
			first = i
		}
		if ok {
			last = i
		}
	}
	gotFirst, _ := m.handle.FirstIndex()
	gotLast, _ := m.handle.LastIndex()
	if gotFirst != first || gotLast != last {
		t.Fatalf("span is %d to %d, want %d to %d", gotFirst, gotLast, first, last)
	}
	for _, key := range []string{"a", "b"} {
		value, err := m.handle.Get([]byte(key))
		if want, ok := m.volatile.keys[key]; string(value) != want || ok != (err == nil) {
			t.Fatalf("key %s is %q, %v, want %q", key, value, err, want)
		}
	}
}

func (m *model) toggleSync(*rapid.T) {
	if m.forgetful = !m.forgetful; m.forgetful {
		m.disk.ForgetSync(24 * time.Hour)
	} else {
		m.disk.ForgetSync(0)
	}
}

// After any sequence of writes, syncs and cuts the disk has the expected content.
func TestModel(t *testing.T) {
	testutil.Slow(t)
	rapid.Check(t, func(t *rapid.T) {
		empty := contents{map[uint64]string{}, map[string]string{}}
		m := &model{volatile: empty, durable: empty.clone()}
		m.open(t)
		t.Repeat(map[string]func(*rapid.T){
			"store":  m.store,
			"delete": m.delete,
			"set":    m.set,
			"cut":    m.cut,
			"forget": m.toggleSync,
			"":       m.check,
		})
	})
}
