package workload

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/testkit/oracle"
	"github.com/semanode/sema/testcluster/internal/respconn"
)

// The scripts with which Redis lock libraries renew and release a lock.
const (
	extendScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2]) end return 0`
	unlockScript = `if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) end return 0`
)

// redisTimeout is how long a worker waits for a reply. It exceeds the gateway's own timeout.
const redisTimeout = 8 * time.Second

// redisWorker competes for the names of the other workers as a Redis lock library does. Package redisload
// tests the gateway's other commands.
type redisWorker struct {
	*Worker // for its configuration, recorder and random choices; it has no Go client
	dial    func(context.Context) (net.Conn, error)
}

// RunRedisWorker uses locks through the gateway that dial connects to, until stop is done.
func RunRedisWorker(stop context.Context, cfg Config, id string, dial func(context.Context) (net.Conn, error),
	rec *oracle.Recorder, seed uint64) {
	w := redisWorker{Worker: NewWorker(cfg, id, nil, rec, seed, stop), dial: dial}
	for w.pause(w.Think) {
		ttl := (w.Timeout + time.Duration(w.chance.Int64N(int64(3*w.Timeout)))).Truncate(time.Millisecond)
		op := w.newAcquire(oracle.Acquire, w.Name(w.chance.IntN(w.Semaphores)), ttl)
		op.Terms = sema.Terms{}
		if op.Token = w.acquire(op); op.Token != 0 {
			w.hold(op)
		}
	}
}

func (w *redisWorker) begin(op oracle.Op) *oracle.Call {
	op.Client = w.id
	op.Protocol = oracle.OverRedis
	op.Patience = redisTimeout
	return w.rec.Begin(op)
}

// acquire sets the key and reads its token. It returns 0 if it got none.
func (w *redisWorker) acquire(op oracle.Op) uint64 {
	call := w.begin(op)
	reply, err := w.do("SET", op.Name, op.Owner, "NX", "PX", milliseconds(op.Timeout))
	if err == nil && reply.Kind == resp.KindNull {
		err = sema.ErrHeld
	}
	if err != nil {
		RecordResult(call, sema.Info{}, err)
		return 0
	}
	switch reply, err = w.do("SEMA.TOKEN", op.Name, op.Owner); {
	case err != nil:
		call.End(oracle.Unknown, sema.Info{}, errors.New(err.Error()))
	case reply.Kind != resp.KindInt: // the lock is gone already
		call.End(oracle.Unknown, sema.Info{}, sema.ErrHeld)
	default:
		call.End(oracle.OK, sema.Info{Status: sema.Acquired, Name: op.Name, Owner: op.Owner, Token: uint64(reply.Int)}, nil)
	}
	return uint64(reply.Int)
}

// hold may renew a lock, and usually releases it.
func (w *redisWorker) hold(lock oracle.Op) {
	for w.chance.IntN(3) > 0 && w.pause(lock.Timeout/3) {
		if w.change(oracle.Touch, extendScript, lock) == oracle.Failed {
			break
		}
	}
	if w.pause(lock.Timeout/3) && w.chance.IntN(10) > 0 {
		w.change(oracle.Release, unlockScript, lock)
	}
}

// change runs a script on a lock.
func (w *redisWorker) change(kind oracle.Kind, script string, lock oracle.Op) oracle.Outcome {
	call := w.begin(oracle.Op{Kind: kind, Name: lock.Name, Token: lock.Token})
	reply, err := w.do("EVAL", script, "1", lock.Name, lock.Owner, milliseconds(lock.Timeout))
	if err == nil && reply.Int == 0 {
		err = sema.ErrHeld // not ErrNotHeld: the gateway hides an expired lock that other protocols still report
	}
	return RecordResult(call, sema.Info{}, err)
}

// do sends a command on a new connection, which no earlier fault can have broken. It translates an error
// reply, and the lack of a reply, to an error of package sema.
func (w *redisWorker) do(args ...string) (resp.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), redisTimeout)
	defer cancel()
	conn, err := w.dial(ctx)
	if err != nil {
		return resp.Value{}, fmt.Errorf("connecting to the gateway: %w", err)
	}
	defer func() { _ = conn.Close() }() // a fault may have reset it
	reply, err := respconn.New(conn, redisTimeout).Do(args...)
	switch {
	case err != nil:
		return resp.Value{}, &sema.OutcomeUnknownError{Cause: err}
	case !reply.IsError():
		return reply, nil
	case strings.Contains(reply.Str, (&sema.CutoffError{Reason: sema.Revoked}).Error()):
		return resp.Value{}, &sema.CutoffError{Reason: sema.Revoked}
	case strings.Contains(reply.Str, "nothing was changed"):
		return resp.Value{}, errors.New(reply.Str)
	}
	return resp.Value{}, &sema.OutcomeUnknownError{Cause: errors.New(reply.Str)}
}

func milliseconds(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
