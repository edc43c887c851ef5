package redis

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/redis/resp"
	"github.com/semanode/sema/internal/testkit/fakenode"
	"github.com/semanode/sema/internal/wire"
)

// memory is a [Backend] without a cluster.
type memory struct {
	fakenode.Default
	mu     sync.Mutex
	locks  map[string]wire.KeyState
	token  uint64
	swaps  int
	paused time.Duration                   // by which its clock is behind
	hook   func(ctx context.Context) error // runs before each swap
	// intercept, if not nil, runs after hook, and its error is the result of the swap.
	intercept func(req wire.SwapRequest) error
	decided   map[sema.Attempt]bool // the outcomes of attempts, without LowestOpen
	written   []string              // the names of all applied writes, in order
}

func (m *memory) Swap(ctx context.Context, req wire.SwapRequest) (wire.SwapResult, error) {
	m.mu.Lock()
	hook := m.hook
	intercept := m.intercept
	m.mu.Unlock()
	if hook != nil {
		if err := hook(ctx); err != nil {
			return wire.SwapResult{}, err
		}
	}
	if err := req.Validate(); err != nil {
		return wire.SwapResult{}, err
	}
	if intercept != nil {
		if err := intercept(req); err != nil {
			return wire.SwapResult{}, err
		}
	}
	return m.apply(req), nil
}

func newMemory() *memory {
	return &memory{locks: map[string]wire.KeyState{}, decided: map[sema.Attempt]bool{}}
}

func (m *memory) apply(req wire.SwapRequest) (result wire.SwapResult) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.swaps++
	now := time.Now().Add(-m.paused).UnixNano()
	result.Applied = true
	for _, step := range req.Steps {
		if lock := m.locks[step.Name]; lock.Left > 0 && lock.Deadline <= now {
			delete(m.locks, step.Name)
		}
		lock := m.locks[step.Name]
		wrongDeadline := step.Deadline != 0 && step.Deadline != lock.Deadline
		changesNative := lock.Native && step.Action != wire.SwapCheck
		if lock.Token != step.Token || wrongDeadline || changesNative {
			result.Applied = false
		}
	}
	req.Attempt.LowestOpen = 0
	if outcome, ok := m.decided[req.Attempt]; ok {
		defer func() { result.Applied = outcome }()
		result.Applied = false
	} else if !req.Attempt.Client.IsZero() {
		m.decided[req.Attempt] = result.Applied
	}
	for _, step := range req.Steps {
		lock := m.locks[step.Name]
		if result.Applied && step.Action != wire.SwapCheck {
			m.written = append(m.written, step.Name)
			switch step.Action {
			case wire.SwapGrant:
				m.token++
				lock.Token = m.token
				lock.Owner = step.Owner
				fallthrough
			case wire.SwapSetTTL:
				lock.Left = step.TTL
				lock.Deadline = now + int64(step.TTL)
			case wire.SwapEnd:
				lock = wire.KeyState{}
			}
			m.locks[step.Name] = lock
		}
		if lock.Left > 0 {
			lock.Left = time.Duration(lock.Deadline - now)
		}
		result.Keys = append(result.Keys, lock)
	}
	return result
}

func (m *memory) edit(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

func (m *memory) setHook(hook func(context.Context) error) { m.edit(func() { m.hook = hook }) }

func (m *memory) setIntercept(fn func(wire.SwapRequest) error) { m.edit(func() { m.intercept = fn }) }

func (m *memory) put(name string, lock wire.KeyState) { m.edit(func() { m.locks[name] = lock }) }

// block makes swaps wait until release is called. A swap whose context is done first has no effect.
func (m *memory) block() (release func()) {
	released := make(chan struct{})
	m.setHook(func(ctx context.Context) error {
		select {
		case <-released:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	return func() { close(released) }
}

// gateway is a Server, and the listener for its in-memory connections.
type gateway struct {
	*Server
	t       *testing.T
	cluster *memory
	sockets chan net.Conn
}

type pipeListener struct {
	net.Listener
	sockets <-chan net.Conn
	ctx     context.Context
	cancel  context.CancelFunc
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case socket := <-l.sockets:
		return socket, nil
	case <-l.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (l pipeListener) Close() error {
	l.cancel()
	return nil
}

// run runs a test in virtual time.
func run(t *testing.T, config Config, test func(t *testing.T, g *gateway)) {
	synctest.Test(t, func(t *testing.T) { test(t, start(t, config, newMemory())) })
}

func start(t *testing.T, config Config, cluster *memory) *gateway {
	config.Backend = cluster
	server, err := Open(config)
	if err != nil {
		t.Fatal(err)
	}
	g := &gateway{server, t, cluster, make(chan net.Conn)}
	listener := pipeListener{sockets: g.sockets}
	listener.ctx, listener.cancel = context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- server.Serve(listener) }()
	t.Cleanup(func() {
		if err := errors.Join(server.Close(), <-served); err != nil {
			t.Error(err)
		}
		if left := server.queuedBytes.Load(); left != 0 {
			t.Errorf("%d bytes still count as queued", left)
		}
	})
	return g
}

type client struct {
	net.Conn
	t  *testing.T
	in *bufio.Reader
}

func (g *gateway) dial() *client {
	near, far := net.Pipe()
	g.sockets <- far
	synctest.Wait()
	return &client{near, g.t, bufio.NewReader(near)}
}

func (c *client) send(args ...string) {
	c.t.Helper()
	elems := make([]resp.Value, len(args))
	for i, arg := range args {
		elems[i] = resp.Bulk(arg)
	}
	if _, err := c.Write(resp.Append(nil, resp.Array(elems...), resp.RESP2)); err != nil {
		c.t.Fatalf("send %.40q: %v", args, err)
	}
}

// receive returns a reply with spaces for line breaks and without the lengths of strings, or "closed".
func (c *client) receive() string {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "closed"
	}
	line = strings.TrimSuffix(line, "\r\n")
	n, _ := strconv.Atoi(line[1:])
	switch line[0] {
	case '$', '=':
		if n < 0 {
			return "nil"
		}
		text := make([]byte, n+2)
		if _, err := io.ReadFull(c.in, text); err != nil {
			return "closed"
		}
		return line[:1] + strings.ReplaceAll(string(text[:n]), "\r\n", " ")
	case '%':
		n *= 2
		fallthrough
	case '*':
		for range n {
			line += " " + c.receive()
		}
	}
	return line
}

// expect checks the next reply. A final "..." in want matches anything.
func (c *client) expect(want string) {
	c.t.Helper()
	c.check("next reply", want)
}

func (c *client) check(what, want string) {
	c.t.Helper()
	got := c.receive()
	if prefix, open := strings.CutSuffix(want, "..."); got != want && (!open || !strings.HasPrefix(got, prefix)) {
		c.t.Errorf("%s: got %.200q, want %.200q", what, got, want)
	}
}

// play runs lines of the form "COMMAND ARG => reply".
func (c *client) play(dialog string) {
	c.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(dialog)) {
		command, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		c.send(strings.Fields(command)...)
		c.check(command, want)
	}
}

// eval runs a script whose first argument is its only key.
func (c *client) eval(source, want string, args ...string) {
	c.t.Helper()
	c.send(append([]string{"EVAL", source, "1"}, args...)...)
	c.check(source, want)
}
