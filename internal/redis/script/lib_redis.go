package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/semanode/sema/internal/redis/resp"
)

var logLevels = []string{"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"}

const badReplyArgument = "ERR wrong number or type of arguments"

var redisLibrary = library{
	"call": func(m *machine, l *lua.LState) int {
		reply := m.command(l)
		if reply.IsError() {
			m.raise(l, m.fromReply(reply))
		}
		return push(l, m.fromReply(reply))
	},
	"pcall": func(m *machine, l *lua.LState) int { return push(l, m.fromReply(m.command(l))) },
	"error_reply": func(m *machine, l *lua.LState) int {
		s, ok := l.Get(1).(lua.LString)
		if !ok || l.GetTop() != 1 {
			s = badReplyArgument
		}
		m.allocString(len("ERR ") + len(s))
		message := strings.Trim(strings.TrimPrefix(string(s), "-"), "\r\n")
		if !strings.Contains(message, " ") { // there is no error code
			message = "ERR " + message
		}
		return push(l, m.record("err", lua.LString(message)))
	},
	"status_reply": func(m *machine, l *lua.LState) int {
		if l.GetTop() != 1 || l.Get(1).Type() != lua.LTString {
			return push(l, m.record("err", lua.LString(badReplyArgument)))
		}
		return push(l, m.record("ok", l.Get(1)))
	},
	"sha1hex": func(m *machine, l *lua.LState) int {
		m.require(l, l.GetTop() == 1, "wrong number of arguments")
		s, _ := toString(l.Get(1))
		m.allocString(len(s) + len(digest{}))
		sha := digestOf([]byte(s))
		return push(l, lua.LString(sha[:]))
	},
	"log": func(m *machine, l *lua.LState) int { // discards the message, because a run may be repeated
		m.require(l, l.GetTop() >= 2, "redis.log() requires two arguments or more.")
		level, ok := m.toNumber(l.Get(1))
		m.require(l, ok, "First argument must be a number (log level).")
		m.require(l, level >= 0 && level < float64(len(logLevels)), "Invalid debug level.")
		return 0
	},
	"setresp": func(m *machine, l *lua.LState) int {
		m.require(l, l.GetTop() == 1, "redis.setresp() requires one argument.")
		version, _ := m.toNumber(l.Get(1))
		m.require(l, version == 2 || version == 3, "RESP version must be 2 or 3.")
		m.protocol = resp.Protocol(version)
		return 0
	},
	"replicate_commands": func(_ *machine, l *lua.LState) int { return push(l, lua.LTrue) },
}

func (m *machine) newRedisLibrary() *lua.LTable {
	t := m.newLibrary(redisLibrary)
	for level, name := range logLevels {
		t.RawSetString(name, lua.LNumber(level))
	}
	return t
}

// require raises an error reply unless ok.
func (m *machine) require(l *lua.LState, ok bool, message string) {
	if !ok {
		m.raise(l, m.record("err", lua.LString("ERR "+message)))
	}
}

// command executes the command on the stack of l.
func (m *machine) command(l *lua.LState) resp.Value {
	if m.calls++; m.calls > maxCalls {
		m.abort(&LimitError{maxCalls, "commands"})
	}
	if l.GetTop() == 0 {
		return resp.Error("ERR Please specify at least one argument for this redis lib call")
	}
	m.args = m.args[:0]
	m.buf = m.buf[:0]
	for i := 1; i <= l.GetTop(); i++ {
		var arg string
		switch v := l.Get(i).(type) {
		case lua.LString:
			arg = string(v)
		case lua.LNumber:
			arg = resp.FormatFloat(float64(v), 17) // tostring would lose digits
		default:
			return resp.Error("ERR Lua redis lib command arguments must be strings or integers")
		}
		m.alloc(2*elementSize + 3*len(arg))
		if len(arg) > cap(m.buf)-len(m.buf) { // the earlier arguments keep the old buffer
			m.buf = make([]byte, 0, max(len(arg), 512))
		}
		start := len(m.buf)
		m.buf = append(m.buf, arg...)
		m.args = append(m.args, m.buf[start:len(m.buf):len(m.buf)])
	}
	reply := m.call(m.args)
	clear(m.args)
	return reply
}
