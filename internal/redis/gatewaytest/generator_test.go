//go:build linux

package gatewaytest

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// day is the unit of all generated TTLs. No lock expires during a test, and a remaining TTL rounds to the same number
// of days on both servers.
const day = 24 * time.Hour

// generator produces random commands of the subset that the gateway supports.
type generator struct {
	*rand.Rand
	keys []string
}

func (g generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }
func (g generator) oneIn(n int) bool              { return g.IntN(n) == 0 }
func (g generator) key() string                   { return g.pick(g.keys...) }

func (g generator) value() string {
	if g.oneIn(4) {
		return g.pick("", " a ", "\x00\xff\r\n", "%41", `\x41`, "zażółć", "-7", strings.Repeat("v", 100))
	}
	return g.pick("a", "b", "10")
}

func (g generator) someKeys() (keys []string) {
	for range 1 + g.IntN(3) {
		keys = append(keys, g.key())
	}
	return keys
}

func (g generator) pairs() (args []string) {
	for _, key := range g.someKeys() {
		args = append(args, key, g.value())
	}
	return args
}

// expiry returns the argument for the SET option EX, PX, EXAT or PXAT.
func (g generator) expiry(option string) string {
	if g.oneIn(8) {
		return g.pick("0", "-1", "", "soon", "1.5", "+5", "007", " 1", "9223372036854775808")
	}
	ttl := time.Duration(1+g.IntN(20)) * day
	if strings.HasSuffix(option, "AT") && g.oneIn(8) {
		ttl = -ttl
	}
	at := time.Now().Add(ttl)
	values := map[string]int64{"EX": int64(ttl.Seconds()), "PX": ttl.Milliseconds(), "EXAT": at.Unix(), "PXAT": at.UnixMilli()}
	return strconv.FormatInt(values[option], 10)
}

// set returns a SET command, whose options may conflict.
func (g generator) set() []string {
	options := [][]string{{"NX"}, {"NX"}, {"NX"}, {"XX"}, {g.pick("IFEQ", "IFNE"), g.value()}, {}, {"NX", "XX"}}
	i := g.IntN(len(options))
	options = options[i : i+1]
	for range []int{0, 1, 1, 1, 1, 1, 2}[g.IntN(7)] {
		unit := g.pick("EX", "PX", "PX", "EXAT", "PXAT")
		options = append(options, []string{unit, g.expiry(unit)})
	}
	for _, flag := range []string{"GET", "KEEPTTL"} {
		if g.oneIn(6) {
			options = append(options, []string{flag})
		}
	}
	g.Shuffle(len(options), func(i, j int) { options[i], options[j] = options[j], options[i] })
	return append([]string{"SET", g.key(), g.value()}, slices.Concat(options...)...)
}

// keyCommand returns a command that scripts can also call. Some have wrong arguments.
func (g generator) keyCommand() []string {
	name := g.pick("SET", "SET", "SET", "SET", "SET", "SETNX", "GET", "MGET", "GETRANGE", "EXISTS", "DEL", "UNLINK", "DELEX",
		"EXPIRE", "PEXPIRE", "PEXPIREAT", "PERSIST", "TTL", "PTTL", "MSETNX", "MSET")
	args := []string{name, g.key()}
	switch name {
	case "SET":
		args = g.set()
	case "SETNX":
		args = append(args, g.value())
	case "MGET", "EXISTS", "DEL", "UNLINK":
		args = append(args[:1], g.someKeys()...)
	case "MSETNX", "MSET":
		args = append(args[:1], g.pairs()...)
	case "GETRANGE":
		for range 2 {
			args = append(args, g.pick("0", "0", "1", "2", "-1", "-1", "-2", "-200", "200", "x"))
		}
	case "DELEX":
		if !g.oneIn(4) {
			args = append(args, g.pick("IFEQ", "ifeq", "IFNE"), g.value())
		}
	case "EXPIRE", "PEXPIRE", "PEXPIREAT":
		args = append(args, g.expiry(map[string]string{"EXPIRE": "EX", "PEXPIRE": "PX", "PEXPIREAT": "PXAT"}[name]))
		if g.oneIn(4) { // GT and LT would depend on the elapsed time if both TTLs were the same number of days
			args = append(args, g.pick("NX", "XX"))
		}
	}
	switch g.IntN(30) {
	case 0:
		args = args[:1+g.IntN(len(args))]
	case 1:
		args = append(args, g.key())
	case 2, 3, 4:
		args[0] = strings.ToLower(name)
	}
	return args
}

// step returns commands to send on one connection.
func (g generator) step() [][]string {
	switch g.IntN(20) {
	case 0:
		return [][]string{g.otherCommand()}
	case 1, 2, 3, 4, 5, 6:
		return [][]string{append([]string{"EVAL", g.script()}, g.scriptArgs()...)}
	case 7:
		script := g.script()
		hash := fmt.Sprintf("%x", sha1.Sum([]byte(script)))
		if g.oneIn(4) {
			hash = strings.ToUpper(hash)
		}
		eval := append([]string{"EVALSHA", hash}, g.scriptArgs()...)
		return [][]string{{"SCRIPT", "LOAD", script}, {"SCRIPT", "EXISTS", hash, unknownHash}, eval}
	}
	return [][]string{g.keyCommand()}
}

var unknownHash = strings.Repeat("0", 40)

func (g generator) otherCommand() []string {
	return strings.Split(g.pick("PING", "PING|a", "PING|a|b", "ECHO|", "ECHO", "SELECT|x", "SELECT|-1", "SELECT", "HELLO|4", "HELLO|x",
		"CLIENT|SETNAME|a", "CLIENT|SETNAME|a b", "CLIENT|SETNAME", "CLIENT|SETINFO|LIB-NAME|a", "CLIENT|SETINFO|COLOR|a", "CLIENT",
		"EVAL|return 1", "EVAL|return 1|-1", "EVAL|return 1|x", "EVAL|return 1|2|a", "EVAL|return (|0", "EVAL||0",
		"EVALSHA|"+unknownHash+"|0", "EVALSHA|short|0", "SCRIPT", "SCRIPT|LOAD", "SCRIPT|EXISTS", "SCRIPT|LOAD|end"), "|")
}

func (g generator) scriptArgs() []string {
	return slices.Concat([]string{fmt.Sprint(len(g.keys))}, g.keys, []string{g.value(), g.value(), fmt.Sprint(day.Milliseconds())})
}

// script returns a Lua program. It reads all keys first, because the gateway refuses to create a key that was not read.
func (g generator) script() string {
	lines := []string{`local out, old = {}, redis.call("mget", unpack(KEYS))`, "local x, y = old[3], 2"}
	for range 1 + g.IntN(4) {
		lines = append(lines, g.statement())
	}
	return strings.Join(append(lines, "return "+g.pick("out", "out", "out", "out[#out]", g.expression(2))), "\n")
}

func (g generator) statement() string {
	key := fmt.Sprintf("KEYS[%d]", 1+g.IntN(len(g.keys)))
	switch g.IntN(14) {
	case 5, 6, 7:
		return fmt.Sprintf(g.pick(
			"do local a, b = %s, %s a, b = b, a out[#out + 1] = {a, b} end",
			"do local t = {%s, %s} t[1], t[2] = t[2], t[1] out[#out + 1] = t end",
			"for i = 3, 1, -1 do if i == %s then break end out[#out + 1] = %s end",
			"do local a = %s a = %s and a or not a out[#out + 1] = a end",
			"if %s then return %s end",
			"x = %s y = %s out[#out + 1] = {x, y}",
			"x = %s or %s out[#out + 1] = x",
			"y = %s and %s or y out[#out + 1] = y",
			"x = not (%s and %s) out[#out + 1] = x",
		), g.expression(1), g.expression(1))
	case 0:
		return fmt.Sprintf(`if redis.call("get", %s) == ARGV[1] then %s else %s end`, key, g.statement(), g.statement())
	case 1:
		return `for i, key in ipairs(KEYS) do if old[i] == ARGV[2] then out[#out + 1] = redis.call("del", key) end end`
	case 2:
		return fmt.Sprintf(`do local ttl = redis.call("pttl", %s) if ttl > 0 then redis.call("pexpire", %[1]s, ttl + ARGV[3]) end end`, key)
	case 3, 4:
		return fmt.Sprintf("out[#out + 1] = %s", g.expression(2))
	}
	var args []string
	for _, arg := range g.keyCommand() {
		args = append(args, luaString(arg))
	}
	return fmt.Sprintf("table.insert(out, (redis.%s(%s)))", g.pick("call", "pcall", "pcall"), strings.Join(args, ", "))
}

// expression returns a Lua expression that is nested up to depth levels. Some raise errors.
func (g generator) expression(depth int) string {
	if depth == 0 || g.oneIn(3) {
		return g.pick("true", "false", "0", "3", "-2", "2.75", "-0.5", `"12"`, `"a"`, "ARGV[1]", "ARGV[2]", "old[1]", "old[2]", "#KEYS",
			"x", "y", "x", "y", "(x or y)", "(x and y)", "(x == y)",
			`redis.status_reply("FINE")`, `redis.error_reply("BUSY try later")`, `{ok = "yes"}`, `{err = "NO way"}`, "{}")
	}
	form := g.pick("{$a, $b}", "{$a, nil, $b}", "($a == $b)", "($a and $b)", "($a or $b)", "(not $a)", "type($a)", "(tonumber($a) or false)",
		"tostring(tonumber($a))", "((tonumber($a) or 1) * 3 % 5)", "((tonumber($a) or 1) / 4)", "math.floor(tonumber($a) or 1.5)",
		`(type($a) .. ":" .. (tonumber($b) or 7))`, "string.sub(type($a), 2, -2)", "string.len(ARGV[1])",
		"string.upper(type($a))",
		"redis.sha1hex(type($a))", "($a + 1)", "($a < $b)", "($a .. $b)", "(-$a)", `select("#", $a, $b)`, "select(-1, $a, $b)",
		"table.concat({$a, $b}, ARGV[1])", "{unpack({$a, $b})}", "(pcall(string.rep, $a, 2))", "math.max($a, $b)", "math.ceil($a)",
		`string.format("%s %5.2f %d", type($a), $b, 3)`, `string.format("%q", ARGV[1])`, `{string.find(ARGV[1], "%w+")}`,
		`{string.gsub(ARGV[2], "(%a)", "%1%1")}`, `(string.match(ARGV[1], "^%-?%d+$") or false)`, "{ARGV[1]:byte(1, 3)}",
		"tostring(ARGV[3] * 100000)", "tonumber(#ARGV[1], 16)", "(function(a, ...) return {..., a, x} end)($a, $b)")
	return strings.NewReplacer("$a", g.expression(depth-1), "$b", g.expression(depth-1)).Replace(form)
}

func luaString(s string) string {
	quoted := []byte{'"'}
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || b == '"' || b == '\\' {
			quoted = fmt.Appendf(quoted, `\%03d`, b)
		} else {
			quoted = append(quoted, b)
		}
	}
	return string(quoted) + `"`
}
