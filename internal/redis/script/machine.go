package script

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"

	lua "github.com/yuin/gopher-lua"

	"github.com/semanode/sema/internal/redis/resp"
)

// Upper bounds for the bytes that gopher-lua allocates, including the garbage that growth leaves.
const (
	tableSize   = 640  // a table and its first array
	elementSize = 64   // an array element
	hashSize    = 3584 // the first maps of a table
	entrySize   = 512  // a key outside the array
	closureSize = 96
	upvalueSize = 64
	stringSize  = 32   // a string without its bytes
	errorSize   = 1024 // raising and catching an error
)

// bytesPerStep is the length of string that one step may compare, hash or search.
const bytesPerStep = 1024

var (
	errArrayLen   = &LimitError{maxArrayLen, "array elements"}
	errStackSlots = &LimitError{maxStackSlots, "stack slots"}
)

func init() {
	// Larger indexes are stored in a map, so that t[1e7] = 1 does not fill an array.
	lua.MaxArrayIndex = maxArrayLen + 1
}

var machines = sync.Pool{New: func() any { return newMachine() }}

// machine is an interpreter for one run at a time. Scripts cannot modify anything that outlives the run.
type machine struct {
	context.Context // never canceled; see Done

	root     *lua.LState // creates the threads, and runs nothing
	globals  *lua.LTable
	readOnly *lua.LTable // the metatable of the libraries
	main     *lua.LFunction
	guard    *lua.LFunction

	// threads has one thread for each level of pcall. An error makes gopher-lua close all upvalues of its thread,
	// which would detach the closures of the functions that survive the error from their variables.
	threads []*lua.LState

	args [][]byte // for redis.call
	buf  []byte   // the bytes of args

	run
}

// run is the state of one run.
type run struct {
	script     *Script
	keys, argv [][]byte
	call       Call
	protocol   resp.Protocol // set by redis.setresp
	reply      resp.Value

	steps, memory, calls, replyBytes, pcallDepth int

	longest int                  // length of the longest string
	deleted int                  // table entries that were set to nil; next has to skip them
	hashed  map[*lua.LTable]bool // tables for which hashSize was counted
	ids     map[lua.LValue]int   // replace addresses in tostring

	raising   bool   // the error in flight comes from this package, not from gopher-lua
	errorLine string // position of the last error
	aborted   error  // ends the run; pcall cannot catch it
}

// library maps names to built-in functions.
type library map[string]func(*machine, *lua.LState) int

func newMachine() *machine {
	root := lua.NewState(lua.Options{SkipOpenLibs: true, CallStackSize: 1, RegistrySize: 128})
	// Threads inherit these.
	root.Options.CallStackSize = maxCallDepth
	root.Options.RegistrySize = maxStackSlots
	m := &machine{Context: context.Background(), root: root, readOnly: root.CreateTable(0, 0)}
	m.main = root.NewFunction(m.runScript)
	onError := m.onError
	m.guard = root.NewFunction(func(l *lua.LState) int {
		defer m.convertPanic()
		l.Panic = onError // PCall has just replaced it
		l.Call(l.GetTop()-1, lua.MultRet)
		return l.GetTop()
	})

	m.globals = m.newLibrary(baseLibrary, operators)
	m.globals.RawSetString("_VERSION", lua.LString(lua.LuaVersion))
	m.globals.RawSetString("redis", m.newRedisLibrary())
	m.globals.RawSetString("math", m.newMathLibrary())
	m.globals.RawSetString("table", m.newLibrary(tableLibrary))
	m.globals.RawSetString("string", m.newLibrary(stringLibrary))
	m.globals.Metatable = m.newLibrary(library{"__index": (*machine).missingGlobal})

	// The environment stays empty, so that every assignment to a global variable reaches __newindex.
	env := m.newLibrary(library{"__newindex": (*machine).rejectWrite})
	env.RawSetString("__index", m.globals)
	root.Env.Metatable = env
	m.setTypeMetatables()
	return m
}

func (m *machine) newLibrary(libraries ...library) *lua.LTable {
	t := m.root.NewTable()
	t.Metatable = m.readOnly
	for _, lib := range libraries {
		for _, name := range slices.Sorted(maps.Keys(lib)) { // pairs follows the order of insertion
			fn := lib[name]
			t.RawSetString(name, m.root.NewFunction(func(l *lua.LState) int { return fn(m, l) }))
		}
	}
	return t
}

func (m *machine) execute(s *Script, keys, argv [][]byte, call Call) (resp.Value, error) {
	m.run = run{script: s, keys: keys, argv: argv, call: call, longest: s.longest}
	l := m.thread()
	l.Push(m.guard)
	l.Push(m.main)
	thrown := m.protect(l)
	if m.aborted != nil {
		return resp.Value{}, m.aborted
	}
	if thrown == nil {
		return m.reply, nil
	}
	message, ok := stringField(thrown, "err")
	if !ok {
		if message, ok = toString(thrown); !ok {
			message = "unknown error"
		}
		message = "ERR " + message
	}
	if len(message) > maxReplyBytes {
		return resp.Value{}, errReplyBytes
	}
	line := strings.TrimSuffix(m.errorLine, ":")
	return resp.Errorf("%s script: %s, on @%s.", message, s.sha, line), nil
}

func (m *machine) runScript(l *lua.LState) int {
	m.globals.RawSetString("KEYS", m.stringArray(m.keys))
	m.globals.RawSetString("ARGV", m.stringArray(m.argv))
	l.Push(l.NewFunctionFromProto(m.script.proto))
	l.Call(0, 1)
	m.reply = m.toReply(l.Get(-1), 0)
	return 0
}

// reset drops the references to the data of the last run.
func (m *machine) reset() {
	m.run = run{}
	m.globals.RawSetString("KEYS", lua.LFalse)
	m.globals.RawSetString("ARGV", lua.LFalse)
	if cap(m.buf) > 4096 {
		m.args = nil
		m.buf = nil
	}
}

// thread returns the thread for the current level of pcall, with an empty stack.
func (m *machine) thread() *lua.LState {
	if m.pcallDepth == len(m.threads) {
		l, _ := m.root.NewThread() // the cancel function is nil, because root has no context
		l.SetContext(m)
		m.threads = append(m.threads, l)
	}
	l := m.threads[m.pcallDepth]
	l.SetTop(0)
	return l
}

// protect calls the stack of l, which holds m.guard, a function and its arguments. It returns the value that the
// function raised, or nil if the results are on the stack. The caller must check m.aborted first.
func (m *machine) protect(l *lua.LState) lua.LValue {
	if err := l.PCall(l.GetTop()-1, lua.MultRet, nil); err != nil {
		return err.(*lua.ApiError).Object
	}
	return nil
}

// convertPanic is deferred within PCall, and aborts the run on any panic that is not a Lua error. PCall would build
// a stack trace for such a panic, and that can panic again.
func (m *machine) convertPanic() {
	switch p := recover().(type) {
	case nil:
	case *lua.ApiError:
		panic(p)
	default:
		// If the stack overflows as a function starts, gopher-lua looks up the line of instruction -1.
		if e, ok := p.(runtime.Error); ok && strings.HasSuffix(e.Error(), "index out of range [-1]") {
			m.abort(errStackSlots)
		}
		m.abort(fmt.Errorf("ERR script failed with an internal error: %v", p))
	}
}

// onError unwinds to protect with the error on top of the stack.
func (m *machine) onError(l *lua.LState) {
	thrown := l.Get(-1)
	if message, ok := thrown.(lua.LString); ok && !m.raising {
		if strings.HasSuffix(string(message), " stack overflow") {
			m.abort(&LimitError{maxCallDepth, "nested calls"})
		}
		if strings.HasSuffix(string(message), " registry overflow") {
			m.abort(errStackSlots)
		}
	}
	m.raising = false
	m.alloc(errorSize)
	m.errorLine = chunkName + ":1:"
	for level := range 3 { // the failed instruction, or the caller of a built-in function
		if where := position(l, level); where != "" {
			m.errorLine = where
			break
		}
	}
	unwind(thrown)
}

// unwind panics in the form that PCall expects. Without a stack trace, PCall would build one, at a cost that grows
// with the number of tail calls.
func unwind(thrown lua.LValue) {
	panic(&lua.ApiError{Type: lua.ApiErrorRun, Object: thrown, StackTrace: "omitted"})
}

// position returns "user_script:LINE:" for a level of the call stack, or "" if that is not a Lua function.
func position(l *lua.LState, level int) string {
	if where := l.Where(level); strings.HasPrefix(where, chunkName) {
		return where
	}
	return ""
}

// abort ends the run. It does not return.
func (m *machine) abort(err error) {
	m.aborted = err
	unwind(lua.LNil)
}

// raise raises a Lua error. It does not return.
func (m *machine) raise(l *lua.LState, v lua.LValue) {
	m.step(16)
	l.Push(v) // if the stack is full, this aborts the run
	l.Pop(1)
	m.raising = true
	l.Error(v, 0)
}

// fail raises an error message with the position of the calling Lua code. It does not return.
func (m *machine) fail(l *lua.LState, format string, args ...any) {
	m.raise(l, m.locate(l, 1, fmt.Sprintf(format, args...)))
}

// locate prefixes a message with the position of a level of the call stack.
func (m *machine) locate(l *lua.LState, level int, message string) lua.LString {
	where := position(l, level)
	if where == "" {
		return lua.LString(message)
	}
	m.allocString(len(where) + 1 + len(message))
	return lua.LString(where + " " + message)
}

// Done counts one instruction: the virtual machine calls it before each. An instruction may compare or hash any
// string, so its cost grows with the longest one.
func (m *machine) Done() <-chan struct{} {
	m.step(m.weight())
	return nil
}

func (m *machine) weight() int { return 1 + m.longest/bytesPerStep }

func (m *machine) step(n int) {
	if n > maxSteps-m.steps {
		m.abort(&LimitError{maxSteps, "steps"})
	}
	m.steps += n
}

// scan counts a byte-by-byte pass over n bytes.
func (m *machine) scan(n int) { m.step(n / 64) }

// alloc counts n bytes that the caller is about to allocate.
func (m *machine) alloc(n int) {
	if n > maxMemory-m.memory {
		m.abort(&LimitError{maxMemory, "bytes of memory"})
	}
	m.memory += n
}

func (m *machine) allocString(n int) {
	m.alloc(stringSize + n + n/4) // the allocator rounds sizes up
	m.longest = max(m.longest, n)
}

// builder builds a string and counts its memory.
type builder struct {
	m   *machine
	buf []byte
}

func (b *builder) add(s string) {
	if need := len(b.buf) + len(s); need > cap(b.buf) {
		size := max(need, 2*cap(b.buf), 32)
		b.m.alloc(size + size/4)
		b.buf = append(make([]byte, 0, size), b.buf...)
	}
	b.buf = append(b.buf, s...)
}

func (b *builder) value() lua.LValue {
	b.m.allocString(len(b.buf))
	return lua.LString(b.buf)
}

// push pushes the results of a built-in function and returns their number.
func push(l *lua.LState, values ...lua.LValue) int {
	for _, v := range values {
		l.Push(v)
	}
	return len(values)
}
