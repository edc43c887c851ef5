package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

func (m *machine) newMathLibrary() *lua.LTable {
	unary := func(f func(float64) float64) func(*machine, *lua.LState) int {
		return func(m *machine, l *lua.LState) int { return push(l, lua.LNumber(f(m.numberArg(l, 1)))) }
	}
	binary := func(f func(a, b float64) float64) func(*machine, *lua.LState) int {
		return func(m *machine, l *lua.LState) int {
			return push(l, lua.LNumber(f(m.numberArg(l, 1), m.numberArg(l, 2))))
		}
	}
	fold := func(f func(a, b float64) float64) func(*machine, *lua.LState) int {
		return func(m *machine, l *lua.LState) int {
			m.step(l.GetTop())
			result := m.numberArg(l, 1)
			for i := 2; i <= l.GetTop(); i++ {
				result = f(result, m.numberArg(l, i))
			}
			return push(l, lua.LNumber(result))
		}
	}
	t := m.newLibrary(library{
		"abs": unary(math.Abs), "ceil": unary(math.Ceil), "floor": unary(math.Floor), "sqrt": unary(math.Sqrt),
		"exp": unary(math.Exp), "log": unary(math.Log), "log10": unary(math.Log10),
		"fmod": binary(math.Mod), "pow": binary(math.Pow), "max": fold(math.Max), "min": fold(math.Min),
		"modf": func(m *machine, l *lua.LState) int {
			whole, fraction := math.Modf(m.numberArg(l, 1))
			return push(l, lua.LNumber(whole), lua.LNumber(fraction))
		},
	})
	t.RawSetString("huge", lua.LNumber(math.Inf(1)))
	t.RawSetString("pi", lua.LNumber(math.Pi))
	return t
}
