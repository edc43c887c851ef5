package keyspace

import (
	"errors"
	"fmt"
	"time"

	"github.com/semanode/sema/internal/redis/resp"
)

// A gateway error is one that Redis would not have returned, such as for an unsupported command or a value that is too
// long. A script that was written for Redis does not expect it, and may take the error table of redis.pcall for
// success. Such an error therefore fails the script, unless [Tx.OnlyReleased] shows that it did no harm.

var errUnknownCommand = fmt.Errorf("%s: %s", "Unknown Redis command called from script", Supported)

var errNoDatabase = errors.New("DB index is out of range")

// scriptCommands holds the commands that only scripts can call.
var scriptCommands = map[string]Command{
	"publish":  {3, publish},
	"select":   {2, selectDB},
	"spublish": {3, publish},
}

// selectDB changes the database until [Tx.EndScript].
func selectDB(tx *Tx, args [][]byte) (resp.Value, error) {
	db, ok := ParseInt(args[0])
	switch {
	case !ok:
		return resp.Value{}, errNotInteger
	case db < 0:
		return resp.Value{}, errNoDatabase
	case db >= Databases: // Redis can be configured to have more
		return resp.Value{}, tx.unsupported(errNoDatabase)
	}
	tx.db = int(db)
	return resp.OK(), nil
}

// publish returns the number of receivers. It is 0, because no client can subscribe at the gateway.
func publish(*Tx, [][]byte) (resp.Value, error) { return resp.Int(0), nil }

// lockingCommands holds the commands with which a script may acquire or extend a lock on Redis, whether or not the
// gateway supports them.
var lockingCommands = map[string]struct{}{
	"set": {}, "setnx": {}, "setex": {}, "psetex": {}, "getset": {}, "mset": {}, "msetnx": {}, "msetex": {},
	"hsetnx": {}, "rename": {}, "renamenx": {}, "copy": {}, "move": {}, "restore": {},
	"expire": {}, "pexpire": {}, "expireat": {}, "pexpireat": {}, "persist": {}, "getex": {},
	"select": {}, // if it fails, the following commands use the locks of another database
}

// scriptState is the state of the current script.
type scriptState struct {
	callerDB      int // the database to restore when the script ends
	firstErr      error
	commandFailed bool // the current command has had a gateway error
	lockingFailed bool // so has a command that may have been meant to acquire or extend a lock
}

// lockState is the part of a key that a script can change.
type lockState struct {
	exists bool
	owner  string
	ttl    time.Duration
}

func (k *key) state() lockState { return lockState{k.exists, k.owner, k.ttl} }

// deleted reports whether the current script has deleted the key.
func (k *key) deleted() bool { return k.beforeScript.exists && !k.exists }

// BeginScript must be called before each script. A transaction can contain several, and other commands.
func (tx *Tx) BeginScript() {
	tx.script = scriptState{callerDB: tx.db}
	for _, k := range tx.keys {
		k.beforeScript = k.state()
		k.deletedEarly = false
	}
}

// EndScript must be called after each script. As in Redis, a script's SELECT does not affect later commands.
func (tx *Tx) EndScript() { tx.db = tx.script.callerDB }

// Call runs a command for a script.
func (tx *Tx) Call(args [][]byte) resp.Value {
	command, ok := Lookup(Commands, args[0])
	if !ok {
		command, ok = Lookup(scriptCommands, args[0])
	}
	if !ok { // Redis probably has the command
		command = Command{Arity: -1, run: unknownCommand}
		tx.unknown.add(loggedName(args[0]))
	}
	if !MatchesArity(command.Arity, args) {
		return resp.Error("ERR Wrong number of args calling Redis command from script")
	}
	tx.script.commandFailed = false
	reply := command.Run(tx, args)
	if tx.script.commandFailed && tx.mayLock(args) {
		tx.script.lockingFailed = true
	}
	return reply
}

func unknownCommand(tx *Tx, _ [][]byte) (resp.Value, error) {
	return resp.Value{}, tx.unsupported(errUnknownCommand)
}

// mayLock reports whether a command may be meant to acquire or extend a lock. That includes any command on a key that
// the script has deleted, because it may replace the lock with one of another type.
func (tx *Tx) mayLock(args [][]byte) bool {
	if _, ok := Lookup(lockingCommands, args[0]); ok {
		return true
	}
	if len(args) < 2 {
		return false
	}
	name, err := lockName(tx.db, args[1])
	if err != nil {
		return false
	}
	for _, k := range tx.keys {
		if k.name == name {
			return k.deleted()
		}
	}
	return false
}

// unsupported records err, which may be nil, as a gateway error and returns it.
func (tx *Tx) unsupported(err error) error {
	if err == nil {
		return nil
	}
	tx.script.commandFailed = true
	if tx.script.firstErr == nil {
		tx.script.firstErr = err
		for _, k := range tx.keys {
			k.deletedEarly = k.deleted()
		}
	}
	return err
}

// GatewayError returns the first error of the current script that Redis would not have returned, or nil.
func (tx *Tx) GatewayError() error { return tx.script.firstErr }

// OnlyReleased reports whether the current script, which has had a gateway error, is a release that did not depend on
// it. The script must have deleted a key, and must not have acquired or extended a lock or failed to do so. A key that
// it deleted after the error must have had one of the values, which are the script's arguments.
func (tx *Tx) OnlyReleased(values [][]byte) bool {
	if tx.script.lockingFailed {
		return false
	}
	released := false
	for _, k := range tx.keys {
		if k.exists && k.state() != k.beforeScript {
			return false
		}
		if !k.deleted() {
			continue
		}
		// The script may have taken the error for proof that another client's lock is its own, or is stale.
		if !k.deletedEarly && !containsOwner(values, k.beforeScript.owner) {
			return false
		}
		released = true
	}
	return released
}
