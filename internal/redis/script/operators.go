package script

import (
	"math"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// operators are the functions that rewritten code calls.
var operators = library{
	opAlloc: func(m *machine, l *lua.LState) int {
		m.alloc(l.ToInt(1))
		return 0
	},
	opConcat: (*machine).concat,
	opSet: func(m *machine, l *lua.LState) int {
		t, ok := l.Get(1).(*lua.LTable)
		if !ok {
			m.fail(l, "attempt to index a %s value", l.Get(1).Type())
		}
		m.set(l, t, l.Get(2), l.Get(3))
		return 0
	},
	opKey: func(m *machine, l *lua.LState) int {
		index := m.checkKey(l, l.Get(1))
		if index > maxArrayLen {
			index = 0
		}
		m.alloc(index * elementSize)
		return push(l, l.Get(1))
	},
	opSpread: func(m *machine, l *lua.LState) int {
		n := l.GetTop() - 1
		if l.ToInt(1)+n > maxArrayLen {
			m.abort(errArrayLen)
		}
		m.alloc(n * elementSize)
		return n
	},
	opBound: func(m *machine, l *lua.LState) int {
		n, ok := m.toNumber(l.Get(1))
		if !ok {
			m.fail(l, "'for' %s must be a number", l.ToString(2))
		}
		return push(l, lua.LNumber(n))
	},
}

func (m *machine) concat(l *lua.LState) int {
	parts := make([]string, 0, 8)
	size := 0
	m.alloc(l.GetTop() * elementSize)
	for i := 1; i <= l.GetTop(); i++ {
		s, ok := toString(l.Get(i))
		if !ok {
			m.fail(l, "attempt to concatenate a %s value", l.Get(i).Type())
		}
		parts = append(parts, s)
		size += len(s)
	}
	m.allocString(size)
	return push(l, lua.LString(strings.Join(parts, "")))
}

// checkKey rejects invalid table keys. It returns the key if that is an integer from 1 to maxArrayLen+1, or else 0.
func (m *machine) checkKey(l *lua.LState, key lua.LValue) int {
	if key == lua.LNil {
		m.fail(l, "table index is nil")
	}
	n, _ := key.(lua.LNumber)
	if math.IsNaN(float64(n)) {
		m.fail(l, "table index is NaN")
	}
	if n < 1 || n > maxArrayLen+1 || n != lua.LNumber(int(n)) {
		return 0
	}
	return int(n)
}

// set performs every write of a script to an existing table.
func (m *machine) set(l *lua.LState, t *lua.LTable, key, value lua.LValue) {
	if t.Metatable != lua.LNil {
		m.rejectWrite(l)
	}
	index := m.checkKey(l, key)
	switch exists := t.RawGet(key) != lua.LNil; {
	case value == lua.LNil && !exists:
		return
	case value == lua.LNil && index == 0:
		m.deleted++
	case exists:
	case index > maxArrayLen && t.RawGetInt(maxArrayLen) != lua.LNil:
		m.abort(errArrayLen) // the # operator would not count this element
	case index > 0 && index <= maxArrayLen:
		// Appending to a full array copies it, which the spare bytes of elementSize pay for.
		m.alloc(max(index-t.Len(), 1) * elementSize)
	default:
		if !m.hashed[t] {
			m.alloc(hashSize)
			if m.hashed == nil {
				m.hashed = map[*lua.LTable]bool{}
			}
			m.hashed[t] = true
		}
		m.alloc(entrySize)
	}
	t.RawSet(key, value)
}

func (m *machine) rejectWrite(l *lua.LState) int {
	m.fail(l, "Attempt to modify a readonly table")
	return 0
}

func (m *machine) missingGlobal(l *lua.LState) int {
	m.fail(l, "Script attempted to access nonexistent global variable '%.80s'", l.ToString(2))
	return 0
}

// setTypeMetatables takes over what gopher-lua does with operands of the wrong type. Its own code parses numeric
// strings by Go's rules, and copies strings of any length into error values.
func (m *machine) setTypeMetatables() {
	invalid := func(action string) func(*machine, *lua.LState) int {
		return func(m *machine, l *lua.LState) int {
			m.fail(l, "attempt to %s a %s value", action, l.Get(1).Type())
			return 0
		}
	}
	events := library{
		"__index": invalid("index"),
		"__call":  invalid("call"),
		"__len":   invalid("get length of"),
		"__unm":   func(m *machine, l *lua.LState) int { return push(l, lua.LNumber(-m.operand(l, 1))) },
		"__add":   arithmetic(func(a, b float64) float64 { return a + b }),
		"__sub":   arithmetic(func(a, b float64) float64 { return a - b }),
		"__mul":   arithmetic(func(a, b float64) float64 { return a * b }),
		"__div":   arithmetic(func(a, b float64) float64 { return a / b }),
		"__mod":   arithmetic(func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }),
		"__pow":   arithmetic(math.Pow),
	}
	others := m.newLibrary(events)
	for _, v := range []lua.LValue{lua.LNil, lua.LFalse, lua.LNumber(0), m.main} {
		m.root.SetMetatable(v, others)
	}
	forStrings := m.newLibrary(events)
	forStrings.RawSetString("__index", m.globals.RawGetString("string"))
	m.root.SetMetatable(lua.LString(""), forStrings)
}

func arithmetic(op func(a, b float64) float64) func(*machine, *lua.LState) int {
	return func(m *machine, l *lua.LState) int { return push(l, lua.LNumber(op(m.operand(l, 1), m.operand(l, 2)))) }
}

func (m *machine) operand(l *lua.LState, i int) float64 {
	n, ok := m.toNumber(l.Get(i))
	if !ok {
		m.fail(l, "attempt to perform arithmetic on a %s value", l.Get(i).Type())
	}
	return n
}
