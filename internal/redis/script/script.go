// Package script runs Lua scripts as Redis 7 does, within hard limits.
//
// It uses the parser, compiler and virtual machine of gopher-lua, which has no memory limit. Three measures bound
// a run:
//
//   - The syntax tree is rewritten so that every operation that can allocate more than a few bytes first calls a
//     function that counts them (rewrite.go).
//   - None of gopher-lua's libraries is loaded. The functions in this package count their own work.
//   - The virtual machine polls a context before each instruction, and that context counts the steps (machine.go).
//
// Scripts have no metatables, coroutines, cjson, cmsgpack, struct, bit, math.random, or functions that load code.
package script

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"

	lua "github.com/yuin/gopher-lua"

	"github.com/semanode/sema/internal/redis/resp"
)

// The limits of a script's source.
const (
	MaxSourceBytes = 64 << 10
	maxTokens      = 4096 // compile time is quadratic in the number of constants
	maxNesting     = 128
	maxFunctions   = 64
	maxUpvalues    = 60 // as in Lua 5.1
)

// The limits of a run. The scripts of lock libraries take about 100 steps and 1 kB.
const (
	maxSteps      = 50_000  // instructions, and work of similar cost in library functions
	maxMemory     = 2 << 20 // bytes allocated, including garbage
	maxCalls      = 256     // of redis.call and redis.pcall
	maxCallDepth  = 128     // within one pcall
	maxStackSlots = 2048    // within one pcall
	maxPcallDepth = 8
	maxArrayLen   = 1024
	maxReplyBytes = 256 << 10
	maxReplyDepth = 32
)

// LimitError reports that a script exceeded a limit. Its text is a complete error reply.
type LimitError struct {
	Max  int
	Unit string
}

func (e *LimitError) Error() string {
	return fmt.Sprintf("ERR script exceeded the limit of %d %s", e.Max, e.Unit)
}

// NoScript returns the reply to EVALSHA for an unknown script.
func NoScript() resp.Value { return resp.Error("NOSCRIPT No matching script. Please use EVAL.") }

// Script is a compiled script. It is safe for concurrent use, also after its eviction.
type Script struct {
	sha     string
	proto   *lua.FunctionProto
	longest int // length of the longest string constant
	size    int // estimated memory
}

// SHA returns the SHA-1 of the source, in lower-case hexadecimal.
func (s *Script) SHA() string { return s.sha }

// Call executes a command for redis.call or redis.pcall. There is at least one argument. It must not retain args or
// their bytes.
type Call func(args [][]byte) resp.Value

// Run runs the script and returns its reply, which is an error reply if the script failed. As in Redis, the commands
// before a failure count. If the script exceeded a limit ([*LimitError]) or the interpreter failed, Run returns an
// error instead, whose text is a complete error reply, and the caller should discard the script's writes.
//
// A run depends only on its arguments and on the replies of call, so the caller may repeat it.
func (s *Script) Run(keys, argv [][]byte, call Call) (resp.Value, error) {
	m := machines.Get().(*machine)
	reply, err := m.execute(s, keys, argv, call)
	if err == nil { // an aborted run can leave the interpreter in any state
		m.reset()
		machines.Put(m)
	}
	return reply, err
}

// digest is a SHA-1 in lower-case hexadecimal.
type digest [2 * sha1.Size]byte

func digestOf(data []byte) (d digest) {
	sum := sha1.Sum(data)
	hex.Encode(d[:], sum[:])
	return d
}
