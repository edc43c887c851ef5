package script

import (
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	maxCaptures     = 32 // as in Lua 5.1
	maxPatternDepth = 200
)

// noMatch is returned instead of the end of a match.
const noMatch = -1

// Special values of span.end.
const (
	openCapture     = -1
	positionCapture = -2
)

type span struct{ start, end int }

// matcher matches a Lua pattern by backtracking, and counts every step. The matcher of gopher-lua cannot be stopped.
type matcher struct {
	m                *machine
	l                *lua.LState
	subject, pattern string
	anchored         bool

	start, end int // of the last match
	captures   [maxCaptures]span
	count      int // of captures
}

// newMatcher takes the subject and the pattern from the first two arguments.
func (m *machine) newMatcher(l *lua.LState) matcher {
	return matcher{m: m, l: l, subject: m.stringArg(l, 1), pattern: m.stringArg(l, 2)}
}

// search finds the first match that starts at from or later.
func (p *matcher) search(from int) bool {
	for p.start = from; p.start <= len(p.subject); p.start++ {
		p.count = 0
		if p.end = p.match(p.start, p.pattern, 0); p.end != noMatch {
			return true
		}
		if p.anchored {
			break
		}
	}
	return false
}

// match returns the end of the match of pattern at position i.
func (p *matcher) match(i int, pattern string, depth int) int {
	if depth == maxPatternDepth {
		p.m.abort(&LimitError{maxPatternDepth, "levels in a pattern"})
	}
	for i != noMatch {
		p.m.step(1)
		switch {
		case pattern == "":
			return i
		case pattern == "$":
			if i < len(p.subject) {
				return noMatch
			}
			return i
		case pattern[0] == '(':
			return p.open(i, pattern[1:], depth+1)
		case pattern[0] == ')':
			return p.close(i, pattern[1:], depth+1)
		case strings.HasPrefix(pattern, "%b"):
			if len(pattern) < 4 {
				p.m.fail(p.l, "unbalanced pattern")
			}
			i = p.balanced(i, pattern[2], pattern[3])
			pattern = pattern[4:]
		case strings.HasPrefix(pattern, "%f"):
			if !strings.HasPrefix(pattern, "%f[") {
				p.m.fail(p.l, "missing '[' after '%%f' in pattern")
			}
			var set string
			set, pattern = p.cutClass(pattern[2:])
			if inClass(p.byteAt(i-1), set) || !inClass(p.byteAt(i), set) {
				return noMatch
			}
		case len(pattern) > 1 && pattern[0] == '%' && isDigit(pattern[1]):
			i = p.backReference(i, int(pattern[1])-'1')
			pattern = pattern[2:]
		default:
			var class string
			class, pattern = p.cutClass(pattern)
			if pattern != "" && strings.IndexByte("?*+-", pattern[0]) >= 0 {
				return p.repeat(i, class, pattern[0], pattern[1:], depth+1)
			}
			if !p.accepts(i, class) {
				return noMatch
			}
			i++
		}
	}
	return noMatch
}

// repeat matches a class with a quantifier, and then the rest of the pattern.
func (p *matcher) repeat(i int, class string, quantifier byte, rest string, depth int) int {
	if quantifier == '-' {
		for ; ; i++ {
			if end := p.match(i, rest, depth); end != noMatch || !p.accepts(i, class) {
				return end
			}
		}
	}
	last := i
	for (quantifier != '?' || last == i) && p.accepts(last, class) {
		last++
	}
	if quantifier == '+' {
		i++
	}
	for ; last >= i; last-- {
		if end := p.match(last, rest, depth); end != noMatch {
			return end
		}
	}
	return noMatch
}

func (p *matcher) open(i int, rest string, depth int) int {
	if p.count == maxCaptures {
		p.m.fail(p.l, "too many captures")
	}
	capture := span{i, openCapture}
	if strings.HasPrefix(rest, ")") {
		capture.end = positionCapture
		rest = rest[1:]
	}
	p.captures[p.count] = capture
	p.count++
	end := p.match(i, rest, depth)
	if end == noMatch {
		p.count--
	}
	return end
}

func (p *matcher) close(i int, rest string, depth int) int {
	n := p.count - 1
	for n >= 0 && p.captures[n].end != openCapture {
		n--
	}
	if n < 0 {
		p.m.fail(p.l, "invalid pattern capture")
	}
	p.captures[n].end = i
	end := p.match(i, rest, depth)
	if end == noMatch {
		p.captures[n].end = openCapture
	}
	return end
}

func (p *matcher) balanced(i int, left, right byte) int {
	if i == len(p.subject) || p.subject[i] != left {
		return noMatch
	}
	level := 1
	for i++; i < len(p.subject); i++ {
		p.m.step(1)
		switch p.subject[i] {
		case right:
			if level--; level == 0 {
				return i + 1
			}
		case left:
			level++
		}
	}
	return noMatch
}

func (p *matcher) backReference(i, n int) int {
	if n < 0 || n >= p.count || p.captures[n].end == openCapture {
		p.m.fail(p.l, "invalid capture index")
	}
	c := p.captures[n]
	if c.end == positionCapture {
		return noMatch
	}
	p.m.scan(c.end - c.start)
	if !strings.HasPrefix(p.subject[i:], p.subject[c.start:c.end]) {
		return noMatch
	}
	return i + c.end - c.start
}

// cutClass splits off the leading character, escape or set.
func (p *matcher) cutClass(pattern string) (class, rest string) {
	n := 1
	switch pattern[0] {
	case '%':
		if n = 2; len(pattern) < n {
			p.m.fail(p.l, "malformed pattern (ends with '%%')")
		}
	case '[':
		if strings.HasPrefix(pattern, "[^") {
			n++
		}
		for first := n; n < len(pattern) && (n == first || pattern[n] != ']'); n++ {
			if pattern[n] == '%' {
				n++
			}
		}
		p.m.scan(n)
		if n++; n > len(pattern) {
			p.m.fail(p.l, "malformed pattern (missing ']')")
		}
	}
	return pattern[:n], pattern[n:]
}

// byteAt returns 0 outside the subject.
func (p *matcher) byteAt(i int) byte {
	if i < 0 || i >= len(p.subject) {
		return 0
	}
	return p.subject[i]
}

func (p *matcher) accepts(i int, class string) bool {
	p.m.step(1 + len(class)/64)
	return i < len(p.subject) && inClass(p.subject[i], class)
}

// capture returns capture n of the last match. Without captures, the first one is the whole match.
func (p *matcher) capture(n int) lua.LValue {
	p.m.step(1)
	if n == 0 && p.count == 0 {
		return lua.LString(p.subject[p.start:p.end])
	}
	if n >= p.count {
		p.m.fail(p.l, "invalid capture index")
	}
	c := p.captures[n]
	switch c.end {
	case openCapture:
		p.m.fail(p.l, "unfinished capture")
	case positionCapture:
		return lua.LNumber(c.start + 1)
	}
	return lua.LString(p.subject[c.start:c.end])
}

func (p *matcher) pushCaptures(atLeast int) int {
	count := max(p.count, atLeast)
	for n := range count {
		p.l.Push(p.capture(n))
	}
	return count
}

func inClass(c byte, class string) bool {
	switch class[0] {
	case '.':
		return true
	case '%':
		return inEscape(c, class[1])
	case '[':
		set, negated := strings.CutPrefix(class[1:len(class)-1], "^")
		return inSet(c, set) != negated
	}
	return c == class[0]
}

func inSet(c byte, set string) bool {
	for found := false; set != ""; {
		switch {
		case len(set) > 1 && set[0] == '%':
			found = inEscape(c, set[1])
			set = set[2:]
		case len(set) > 2 && set[1] == '-':
			found = set[0] <= c && c <= set[2]
			set = set[3:]
		default:
			found = c == set[0]
			set = set[1:]
		}
		if found {
			return true
		}
	}
	return false
}

// inEscape reports whether c matches % followed by name, in the C locale.
func inEscape(c, name byte) bool {
	lower := toLower(c)
	letter := 'a' <= lower && lower <= 'z'
	var in bool
	switch toLower(name) {
	case 'a':
		in = letter
	case 'c':
		in = c < ' ' || c == 0x7f
	case 'd':
		in = isDigit(c)
	case 'l':
		in = letter && c == lower
	case 'p':
		in = c > ' ' && c < 0x7f && !letter && !isDigit(c)
	case 's':
		in = strings.IndexByte(whitespace, c) >= 0
	case 'u':
		in = c != lower
	case 'w':
		in = letter || isDigit(c)
	case 'x':
		in = isDigit(c) || ('a' <= lower && lower <= 'f')
	case 'z':
		in = c == 0
	default:
		return c == name
	}
	return in == (name == toLower(name)) // upper case is the complement
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
