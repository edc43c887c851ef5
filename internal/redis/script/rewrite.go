package script

import (
	"fmt"
	"slices"
	"strconv"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// The global functions that rewritten code calls (operators.go). Their names are not identifiers, so a script can
// neither call nor shadow them.
const (
	opAlloc  = "(alloc)"
	opConcat = "(concat)"
	opSet    = "(set)"
	opKey    = "(key)"
	opSpread = "(spread)"
	opBound  = "(bound)"
)

// rewriter replaces the operations that allocate with calls that count the memory first:
//
//	a .. b .. c        (concat)(a, b, c)
//	t[k] = v           (set)(t, k, v)
//	x = {[k] = v, f()} (alloc)(size); x = {[(key)(k)] = v, (spread)(0, f())}
//	x = function() end (alloc)(size); x = function() end
//
// It also avoids the constructs that gopher-lua compiles incorrectly; testdata/replies.txt has an example of each.
type rewriter struct {
	depth     int
	size      int // bytes that the tables and closures of the current statement need
	names     int // identifiers so far
	functions int // so far
	err       error
}

// enter reports whether the tree may be one level deeper. If so, the caller must call leave.
func (r *rewriter) enter() bool {
	if r.depth == maxNesting {
		r.err = &LimitError{maxNesting, "syntax levels"}
		return false
	}
	r.depth++
	return true
}

func (r *rewriter) leave() { r.depth-- }

func (r *rewriter) block(stmts []ast.Stmt) []ast.Stmt {
	if !r.enter() {
		return nil
	}
	defer r.leave()
	outer := r.size
	var out []ast.Stmt
	for _, s := range stmts {
		r.size = 0
		s = r.stmt(s)
		out = append(append(out, r.alloc(s)...), s)
	}
	r.size = outer
	return out
}

// alloc returns the statement, if any, that counts r.size.
func (r *rewriter) alloc(pos ast.PositionHolder) []ast.Stmt {
	if r.size == 0 {
		return nil
	}
	return []ast.Stmt{at(pos, &ast.FuncCallStmt{Expr: callOp(pos, opAlloc, intExpr(pos, r.size))})}
}

func (r *rewriter) stmt(stmt ast.Stmt) ast.Stmt {
	switch s := stmt.(type) {
	case *ast.AssignStmt:
		r.exprs(s.Lhs)
		r.exprs(s.Rhs)
		return assign(s)
	case *ast.LocalAssignStmt:
		r.exprs(s.Exprs)
		// gopher-lua treats "local f = function" like "local function f", for which alone it sets the last line.
		if len(s.Exprs) == 1 && s.LastLine() == 0 {
			if _, ok := s.Exprs[0].(*ast.FunctionExpr); ok {
				s.Exprs = append(s.Exprs, at(s, &ast.NilExpr{}))
			}
		}
	case *ast.FuncCallStmt:
		s.Expr = r.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = r.block(s.Stmts)
	case *ast.WhileStmt:
		exit := at(s, &ast.IfStmt{
			Condition: at(s, &ast.UnaryNotOpExpr{Expr: s.Condition}),
			Then:      []ast.Stmt{at(s, &ast.BreakStmt{})},
		})
		s.Condition = at(s, &ast.TrueExpr{})
		s.Stmts = r.loopBody(s, slices.Insert(s.Stmts, 0, ast.Stmt(exit)))
	case *ast.RepeatStmt:
		s.Condition = r.expr(s.Condition)
		s.Stmts = append(r.alloc(s), r.loopBody(s, s.Stmts)...) // each iteration evaluates the condition
	case *ast.IfStmt:
		s.Condition = r.expr(s.Condition)
		s.Then = r.block(s.Then)
		s.Else = r.block(s.Else)
	case *ast.NumberForStmt:
		s.Init = r.bound(s.Init, "initial value")
		s.Limit = r.bound(s.Limit, "limit")
		s.Step = r.bound(s.Step, "step")
		s.Stmts = r.loopBody(s, s.Stmts)
	case *ast.GenericForStmt:
		// gopher-lua leaves the control variable uninitialized in "for k, v in next, t".
		r.exprs(s.Exprs)
		local := at(s, &ast.LocalAssignStmt{Exprs: s.Exprs})
		s.Exprs = []ast.Expr{declare(local), declare(local), declare(local)}
		s.Stmts = r.loopBody(s, s.Stmts)
		return at(s, &ast.DoBlockStmt{Stmts: []ast.Stmt{local, s}})
	case *ast.FuncDefStmt:
		target := s.Name.Func
		if target == nil {
			target = at(s, &ast.AttrGetExpr{Object: s.Name.Receiver, Key: at(s, &ast.StringExpr{Value: s.Name.Method})})
			s.Func.ParList.Names = slices.Insert(s.Func.ParList.Names, 0, "self")
		}
		return r.stmt(at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}}))
	case *ast.ReturnStmt:
		r.exprs(s.Exprs)
	}
	return stmt
}

// loopBody rewrites a block and starts it with an instruction that has no effect. gopher-lua computes a wrong target
// for a backward jump that lands on another jump, as in "for k in pairs(t) do break end".
func (r *rewriter) loopBody(loop ast.Stmt, stmts []ast.Stmt) []ast.Stmt {
	local := at(loop, &ast.LocalAssignStmt{Exprs: []ast.Expr{at(loop, &ast.TrueExpr{})}})
	variable := declare(local)
	before := r.functions
	stmts = r.block(stmts)
	if r.functions > before {
		// A break closes upvalues only if a function refers to a variable of the loop's own block. Add one that never runs.
		capture := at(loop, &ast.FunctionExpr{
			ParList: &ast.ParList{},
			Stmts:   []ast.Stmt{at(loop, &ast.ReturnStmt{Exprs: []ast.Expr{variable}})},
		})
		r.countFunction()
		stmts = slices.Insert(stmts, 0, ast.Stmt(at(loop, &ast.IfStmt{
			Condition: at(loop, &ast.FalseExpr{}),
			Then:      []ast.Stmt{at(loop, &ast.ReturnStmt{Exprs: []ast.Expr{capture}})},
		})))
	}
	return slices.Insert(stmts, 0, ast.Stmt(local))
}

func (r *rewriter) countFunction() {
	if r.functions++; r.functions > maxFunctions {
		r.err = &LimitError{maxFunctions, "functions"}
	}
}

// declare adds a temporary variable to local and returns it.
func declare(local *ast.LocalAssignStmt) ast.Expr {
	name := fmt.Sprintf("(%d)", len(local.Names))
	local.Names = append(local.Names, name)
	return at(local, &ast.IdentExpr{Value: name})
}

// assign rewrites an assignment whose expressions are rewritten already. A multiple assignment evaluates everything
// into temporary variables and then assigns from right to left.
func assign(s *ast.AssignStmt) ast.Stmt {
	if len(s.Lhs) == 1 {
		if field, ok := s.Lhs[0].(*ast.AttrGetExpr); ok {
			args := append([]ast.Expr{field.Object, field.Key}, s.Rhs...)
			return at(s, &ast.FuncCallStmt{Expr: callOp(s, opSet, args...)})
		}
		// gopher-lua can skip the store in "variable = a and b", or store an intermediate result.
		if _, logical := s.Rhs[0].(*ast.LogicalOpExpr); len(s.Rhs) == 1 && !logical {
			return s
		}
	}
	local := at(s, &ast.LocalAssignStmt{})
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			local.Exprs = append(local.Exprs, field.Object, field.Key)
			field.Object = declare(local)
			field.Key = declare(local)
		}
	}
	local.Exprs = append(local.Exprs, s.Rhs...)
	var stmts []ast.Stmt
	for _, target := range s.Lhs {
		stmts = append(stmts, assign(at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{declare(local)}})))
	}
	stmts = append(stmts, local)
	slices.Reverse(stmts)
	return at(s, &ast.DoBlockStmt{Stmts: stmts})
}

// bound converts a bound of a numeric for loop, because gopher-lua rejects strings such as ARGV[1] there.
func (r *rewriter) bound(e ast.Expr, what string) ast.Expr {
	if _, literal := e.(*ast.NumberExpr); literal || e == nil {
		return r.expr(e)
	}
	return callOp(e, opBound, r.expr(e), at(e, &ast.StringExpr{Value: what}))
}

func (r *rewriter) exprs(list []ast.Expr) {
	for i, e := range list {
		list[i] = r.expr(e)
	}
}

func (r *rewriter) expr(expr ast.Expr) ast.Expr {
	if expr == nil || !r.enter() {
		return expr
	}
	defer r.leave()
	switch e := expr.(type) {
	case *ast.IdentExpr:
		r.names++
	case *ast.NumberExpr:
		n, ok := parseNumber(e.Value)
		if !ok {
			r.err = compileError(nil, fmt.Errorf("%s:%d: malformed number near '%.80s'", chunkName, e.Line(), e.Value))
		}
		e.Value = strconv.FormatFloat(n, 'e', -1, 64) // gopher-lua would read 0010 as octal
	case *ast.AttrGetExpr:
		e.Object = r.expr(e.Object)
		e.Key = r.expr(e.Key)
	case *ast.TableExpr:
		r.table(e)
	case *ast.FuncCallExpr:
		e.Func = r.expr(e.Func)
		e.Receiver = r.expr(e.Receiver)
		r.exprs(e.Args)
	case *ast.LogicalOpExpr:
		e.Lhs = r.expr(e.Lhs)
		e.Rhs = r.expr(e.Rhs)
	case *ast.RelationalOpExpr:
		e.Lhs = r.expr(e.Lhs)
		e.Rhs = r.expr(e.Rhs)
	case *ast.ArithmeticOpExpr:
		e.Lhs = r.expr(e.Lhs)
		e.Rhs = r.expr(e.Rhs)
	case *ast.StringConcatOpExpr:
		return r.concat(e)
	case *ast.UnaryMinusOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryNotOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.UnaryLenOpExpr:
		e.Expr = r.expr(e.Expr)
	case *ast.FunctionExpr:
		r.countFunction()
		before := r.names
		e.Stmts = r.block(e.Stmts)
		r.size += closureSize + upvalueSize*min(r.names-before, maxUpvalues)
	}
	return expr
}

func (r *rewriter) concat(e *ast.StringConcatOpExpr) ast.Expr {
	operands := []ast.Expr{e.Lhs}
	for {
		next, ok := e.Rhs.(*ast.StringConcatOpExpr)
		if !ok {
			break
		}
		e = next
		operands = append(operands, next.Lhs)
	}
	operands = append(operands, single(e.Rhs))
	r.exprs(operands)
	return callOp(e, opConcat, operands...)
}

func (r *rewriter) table(e *ast.TableExpr) {
	r.size += tableSize
	elements := 0
	for i, field := range e.Fields {
		field.Key, field.Value = r.expr(field.Key), r.expr(field.Value)
		spreads := i == len(e.Fields)-1 && isMultiple(field.Value)
		if elements >= lua.FieldsPerFlush && (field.Key != nil || spreads) { // gopher-lua can overwrite the elements
			r.err = &LimitError{lua.FieldsPerFlush - 1, "elements before a key or call in a table constructor"}
		}
		switch {
		case field.Key != nil:
			if i == elements { // the first field with a key
				r.size += hashSize
			}
			r.size += entrySize
			field.Value = single(field.Value)
			if _, constant := field.Key.(*ast.StringExpr); !constant {
				field.Key = callOp(field.Key, opKey, field.Key)
			}
		case spreads:
			spread := callOp(e, opSpread, intExpr(e, elements), field.Value)
			spread.AdjustRet = false
			field.Value = spread
		default:
			elements++
			r.size += elementSize
		}
	}
	if elements > maxArrayLen {
		r.err = errArrayLen
	}
}

// isMultiple reports whether e can yield any number of values.
func isMultiple(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.FuncCallExpr:
		return !e.AdjustRet
	case *ast.Comma3Expr:
		return !e.AdjustRet
	}
	return false
}

// single makes e yield exactly one value, as parentheses do.
func single(expr ast.Expr) ast.Expr {
	switch e := expr.(type) {
	case *ast.FuncCallExpr:
		e.AdjustRet = true
	case *ast.Comma3Expr:
		e.AdjustRet = true
	}
	return expr
}

func callOp(pos ast.PositionHolder, op string, args ...ast.Expr) *ast.FuncCallExpr {
	return at(pos, &ast.FuncCallExpr{Func: at(pos, &ast.IdentExpr{Value: op}), Args: args, AdjustRet: true})
}

func intExpr(pos ast.PositionHolder, n int) ast.Expr {
	return at(pos, &ast.NumberExpr{Value: strconv.Itoa(n)})
}

// at gives node the line of pos.
func at[N ast.PositionHolder](pos ast.PositionHolder, node N) N {
	node.SetLine(pos.Line())
	node.SetLastLine(pos.Line())
	return node
}
