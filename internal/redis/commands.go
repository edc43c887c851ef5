package redis

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/redis/resp"
)

type command struct {
	name       string
	arity      int // as in keyspace.Command
	run        func(c *conn, args [][]byte) resp.Value
	beforeAuth bool // allowed without authentication
}

// commands holds all commands by their lower-case names.
var commands = func() map[string]command {
	all := make(map[string]command)
	for _, c := range []command{
		{"auth", -2, (*conn).auth, true},
		{"hello", -1, (*conn).hello, true},
		{"quit", -1, (*conn).quit, true},
		{"ping", -1, (*conn).ping, false},
		{"echo", 2, (*conn).echo, false},
		{"select", 2, (*conn).selectDB, false},
		{"client", -2, (*conn).client, false},
		{"info", -1, (*conn).info, false},
		{"cluster", -2, (*conn).cluster, false},
		{"eval", -3, (*conn).eval, false},
		{"evalsha", -3, (*conn).evalSHA, false},
		{"script", -2, (*conn).script, false},
	} {
		all[c.name] = c
	}
	for name, keyed := range keyspace.Commands {
		all[name] = command{name: name, arity: keyed.Arity, run: func(c *conn, args [][]byte) resp.Value {
			return c.transact(func(tx *keyspace.Tx) resp.Value { return keyed.Run(tx, args) })
		}}
	}
	return all
}()

// execute runs a command and returns its reply.
func (c *conn) execute(args [][]byte) (reply resp.Value) {
	start := time.Now()
	command, known := keyspace.Lookup(commands, args[0])
	switch {
	case !known:
		reply = resp.Errorf("ERR unknown command '%.64s': %s", args[0], keyspace.Supported)
	case !keyspace.MatchesArity(command.arity, args):
		reply = arityError(command.name)
	case !c.authenticated && !command.beforeAuth:
		reply = resp.Error("NOAUTH Authentication required.")
	default:
		reply = command.run(c, args)
	}
	c.server.metrics.executed(command.name, reply.IsError(), time.Since(start))
	return reply
}

func arityError(command string) resp.Value {
	return resp.Error("ERR " + keyspace.ArityError(command).Error())
}

// transact runs fn as a transaction on the connection's database.
func (c *conn) transact(fn func(tx *keyspace.Tx) resp.Value) resp.Value {
	ctx, cancel := context.WithTimeout(c.ctx, c.server.config.CommandTimeout)
	defer cancel()
	reply, err := c.server.keyspace.Do(ctx, c.db, fn)
	if err == nil {
		return reply
	}
	code, reason := classify(err)
	if c.ctx.Err() == nil || code == codeUnknown {
		c.server.metrics.failures.WithLabelValues(reason).Inc()
	}
	c.server.config.Logger.Debug("Redis command failed", "connection", c.id, "error", err)
	if code == codeUnknown {
		return resp.Error(code + " " + err.Error())
	}
	return resp.Error(code + " nothing was changed: " + err.Error())
}

// codeUnknown starts the error reply for a command that may have taken effect. The connection stays open, because
// libraries repeat a command after a disconnect, and a repeated SET NX would look like a refusal. For the same
// reason the code is none of those that libraries retry.
const codeUnknown = "UNKNOWN"

// classify returns the Redis error code and the metric label for an error from a transaction.
func classify(err error) (code, reason string) {
	switch {
	case errors.Is(err, sema.ErrOutcomeUnknown):
		return codeUnknown, "outcome_unknown"
	case errors.Is(err, sema.ErrDenied), errors.Is(err, sema.ErrUnauthenticated):
		return "NOPERM", "denied"
	case errors.Is(err, sema.ErrFull):
		return "OOM", "limit"
	case errors.Is(err, sema.ErrLimit):
		return "ERR", "limit"
	case errors.Is(err, keyspace.ErrContended):
		return "TRYAGAIN", "contended"
	case errors.Is(err, sema.ErrNoLeader), errors.Is(err, sema.ErrNotLeader), errors.Is(err, sema.ErrOverloaded),
		errors.Is(err, context.DeadlineExceeded):
		return "TRYAGAIN", "unavailable"
	}
	return "ERR", "other"
}
