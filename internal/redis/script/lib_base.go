package script

import (
	"fmt"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The iterators of pairs and ipairs.
const (
	nextName  = "next"
	inextName = "(inext)"
)

var baseLibrary = library{
	"assert": func(m *machine, l *lua.LState) int {
		if lua.LVAsBool(m.anyArg(l, 1)) {
			return l.GetTop()
		}
		message := "assertion failed!"
		if l.Get(2) != lua.LNil {
			message = m.stringArg(l, 2)
		}
		m.raise(l, m.locate(l, 1, message))
		return 0
	},
	"error": func(m *machine, l *lua.LState) int {
		thrown := l.Get(1)
		level := m.optionalInt(l, 2, 1)
		if message, ok := toString(thrown); ok && level > 0 {
			thrown = m.locate(l, level, message)
		}
		m.raise(l, thrown)
		return 0
	},
	"ipairs": func(m *machine, l *lua.LState) int {
		return push(l, m.globals.RawGetString(inextName), m.tableArg(l, 1), lua.LNumber(0))
	},
	inextName: func(m *machine, l *lua.LState) int {
		i := m.intArg(l, 2) + 1
		if v := m.tableArg(l, 1).RawGetInt(i); v != lua.LNil {
			return push(l, lua.LNumber(i), v)
		}
		return 0
	},
	"pairs": func(m *machine, l *lua.LState) int {
		return push(l, m.globals.RawGetString(nextName), m.tableArg(l, 1), lua.LNil)
	},
	nextName: func(m *machine, l *lua.LState) int {
		if key, value := m.next(m.tableArg(l, 1), l.Get(2)); key != lua.LNil {
			return push(l, key, value)
		}
		return push(l, lua.LNil)
	},
	"pcall": func(m *machine, l *lua.LState) int {
		m.anyArg(l, 1)
		thrown := m.pcall(l)
		if thrown == nil {
			return l.GetTop()
		}
		if message, ok := stringField(thrown, "err"); ok { // Redis unwraps the errors of redis.call
			thrown = lua.LString(message)
		}
		return push(l, lua.LFalse, thrown)
	},
	"xpcall": func(m *machine, l *lua.LState) int {
		handler := m.anyArg(l, 2)
		l.SetTop(1)
		if thrown := m.pcall(l); thrown != nil {
			push(l, lua.LFalse, handler, thrown)
			l.Call(1, 1)
		}
		return l.GetTop()
	},
	"rawequal": func(m *machine, l *lua.LState) int { return push(l, lua.LBool(m.anyArg(l, 1) == m.anyArg(l, 2))) },
	"rawget":   func(m *machine, l *lua.LState) int { return push(l, m.tableArg(l, 1).RawGet(m.anyArg(l, 2))) },
	"rawset": func(m *machine, l *lua.LState) int {
		m.set(l, m.tableArg(l, 1), m.anyArg(l, 2), m.anyArg(l, 3))
		return push(l, l.Get(1))
	},
	"select": func(m *machine, l *lua.LState) int {
		count := l.GetTop() - 1
		if l.Get(1) == lua.LString("#") {
			return push(l, lua.LNumber(count))
		}
		i := fromEnd(m.intArg(l, 1), count)
		if i < 1 {
			m.badArgument(l, 1, "index out of range")
		}
		return max(count-i+1, 0)
	},
	"tonumber": (*machine).tonumber,
	"tostring": (*machine).tostring,
	"type":     func(m *machine, l *lua.LState) int { return push(l, lua.LString(m.anyArg(l, 1).Type().String())) },
	"unpack": func(m *machine, l *lua.LState) int {
		t := m.tableArg(l, 1)
		first, last := m.optionalInt(l, 2, 1), m.optionalInt(l, 3, t.Len())
		for i := first; i <= last; i++ {
			m.step(1)
			l.Push(element(t, i))
		}
		return max(last-first+1, 0)
	},
}

// pcall calls the function and arguments on the stack of l in another thread. It replaces them with true and the
// results, or removes them and returns the value that was raised.
func (m *machine) pcall(l *lua.LState) lua.LValue {
	if m.pcallDepth == maxPcallDepth {
		m.abort(&LimitError{maxPcallDepth, "nested protected calls"})
	}
	if l.GetTop() > maxArrayLen { // the other thread must not overflow before it is protected
		m.abort(&LimitError{maxArrayLen, "arguments"})
	}
	m.step(4 + l.GetTop())
	m.pcallDepth++
	inner := m.thread()
	inner.Push(m.guard)
	moveStack(l, inner)
	thrown := m.protect(inner)
	m.pcallDepth--
	if m.aborted != nil {
		m.abort(m.aborted)
	}
	if thrown == nil {
		m.step(inner.GetTop())
		l.Push(lua.LTrue)
		moveStack(inner, l)
	}
	return thrown
}

func moveStack(from, to *lua.LState) {
	for i := 1; i <= from.GetTop(); i++ {
		to.Push(from.Get(i))
	}
	from.SetTop(0)
}

func (m *machine) tonumber(l *lua.LState) int {
	base := m.optionalInt(l, 2, 10)
	if base == 10 {
		if n, ok := m.toNumber(m.anyArg(l, 1)); ok {
			return push(l, lua.LNumber(n))
		}
		return push(l, lua.LNil)
	}
	s := m.stringArg(l, 1)
	if base < 2 || base > 36 {
		m.badArgument(l, 2, "base out of range")
	}
	m.allocString(64 + len(s)) // an error of strconv has a copy of the input
	s = strings.Trim(s, whitespace)
	if base == 16 && len(s) > 2 && strings.EqualFold(s[:2], "0x") {
		s = s[2:]
	}
	if n, err := strconv.ParseUint(s, base, 64); err == nil {
		return push(l, lua.LNumber(n))
	}
	return push(l, lua.LNil)
}

func (m *machine) tostring(l *lua.LState) int {
	v := m.anyArg(l, 1)
	m.alloc(2 * stringSize)
	if s, ok := toString(v); ok {
		return push(l, lua.LString(s))
	}
	if v.Type() != lua.LTTable && v.Type() != lua.LTFunction {
		return push(l, lua.LString(v.String()))
	}
	if m.ids[v] == 0 { // an address would differ between runs
		m.alloc(entrySize)
		if m.ids == nil {
			m.ids = map[lua.LValue]int{}
		}
		m.ids[v] = len(m.ids) + 1
	}
	return push(l, lua.LString(fmt.Sprintf("%s: 0x%08x", v.Type(), m.ids[v])))
}

// fromEnd converts a negative position, which counts from the end of n items.
func fromEnd(i, n int) int {
	if i < 0 {
		return max(n+i+1, 0)
	}
	return i
}
