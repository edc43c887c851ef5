package redis

import (
	"context"
	"errors"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/redis/resp"
)

// command is a Redis command. It has either run or prepare.
type command struct {
	name       string
	arity      int // as in keyspace.Command
	run        func(c *conn, args [][]byte) resp.Value
	prepare    func(c *conn, args [][]byte) *job
	beforeAuth bool // allowed without authentication
	inMulti    multiRule
}

// multiRule is what happens to a command between MULTI and EXEC.
type multiRule uint8

const (
	queuedIfJob multiRule = iota // any other command is rejected
	queued
	immediate
)

// commands holds all commands by their lower-case names.
var commands = func() map[string]command {
	all := make(map[string]command)
	for _, c := range []command{
		{name: "auth", arity: -2, run: (*conn).auth, beforeAuth: true},
		{name: "hello", arity: -1, run: (*conn).hello, beforeAuth: true},
		{name: "quit", arity: -1, run: (*conn).quit, beforeAuth: true, inMulti: immediate},
		{name: "ping", arity: -1, run: (*conn).ping, inMulti: queued},
		{name: "echo", arity: 2, run: (*conn).echo, inMulti: queued},
		{name: "select", arity: 2, run: (*conn).selectDB},
		{name: "client", arity: -2, run: (*conn).client},
		{name: "info", arity: -1, run: (*conn).info},
		{name: "cluster", arity: -2, run: (*conn).cluster},
		{name: "eval", arity: -3, prepare: (*conn).eval},
		{name: "evalsha", arity: -3, prepare: (*conn).evalSHA},
		{name: "script", arity: -2, run: (*conn).script},
		{name: "multi", arity: 1, run: (*conn).multi, inMulti: immediate},
		{name: "exec", arity: 1, prepare: (*conn).exec, inMulti: immediate},
		{name: "discard", arity: 1, run: (*conn).discard, inMulti: immediate},
		{name: "watch", arity: -2, prepare: (*conn).watch, inMulti: immediate},
		{name: "unwatch", arity: 1, run: (*conn).unwatch, inMulti: queued},
	} {
		all[c.name] = c
	}
	for name, keyed := range keyspace.Commands {
		all[name] = command{name: name, arity: keyed.Arity, prepare: func(_ *conn, args [][]byte) *job {
			return newJob(args[2:], func(tx *keyspace.Tx) resp.Value { return keyed.Run(tx, args) })
		}}
	}
	return all
}()

// queues reports whether a command must wait for EXEC.
func (c *conn) queues(command command) bool { return c.tx.open && command.inMulti != immediate }

// execute runs a command that prepareJobs does not accept, and returns its reply.
func (c *conn) execute(args [][]byte) (reply resp.Value) {
	start := time.Now()
	command, known := keyspace.Lookup(commands, args[0])
	switch {
	case !known:
		reply = c.reject(resp.Errorf("ERR unknown command '%.64s': %s", args[0], keyspace.Supported))
	case !keyspace.MatchesArity(command.arity, args):
		reply = c.reject(arityError(command.name))
	case !c.authenticated && !command.beforeAuth:
		reply = resp.Error("NOAUTH Authentication required.")
	case c.queues(command):
		reply = c.enqueue(command, args)
	default:
		reply = command.run(c, args)
	}
	c.server.metrics.executed(command.name, reply.IsError(), time.Since(start))
	return reply
}

func arityError(command string) resp.Value {
	return resp.Error("ERR " + keyspace.ArityError(command).Error())
}

// codeUnknown starts the error reply for a command that may have taken effect. The connection stays open, because
// libraries repeat a command after a disconnect, and a repeated SET NX would look like a refusal. For the same
// reason the code is none of those that libraries retry.
const codeUnknown = "UNKNOWN"

// classify returns the Redis error code and the metric label for an error from a job.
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
