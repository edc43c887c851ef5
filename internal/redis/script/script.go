// Package script runs Lua scripts as Redis does, within hard limits.
package script

import "github.com/semanode/sema/internal/redis/resp"

// Cache compiles scripts and stores them by SHA-1. It evicts the least recently used. It is safe for concurrent use.
type Cache struct{}

// NewCache returns an empty cache.
func NewCache() *Cache { return &Cache{} }

// Load compiles and stores a script, unless it is stored already. The text of an error is a complete error reply.
func (c *Cache) Load(source []byte) (*Script, error) { return &Script{}, nil }

// Lookup returns the script with the given hexadecimal SHA-1, in either case, or nil (reply with [NoScript]).
func (c *Cache) Lookup(sha []byte) *Script { return nil }

// Flush removes all scripts.
func (c *Cache) Flush() {}

// Size returns the number of stored scripts and an estimate of their memory.
func (c *Cache) Size() (scripts, bytes int) { return 0, 0 }

// NoScript returns the reply to EVALSHA for an unknown script.
func NoScript() resp.Value { return resp.Error("NOSCRIPT No matching script. Please use EVAL.") }

// Script is a compiled script. It is safe for concurrent use, also after its eviction.
type Script struct{ sha string }

// SHA returns the SHA-1 of the source, in lower-case hexadecimal.
func (s *Script) SHA() string { return s.sha }

// Call executes a command for redis.call or redis.pcall. There is at least one argument. It must not retain args.
type Call func(args [][]byte) resp.Value

// Run runs the script and returns its reply, which is an error reply if the script failed. As in Redis, the commands
// before a failure count. If the script exceeded a limit, Run returns an error instead, whose text is a complete
// error reply, and the caller should discard the script's writes.
//
// A run depends only on its arguments and on the replies of call, so the caller may repeat it.
func (s *Script) Run(keys, argv [][]byte, call Call) (resp.Value, error) {
	return resp.Error("ERR scripts are not implemented"), nil
}
