package keyspace

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/semanode/sema/internal/redis/resp"
)

// Errors with Redis's texts.
var (
	errSyntax     = errors.New("syntax error")
	errNotInteger = errors.New("value is not an integer or out of range")
)

// Command is a command that uses keys.
type Command struct {
	// Arity is the number of arguments, including the name. A negative number is a minimum.
	Arity int
	// run gets the arguments after the name. If it returns an error, it has written nothing.
	run func(tx *Tx, args [][]byte) (resp.Value, error)
}

// Commands holds the commands by their lower-case names. It must not be modified.
var Commands = map[string]Command{
	"get":        {2, get},
	"mget":       {-2, mget},
	"getrange":   {4, getRange},
	"exists":     {-2, exists},
	"sema.token": {3, token},
	"set":        {-3, set},
	"setnx":      {3, msetNX},
	"mset":       {-3, mset},
	"msetnx":     {-3, msetNX},
	"del":        {-2, del},
	"unlink":     {-2, del},
	"delex":      {-2, delEx},
	"delifeq":    {3, delIfEqual},
	"expire":     {-3, expire("expire", expiry{unit: 1000})},
	"pexpire":    {-3, expire("pexpire", expiry{unit: 1})},
	"pexpireat":  {-3, expire("pexpireat", expiry{unit: 1, absolute: true})},
	"persist":    {2, persist},
	"ttl":        {2, timeToLive(1000)},
	"pttl":       {2, timeToLive(1)},
}

// Supported explains, for an error reply, which commands the gateway has.
var Supported = "this is a gateway to Sema for lock libraries, and it supports only " +
	strings.ToUpper(strings.Join(slices.Sorted(maps.Keys(Commands)), ", ")) + ", and scripts that use them"

// Run runs the command with args, which start with its name and match its arity.
func (c Command) Run(tx *Tx, args [][]byte) resp.Value {
	reply, err := c.run(tx, args[1:])
	for _, k := range tx.keys {
		k.read = k.read || err == nil
	}
	if err != nil {
		return resp.Error("ERR " + err.Error())
	}
	return reply
}

// Lookup finds a name, in any case, in a table with lower-case keys of at most 16 bytes.
func Lookup[T any](table map[string]T, name []byte) (entry T, ok bool) {
	var lower [16]byte
	if len(name) > len(lower) {
		return entry, false
	}
	for i, c := range name {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		lower[i] = c
	}
	entry, ok = table[string(lower[:len(name)])]
	return entry, ok
}

// MatchesArity reports whether args fits an arity as in [Command].
func MatchesArity(arity int, args [][]byte) bool {
	if arity < 0 {
		return len(args) >= -arity
	}
	return len(args) == arity
}

// Is reports whether arg is the given ASCII keyword, in any case.
func Is(arg []byte, keyword string) bool {
	return len(arg) == len(keyword) && strings.EqualFold(string(arg), keyword)
}

// ArityError returns Redis's error for a wrong number of arguments.
func ArityError(command string) error {
	return fmt.Errorf("wrong number of arguments for '%s' command", command)
}

func boolReply(b bool) resp.Value {
	if b {
		return resp.Int(1)
	}
	return resp.Int(0)
}
