package simsql

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/semanode/sema/internal/lib/wakeup"
)

// listenInterval is how often a connection that reads without a request polls the server for notifications.
const listenInterval = 250 * time.Millisecond

// wire is the [net.Conn] of a driver that speaks PostgreSQL's protocol itself.
//
// Write only collects requests and never sleeps, because pgx reads on another goroutine after a slow write. Read runs them,
// so that the program's source lines are on the stack.
type wire struct {
	conn    *conn
	backend *backend
	address address

	end      context.CancelCauseFunc // makes all reads fail
	deadline *deadline
	written  chan struct{} // wakes a read that has no request
	nextPoll time.Time     // for notifications; only Read uses it

	// A cancel request ends waits, which lasts for one transaction or one statement outside a transaction. A statement that
	// has to wait then closes the session. Both fields are guarded by db.mu.
	waits       context.Context
	cancelWaits context.CancelFunc

	mu       sync.Mutex   // never held during a sleep
	input    bytes.Buffer // from the driver, until it forms a message
	output   bytes.Buffer // for the driver
	started  bool         // the driver has sent its startup message
	requests collector
}

// Dial returns a connection for a process's driver. It reaches the server only when the driver starts a session, which is
// closed when the process ends.
func (db *Database) Dial(p Process, network, addr string) (net.Conn, error) {
	if err := context.Cause(p.Life()); err != nil {
		return nil, err
	}
	w := &wire{backend: new(backend), address: address{network, addr}, written: make(chan struct{}, 1)}
	w.conn = db.newConn(p, w.backend)
	open, end := context.WithCancelCause(context.Background())
	w.end = end
	w.deadline = newDeadline(open)
	w.nextPoll = time.Now().Add(listenInterval)
	return w, nil
}

func (w *wire) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	defer wakeup.Signal(w.written)
	w.input.Write(p)
	for {
		accept := w.acceptMessage
		if !w.started {
			accept = w.acceptStartup
		}
		accepted, err := accept()
		if err != nil {
			return 0, err
		}
		if !accepted {
			return len(p), nil
		}
	}
}

// acceptMessage handles the next message of the input, and reports whether that was complete. w.mu must be held.
func (w *wire) acceptMessage() (accepted bool, err error) {
	if w.input.Len() < headerSize {
		return false, nil
	}
	length, err := parseLength(w.input.Bytes()[1:])
	if err != nil || w.input.Len() < 1+length {
		return false, err
	}
	m := message(w.input.Next(1 + length))
	if m.kind() == terminateMessage {
		w.end(io.EOF)
		return true, nil
	}
	reply, err := w.requests.add(m)
	if err != nil {
		return false, w.fail(fmt.Errorf("at %s, %w", w.conn.db.callSite().lines, err))
	}
	w.output.Write(reply)
	return true, nil
}

// fail ends the simulation, and returns the error for the driver.
func (w *wire) fail(cause error) error {
	err := fmt.Errorf("testcluster: Replica.DialPostgres: %w", cause)
	w.conn.process.Fail(err)
	return err
}

// Read fails after the deadline even if the response has arrived, as it does on a socket.
func (w *wire) Read(p []byte) (int, error) {
	for {
		ctx := w.deadline.context()
		if err := context.Cause(ctx); err != nil {
			return 0, err
		}
		w.mu.Lock()
		if w.output.Len() > 0 {
			defer w.mu.Unlock()
			return w.output.Read(p)
		}
		next := w.requests.next()
		isCopying := len(w.requests.partial.messages) > 0
		w.mu.Unlock()

		var err error
		switch {
		case next != nil:
			err = w.respond(ctx, next)
		case isCopying:
			w.awaitWrite(ctx, nil)
		case !w.awaitWrite(ctx, time.After(time.Until(w.nextPoll))):
			err = w.pollNotifications(ctx)
		}
		if err != nil {
			return 0, cmp.Or(context.Cause(ctx), err)
		}
	}
}

// awaitWrite waits until the driver writes or ctx is done. It returns false if the timeout comes first.
func (w *wire) awaitWrite(ctx context.Context, timeout <-chan time.Time) bool {
	select {
	case <-w.written:
	case <-ctx.Done():
	case <-timeout:
		return false
	}
	return true
}

// pollNotifications passes the notifications of LISTEN to the driver.
func (w *wire) pollNotifications(ctx context.Context) error {
	w.conn.process.AwaitResume(ctx)
	if err := w.conn.request(func() error { return w.backend.sync(nil) }); err != nil {
		return err
	}
	w.deliver(nil)
	return nil
}

// deliver passes a response to the driver, after the notifications that have arrived.
func (w *wire) deliver(response []byte) {
	db := w.conn.db
	db.mu.Lock()
	notifications := w.backend.takeNotifications()
	db.mu.Unlock()
	w.nextPoll = time.Now().Add(listenInterval)

	w.mu.Lock()
	defer w.mu.Unlock()
	w.output.Write(notifications)
	w.output.Write(response)
}

func (w *wire) Close() error {
	w.end(net.ErrClosed)
	w.deadline.set(time.Time{})
	db := w.conn.db
	db.mu.Lock()
	delete(db.wires, w.backend.key)
	db.mu.Unlock()
	return w.conn.Close()
}

func (w *wire) SetDeadline(t time.Time) error {
	w.deadline.set(t)
	return nil
}

func (w *wire) SetReadDeadline(t time.Time) error { return w.SetDeadline(t) }
func (w *wire) SetWriteDeadline(time.Time) error  { return nil }
func (w *wire) LocalAddr() net.Addr               { return address{network: w.address.network} }
func (w *wire) RemoteAddr() net.Addr              { return w.address }

// address implements [net.Addr].
type address struct {
	network, text string
}

func (a address) Network() string { return a.network }
func (a address) String() string  { return a.text }
