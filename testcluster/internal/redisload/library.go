package redisload

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/testcluster/internal/respconn"
)

// The scripts take a value and a TTL in milliseconds. lockAll and extend change all keys or none.
var scripts = map[kind]string{
	lockAll: `for _, k in ipairs(KEYS) do if redis.call("exists", k) == 1 then return false end end
for _, k in ipairs(KEYS) do redis.call("set", k, ARGV[1], "px", ARGV[2]) end
return "OK"`,
	extend: `for _, k in ipairs(KEYS) do if redis.call("get", k) ~= ARGV[1] then return false end end
for _, k in ipairs(KEYS) do if redis.call("pttl", k) ~= -2 then redis.call("pexpire", k, ARGV[2]) end end
return "OK"`,
	unlock: `local n = 0
for _, k in ipairs(KEYS) do if redis.call("get", k) == ARGV[1] then n = n + redis.call("del", k) end end
return n`,
}

// Library behaves like a Redis lock library behind a load balancer: each connection goes to a random gateway.
type Library struct {
	worker
	dial     func(context.Context, string) (net.Conn, error)
	gateways []string
	conn     *respconn.Conn // nil while disconnected

	connections int // that RunPipelines has opened
}

// NewLibrary returns a client that records its calls in h.
func NewLibrary(h *History, name string, seed uint64, dial func(context.Context, string) (net.Conn, error), gateways []string) *Library {
	return &Library{worker: newWorker(h, name, seed), dial: dial, gateways: gateways}
}

// Run works until ctx is done.
func (l *Library) Run(ctx context.Context) {
	defer l.disconnect()
	for l.pause(ctx, 300*time.Millisecond) {
		if l.oneIn(5) { // use all gateways, so that each has outdated guesses
			l.disconnect()
		}
		switch o := l.newOp(get); l.chance.IntN(10) {
		case 0, 1: // mostly aimed at native locks, because deleting the others would leave few to expire
			if owner := l.call(ctx, o).reply; strings.HasPrefix(owner, nativePrefix) || l.oneIn(8) {
				l.call(ctx, o.as(del))
			}
		case 2, 3, 4:
			o.keys = l.chance.Perm(groupSize)
			l.cycle(ctx, o.as(lockAll))
		case 5:
			o.ttl = 0
			fallthrough
		default:
			l.cycle(ctx, o.as(setNX))
		}
	}
}

// cycle tries to take a lock, uses it for a while, and usually releases it.
func (l *Library) cycle(ctx context.Context, lock op) {
	switch l.call(ctx, lock).reply {
	case replyOK:
		for !l.oneIn(4) && l.pause(ctx, 500*time.Millisecond) {
			o := lock.as([]kind{get, token, extend}[l.chance.IntN(3)])
			if o.kind != extend {
				o.keys = o.keys[l.chance.IntN(len(o.keys)):][:1]
			}
			o.ttl = l.newTTL() // may be shorter than before
			l.call(ctx, o)
		}
		if l.oneIn(8) {
			return
		}
	case replyNil:
		if l.oneIn(2) { // some libraries release after every failed try
			return
		}
	}
	l.call(ctx, lock.as(unlock))
}

// ReadAll reads every key that was ever used, so that the history shows which locks survived. The cluster must be healthy.
func (l *Library) ReadAll() {
	defer l.disconnect()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	for group := range l.groups() {
		for key := range groupSize {
			for !l.call(ctx, op{client: l.name, kind: get, group: group, keys: []int{key}}).answered() {
				if ctx.Err() != nil {
					l.fail(fmt.Errorf("no gateway returned %s after all faults had ended", keyName(group, key)))
					return
				}
			}
		}
	}
}

// call performs an operation. If that fails, call reads until a gateway responds again or ctx is done, which
// limits the number of writes with an unknown outcome.
func (l *Library) call(ctx context.Context, o op) op {
	o = l.record(o, l.send)
	for last := o; !last.answered() && l.pause(ctx, 300*time.Millisecond); {
		last = o.as(get)
		last.keys = last.keys[:1]
		last = l.record(last, l.send)
	}
	return o
}

func (l *Library) send(o *op) {
	if l.connect() != nil {
		o.reply = replyFailed
		return
	}
	if l.conn.Send(o.command()...) != nil {
		o.reply = replyUnknown
		l.disconnect()
		return
	}
	l.receive(o)
}

func (l *Library) receive(o *op) {
	v, err := l.conn.Receive()
	switch {
	case err != nil:
		o.reply = replyUnknown
		l.disconnect()
	case v.IsError():
		if o.reply = errorReply(v.Str); o.reply == "" {
			o.reply = replyUnknown
			l.fail(fmt.Errorf("%v: unexpected error %q", o, v.Str))
		}
	case v.Kind == resp.KindNull:
		o.reply = replyNil
	case v.Kind == resp.KindInt && o.kind == token:
		o.reply = replyOK
		o.token = uint64(v.Int)
	case v.Kind == resp.KindInt:
		o.reply = strconv.FormatInt(v.Int, 10)
	default:
		o.reply = v.Str
	}
}

// errorReply returns the reply that an error stands for, or "" if no fault explains the error.
func errorReply(message string) string {
	switch {
	case strings.Contains(message, "native Sema client"):
		return replyNative
	case strings.HasPrefix(message, "UNKNOWN "):
		return replyUnknown
	case strings.HasPrefix(message, "TRYAGAIN nothing was changed"), strings.HasPrefix(message, "OOM nothing was changed"):
		return replyFailed
	}
	return ""
}

func (o op) command() []string {
	var keys []string
	for _, k := range o.keys {
		keys = append(keys, keyName(o.group, k))
	}
	ttl := strconv.FormatInt(o.ttl.Milliseconds(), 10)
	switch {
	case scripts[o.kind] != "":
		return append(append([]string{"EVAL", scripts[o.kind], strconv.Itoa(len(keys))}, keys...), o.value, ttl)
	case o.kind == setNX && o.ttl == 0:
		return []string{"SET", keys[0], o.value, "NX"}
	case o.kind == setNX:
		return []string{"SET", keys[0], o.value, "NX", "PX", ttl}
	case o.kind == token:
		return []string{string(token), keys[0], o.value}
	}
	return []string{string(o.kind), keys[0]}
}

func (l *Library) connect() error {
	if l.conn == nil {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		c, err := l.dial(ctx, l.gateways[l.chance.IntN(len(l.gateways))])
		if err != nil {
			return err
		}
		l.conn = respconn.New(c, callTimeout)
	}
	return nil
}

func (l *Library) disconnect() {
	if l.conn != nil {
		_ = l.conn.Close() // a fault may have reset it
		l.conn = nil
	}
}
