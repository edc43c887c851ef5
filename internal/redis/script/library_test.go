package script

import (
	"context"
	"fmt"
	"strings"
	"testing"

	lua "github.com/yuin/gopher-lua"
)

// Each script returns a number, which gopher-lua alone gets wrong. Once it is right, the workaround can be removed.
func TestGopherLuaNeedsWorkarounds(t *testing.T) {
	for _, c := range []struct{ bug, source, want string }{
		{"the scope of a local variable with a function",
			`local f = 7 local f = function() return f end return f()`, "7"},
		{"the control variable of a generic for",
			`local t, n = {1, 2, 3}, 0 do local a, b, c = 2, 2, 2 end for k, v in next, t do n = n + v end return n`, "6"},
		{"a backward jump to another jump",
			`local n = 0 for k in pairs{1, 2} do break end for _, v in ipairs{1, 2} do if false then n = 9 end n = n + v end return n`, "3"},
		{"the condition of a while loop",
			`local n = 0 while false and n or n < 3 do n = n + 1 end return n`, "3"},
		{"the upvalues of a loop after a break",
			`local f for i = 1, 2 do if i then local v = 5 f = function() return v end break end end
			local a, b, c, d, e, g = 1, 1, 1, 1, 1, 1 return f()`, "5"},
		{"the assignment of a logical expression",
			`local s, a = "v", 12 a = (s or false) and a or 0 return a`, "12"},
		{"a string as the bound of a loop", `local n = 0 for i = 1, "3" do n = n + i end return n`, "6"},
		{"a number with leading zeros", `return 0010`, "10"},
		{"a numeric string with leading zeros", `return "010" + 0`, "10"},
		{"the upvalues after an error",
			`local n = 0 local function inc() n = n + 1 end pcall(function() inc() error("x") end) inc() return n`, "2"},
	} {
		if got := eval(c.source); got != ":"+c.want {
			t.Errorf("%s: got %s, want :%s", c.bug, got, c.want)
		}
		if evalInLibrary(c.source) == c.want {
			t.Errorf("gopher-lua seems to have fixed %s: check whether the workaround is still needed", c.bug)
		}
	}
}

func TestGopherLuaNeedsLimitOnTableConstructors(t *testing.T) {
	source := "local function f() return 2 end return #{" + strings.Repeat("1,", lua.FieldsPerFlush) + "f()}"
	if evalInLibrary(source) == fmt.Sprint(lua.FieldsPerFlush+1) {
		t.Error("gopher-lua seems fixed: check whether rewriter.table still needs its limit")
	}
}

func TestGopherLuaPanicsAtStackOverflow(t *testing.T) {
	got := evalInLibrary(`local function f(...) return f(1, 1, 1, 1, 1, 1, 1, 1, ...) end f()`)
	if !strings.HasSuffix(got, "index out of range [-1]") {
		t.Errorf("gopher-lua seems fixed, and returns %q: check whether convertPanic still needs its special case", got)
	}
}

// evalInLibrary returns the result, the error or the panic of a script in gopher-lua alone.
func evalInLibrary(source string) (result string) {
	l := lua.NewState()
	defer l.Close()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	l.SetContext(&stepLimit{Context: ctx, cancel: cancel, left: 10_000})
	defer func() {
		if p := recover(); p != nil {
			result = fmt.Sprint(p)
		}
	}()
	if err := l.DoString(source); err != nil {
		return err.Error()
	}
	return l.Get(-1).String()
}

// stepLimit ends a miscompiled loop. The virtual machine calls Done before each instruction.
type stepLimit struct {
	context.Context
	cancel context.CancelFunc
	left   int
}

func (s *stepLimit) Done() <-chan struct{} {
	if s.left--; s.left == 0 {
		s.cancel()
	}
	return s.Context.Done()
}
