package script

import (
	lua "github.com/yuin/gopher-lua"

	"github.com/semanode/sema/internal/redis/resp"
)

// valueSize bounds the encoding of a reply without its string and elements.
const valueSize = 32

var errReplyBytes = &LimitError{maxReplyBytes, "bytes in a reply"}

func (m *machine) newArray(n int) *lua.LTable {
	if n > maxArrayLen {
		m.abort(errArrayLen)
	}
	m.alloc(tableSize + n*elementSize)
	return m.root.CreateTable(n, 0)
}

func (m *machine) stringArray(items [][]byte) *lua.LTable {
	t := m.newArray(len(items))
	for i, item := range items {
		m.allocString(len(item))
		t.RawSetInt(i+1, lua.LString(item))
	}
	return t
}

// record returns a table with one field.
func (m *machine) record(name string, v lua.LValue) *lua.LTable {
	m.alloc(tableSize + entrySize)
	t := m.root.CreateTable(0, 1)
	t.RawSetString(name, v)
	return t
}

// fromReply converts the reply to a command. The commands of the gateway return only nulls and RESP2 types.
func (m *machine) fromReply(v resp.Value) lua.LValue {
	m.allocString(len(v.Str))
	switch v.Kind {
	case resp.KindSimple:
		return m.record("ok", lua.LString(v.Str))
	case resp.KindError:
		return m.record("err", lua.LString(v.Str))
	case resp.KindInt, resp.KindBool:
		return lua.LNumber(v.Int)
	case resp.KindBulk, resp.KindVerbatim:
		return lua.LString(v.Str)
	case resp.KindDouble:
		return lua.LString(resp.FormatFloat(v.Float(), 17))
	case resp.KindArray, resp.KindMap, resp.KindSet:
		t := m.newArray(len(v.Elems))
		for i, elem := range v.Elems {
			t.RawSetInt(i+1, m.fromReply(elem))
		}
		return t
	}
	if m.protocol == resp.RESP3 {
		return lua.LNil
	}
	return lua.LFalse
}

// toReply converts the result of a script. A table counts each time it is reached, which bounds cyclic and shared
// tables.
func (m *machine) toReply(value lua.LValue, depth int) resp.Value {
	m.countReply(valueSize)
	switch v := value.(type) {
	case lua.LString:
		m.countReply(len(v))
		return resp.Bulk(string(v))
	case lua.LNumber:
		return resp.Int(toInt64(float64(v)))
	case lua.LBool:
		if m.protocol == resp.RESP3 {
			return resp.Bool(bool(v))
		}
		if v {
			return resp.Int(1)
		}
	case *lua.LTable:
		if depth == maxReplyDepth {
			m.abort(&LimitError{maxReplyDepth, "levels in a reply"})
		}
		return m.tableToReply(v, depth+1)
	}
	return resp.Null()
}

func (m *machine) tableToReply(t *lua.LTable, depth int) resp.Value {
	if s, ok := stringField(t, "err"); ok {
		m.countReply(len(s))
		return resp.Error(s)
	}
	if s, ok := stringField(t, "ok"); ok {
		m.countReply(len(s))
		return resp.Simple(s)
	}
	if n, ok := t.RawGetString("double").(lua.LNumber); ok {
		return resp.Double(float64(n))
	}
	var elems []resp.Value
	add := func(v lua.LValue) {
		m.alloc(4 * elementSize)
		elems = append(elems, m.toReply(v, depth))
	}
	if entries, ok := t.RawGetString("map").(*lua.LTable); ok {
		for key, v := m.next(entries, lua.LNil); key != lua.LNil; key, v = m.next(entries, key) {
			add(key)
			add(v)
		}
		return resp.Map(elems...)
	}
	if members, ok := t.RawGetString("set").(*lua.LTable); ok {
		for key, _ := m.next(members, lua.LNil); key != lua.LNil; key, _ = m.next(members, key) {
			add(key)
		}
		return resp.Set(elems...)
	}
	for i := 1; t.RawGetInt(i) != lua.LNil; i++ {
		add(t.RawGetInt(i))
	}
	return resp.Array(elems...)
}

func (m *machine) countReply(n int) {
	if m.replyBytes += n; m.replyBytes > maxReplyBytes {
		m.abort(errReplyBytes)
	}
}
