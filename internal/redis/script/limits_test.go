package script

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/internal/testutil/fuzz"
)

var (
	seed    = flag.Uint64("seed", 1, "seed of the random scripts")
	scripts = flag.Int("scripts", 100, "number of random scripts; ten times as many with SEMA_LONG")
)

const (
	// maxRunAlloc adds what a run does not count: its threads, and a number or string header for each step.
	maxRunAlloc     = maxMemory + maxPcallDepth*(64<<10) + 16*maxSteps
	maxCompileAlloc = 8 << 20
)

func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// checkLimits compiles and runs source, checks the bytes that were really allocated, and returns the error.
func checkLimits(t *testing.T, source string) (err error) {
	t.Helper()
	var s *Script
	if n := allocated(func() { s, err = NewCache().Load([]byte(source)) }); n > maxCompileAlloc {
		t.Errorf("%.2000s\ncompiling allocated %d bytes", source, n)
	}
	if err != nil {
		return err
	}
	m := machines.Get().(*machine)
	if n := allocated(func() { _, err = m.execute(s, testKeys, testArgv, fakeRedis) }); n > maxRunAlloc {
		t.Errorf("%.2000s\nallocated %d bytes, and counted %d", source, n, m.memory)
	}
	if m.steps > maxSteps || m.memory > maxMemory {
		t.Errorf("%.2000s\ncounted %d steps and %d bytes", source, m.steps, m.memory)
	}
	if err == nil {
		m.reset()
		machines.Put(m)
	} else if !errors.As(err, new(*LimitError)) {
		t.Errorf("%.2000s\n%v", source, err)
	}
	return err
}

func TestRunLimits(t *testing.T) {
	testutil.Slow(t)
	const long = `local s = ("1"):rep(50000) `
	const full = `local t = {} for i = 1, 1000 do t[i] = i end `
	for unit, sources := range map[string][]string{
		"steps": {
			`while true do end`,
			`for i = 1, 2, 0 do end for i = 2, 1, 0 do end`,
			`local function f() return f() end f()`,
			`local n = 0.5 repeat n = n + 1 until false`,
			`return ("a"):rep(40):find(("a?"):rep(40) .. ("a"):rep(40))`,
			`return ("a"):rep(300):match(".-.-.-.-.-b")`,
			`return ("("):rep(5000):find("%b()")`,
			`return ("a"):rep(300):gsub("", ("%0"):rep(300))`,
			long + `for i = 1, 2000 do local _ = s < s end`,
			long + `for i = 1, 100 do local _ = s + 1 end`,
			long + `for i = 1, 100 do s:find("2", 1, true) end`,
			full + `for i = 1, 100 do unpack(t) end`,
			full + `for i = 1, 100 do table.insert(t, 1, table.remove(t, 1)) end`,
			`table.insert({}, -1e9, 1)`,
			`local t = {} for i = 1, 1000 do t[-i] = 1 t[-i] = nil end for i = 1, 500 do next(t) end`,
		},
		"bytes of memory": {
			`local s = "x" while true do s = s .. s end`,
			`return ("x"):rep(1e18)`,
			long + `return s:rep(2^31)`,
			long + `return string.format(("%s"):rep(50), ` + strings.Repeat("s, ", 49) + `s)`,
			long + `return table.concat({` + strings.Repeat("1, ", 100) + `}, s)`,
			long + `return (("x"):rep(100):gsub(".", s))`,
			long + `while true do s:upper() end`,
			long + `while true do pcall(function() error(s) end) end`,
			long + `while true do redis.call("echo", s) end`,
			`while true do string.format("%q", ("\0"):rep(10000)) end`,
			`while true do local t = {} t[1024] = 1 end`,
			`while true do local t = {} t.a = 1 end`,
			`while true do local t = {} t[0.5] = 1 end`,
			`while {[1024] = 1} do end`,
			`repeat until not {a = 1, [true] = 1}`,
			`while true do pcall(function() return {[1024] = 1, error()} end) end`,
			`local t = {} for i = 1, 1e9 do t[-i] = i end`,
			`local function f(...) while true do local t = {...} end end f(unpack({}, 1, 1000))`,
			`local a, b, c, d, e, f, g while true do local h = function() return a, b, c, d, e, f, g end end`,
		},
		"nested calls": {
			`local function f() return 1 + f() end f()`,
			`local function f() ("x"):gsub(".", f) end f()`,
			`local function f() table.sort({1, 2}, f) end f()`,
		},
		"stack slots": {
			`unpack({}, 1, 1e9)`,
			`("x"):rep(3000):byte(1, -1)`,
			`local function f(...) return f(1, 1, 1, 1, 1, 1, 1, 1, ...) end f()`,
		},
		"nested protected calls": {`local function f() pcall(f) end f()`},
		"commands":               {`while true do redis.pcall("ping") end`},
		"array elements":         {`local t = {} while true do t[#t + 1] = 1 end`, `return {1, unpack({}, 1, 1024)}`},
		"levels in a pattern":    {`return ("a"):rep(300):match(("a?"):rep(300))`},
	} {
		for _, source := range sources {
			for _, form := range []string{"%s", "pcall(function() %s end) return 1", "xpcall(function() %s end, type) return 1"} {
				wantLimit(t, fmt.Sprintf(form, source), unit)
			}
		}
	}
	wantLimit(t, `local t = {} t[1] = t return t`, "levels in a reply")
	wantLimit(t, `local t = {} t.map = t return t`, "levels in a reply")
	wantLimit(t, `local t = {1} for i = 1, 30 do t = {t, t} end return t`, "bytes of memory")
	wantLimit(t, long+`return {s, s, s, s, s, s}`, "bytes in a reply")
	wantLimit(t, long+`error(s:rep(6))`, "bytes in a reply")
}

func TestCompileLimits(t *testing.T) {
	repeat := strings.Repeat
	var locals []string
	for i := range maxUpvalues + 1 {
		locals = append(locals, fmt.Sprint("v", i))
	}
	names := strings.Join(locals, ",")
	for source, unit := range map[string]string{
		repeat(" ", MaxSourceBytes+1):                                    "bytes of source",
		"return " + repeat("(", 60000):                                   "tokens",
		"return " + repeat("{", 2000) + repeat("}", 2000):                "syntax levels",
		"return " + repeat("1+", 2000) + "x":                             "syntax levels",
		"return " + repeat("- ", 4000) + "1":                             "syntax levels",
		repeat("do ", 2000) + repeat("end ", 2000):                       "syntax levels",
		"if x then " + repeat("elseif x then ", 1000) + "end":            "syntax levels",
		repeat("x = function() end ", 100):                               "functions",
		"local " + names + " return function() return " + names + " end": "upvalues",
		"return {" + repeat("1,", 1025) + "}":                            "array elements",
	} {
		wantLimit(t, source, unit)
	}
	wantLimit(t, "return {"+repeat("1,", 50)+"k = 2}", "elements before a key or call in a table constructor")
	for _, source := range []string{"return " + repeat("x..", 2000) + "x", repeat("x.y,", 1000) + "x = 1"} {
		if checkLimits(t, source) == nil {
			t.Errorf("%.40s: compiled with too many registers", source)
		}
	}
}

func wantLimit(t *testing.T, source, unit string) {
	t.Helper()
	var limit *LimitError
	if err := checkLimits(t, source); !errors.As(err, &limit) || limit.Unit != unit {
		t.Errorf("%.200s\ngot %v, want the limit of %s", source, err, unit)
	}
}

// grammar has the productions of random scripts: S is a statement, E an expression, T a string and N a number.
var grammar = map[rune][]string{
	'S': {
		"s = T", "n = N", "t[E] = E", "t = {E, E}", "s, t[N] = T, E", "S S", "S S", "pcall(function(...) S end, E)",
		"for i = 1, N do S end", "for i = 1, 1e4 do pcall(function(...) S end) end", "while E do S end",
		"for k, v in pairs(t) do S end", "for w in s:gmatch(T) do S end", "if E then S else S end",
		"f = function(...) S return E end", "f(E, E)", "table.insert(t, N, E)", "table.remove(t, N)", "table.sort(t, f)",
		"repeat S until E", "do local u = E S end", "if E then error(E, N) end", "if E then return E end",
	},
	'E': {
		"t", "T", "N", "nil", "f", "true", "...", "{E, E}", "{[E] = E, E}", "{E, k = E}", "t[E]", "f(E)", "(E and E or E)",
		"(E == E)", "(T < T)", "not E", "unpack(t, N, N)", "select(N, E, E)", "s:find(T, N)", "s:match(T)", "s:byte(N, N)",
		"redis.pcall('echo', E)", "redis.error_reply(T)", "next(t, E)", "pcall(f, E)", "xpcall(f, f)", "tonumber(E)", "{map = t}",
	},
	'T': {
		"s", "'ab'", "'(.-)%1'", "'[%w-]*'", "'%f[a]()'", "'%b'", "'%5s%q'", "'%99.99f'", "(T .. T)", "(s .. s .. N)", "s:rep(N)",
		"s:sub(N, N)", "s:gsub(T, E)", "s:reverse()", "string.format(T, E, E)", "table.concat(t, T)", "tostring(E)",
		"redis.sha1hex(T)",
	},
	'N': {"n", "1", "2", "0", "-1", "100", "1024", "1e4", "1e7", "2^63", "0/0", "#t", "#s", "(N + N)", "(N * N)", "(N % N)"},
}

func generate(rng *rand.Rand, form string, depth int) string {
	var b strings.Builder
	for _, c := range form {
		switch choices := grammar[c]; {
		case choices == nil:
			b.WriteRune(c)
		case depth == 0:
			b.WriteString(generate(rng, choices[0], 0))
		default:
			b.WriteString(generate(rng, choices[rng.IntN(len(choices))], depth-1))
		}
	}
	return b.String()
}

func TestRandomScriptsStayWithinLimits(t *testing.T) {
	testutil.Slow(t)
	t.Logf("-seed %d", *seed)
	rng := rand.New(rand.NewPCG(*seed, 0))
	limited := 0
	count := *scripts
	if testutil.LongEnabled() {
		count *= 10
	}
	for range count {
		source := generate(rng, "local s, n, t, f = 'a1', 3, {1, 2}, type S S S return E", 2+rng.IntN(4))
		if rng.IntN(8) == 0 {
			i := rng.IntN(len(source))
			source = source[:i] + string(source[rng.IntN(len(source))]) + source[i+rng.IntN(2):]
		}
		if errors.As(checkLimits(t, source), new(*LimitError)) {
			limited++
		}
	}
	if limited < count/20 {
		t.Errorf("only %d of %d scripts reached a limit", limited, count)
	}
}

func FuzzScript(tf *testing.F) {
	f := fuzz.New(tf, 1000)
	f.Add(unlock)
	f.Add(`local s, t = "x", {} for i = 1, 99 do s = s .. s:gsub("(.)", "%1") t[#s] = {s} end return t`)
	f.Fuzz(func(t *testing.T, source string) { _ = checkLimits(t, source) })
}
