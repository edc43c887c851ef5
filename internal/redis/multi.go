package redis

import (
	"crypto/sha256"
	"slices"

	"github.com/semanode/sema/internal/redis/keyspace"
	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/wire"
)

// Limits of a transaction.
const (
	maxMultiCommands   = 64
	maxMultiBytes      = 128 << 10
	maxMultiReplyBytes = 256 << 10
)

// transaction is a connection's state from WATCH or MULTI until EXEC or DISCARD.
type transaction struct {
	watched keyspace.Watch
	// unwatched holds the keys for which WATCH returned an error and has not succeeded since, so EXEC cannot check them.
	// It is limited to one more than can be watched at once, because it can then never become empty again.
	unwatched []keyDigest

	open     bool // after MULTI
	rejected bool // a command could not be queued
	queued   []queuedCommand
	bytes    int
}

// keyDigest identifies a key, whose length has not been checked, in constant space.
type keyDigest struct {
	db  int
	sum [sha256.Size]byte
}

type queuedCommand struct {
	command
	args [][]byte
}

func (c *conn) multi([][]byte) resp.Value {
	if c.tx.open {
		return resp.Error("ERR MULTI calls can not be nested")
	}
	c.tx.open = true
	return resp.OK()
}

// enqueue adds a command to the open transaction.
func (c *conn) enqueue(command command, args [][]byte) resp.Value {
	c.tx.bytes += sizeOf(args)
	switch {
	case command.prepare == nil && command.inMulti != queued:
		return c.reject(resp.Error("ERR Command not allowed inside a transaction"))
	case len(c.tx.queued) == maxMultiCommands || c.tx.bytes > maxMultiBytes:
		c.server.metrics.limited("request")
		return c.reject(resp.Errorf("ERR transaction is too long: send at most %d commands and %d bytes", maxMultiCommands, maxMultiBytes))
	}
	c.tx.queued = append(c.tx.queued, queuedCommand{command, args})
	return resp.Simple("QUEUED")
}

// reject makes the open transaction, if any, fail at EXEC. It returns reply.
func (c *conn) reject(reply resp.Value) resp.Value {
	c.tx.rejected = c.tx.open
	return reply
}

func (c *conn) discard([][]byte) resp.Value {
	if !c.tx.open {
		return resp.Error("ERR DISCARD without MULTI")
	}
	c.tx = transaction{}
	return resp.OK()
}

// exec combines the queued commands into one job. Unlike Redis, it discards all writes if one command fails, because
// the gateway rejects commands that a client written for Redis expects to succeed.
func (c *conn) exec([][]byte) *job {
	t := c.tx
	if !t.open {
		return replyWith(resp.Error("ERR EXEC without MULTI"))
	}
	c.tx = transaction{}
	if t.rejected || len(t.unwatched) > 0 {
		return replyWith(resp.Error("EXECABORT Transaction discarded because of previous errors."))
	}
	var parts []*job
	var values [][]byte
	for _, q := range t.queued {
		if q.prepare == nil {
			parts = append(parts, replyWith(q.run(c, q.args)))
			continue
		}
		part := q.prepare(c, q.args)
		parts = append(parts, part)
		values = append(values, part.Values...)
	}
	return newJob(values, func(tx *keyspace.Tx) resp.Value {
		if !tx.Unchanged(t.watched) {
			return resp.NullArray()
		}
		replies := make([]resp.Value, len(parts))
		size := 0
		for i, part := range parts {
			if replies[i] = part.Run(tx); replies[i].IsError() {
				return resp.Error("EXECABORT Transaction discarded because of: " + replies[i].Str)
			}
			if size += replies[i].Size(); size > maxMultiReplyBytes {
				return resp.Errorf("EXECABORT Transaction discarded because its reply is larger than %d bytes.", maxMultiReplyBytes)
			}
		}
		return resp.Array(replies...)
	})
}

func (c *conn) watch(args [][]byte) *job {
	if c.tx.open {
		return replyWith(resp.Error("ERR WATCH inside MULTI is not allowed"))
	}
	var watched keyspace.Watch
	j := newJob(nil, func(tx *keyspace.Tx) resp.Value {
		var err error
		if watched, err = tx.Watch(c.tx.watched, args[1:]); err != nil {
			return resp.Error("ERR " + err.Error())
		}
		return resp.OK()
	})
	j.done = func(reply resp.Value) {
		if !reply.IsError() {
			c.tx.watched = watched
		}
		for _, name := range args[1:] {
			key := keyDigest{c.db, sha256.Sum256(name)}
			switch i := slices.Index(c.tx.unwatched, key); {
			case reply.IsError() && i < 0 && len(c.tx.unwatched) <= wire.MaxSwapSteps:
				c.tx.unwatched = append(c.tx.unwatched, key)
			case !reply.IsError() && i >= 0:
				c.tx.unwatched = slices.Delete(c.tx.unwatched, i, i+1)
			}
		}
	}
	return j
}

func (c *conn) unwatch([][]byte) resp.Value {
	c.tx = transaction{}
	return resp.OK()
}
