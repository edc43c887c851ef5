//go:build linux

// Package driver runs a driver process and implements the suite's side of the protocol.
package driver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema/tests/conformance/internal/poll"
	"github.com/semanode/sema/tests/conformance/internal/proc"
	"github.com/semanode/sema/tests/conformance/protocol"
)

// Config describes how to start a driver.
type Config struct {
	Name string
	Args []string // the executable and its arguments
	Env  []string // added to the environment
	// RequireHTTP2 is for a client that starts with HTTP/1.1 and must then switch to HTTP/2.
	RequireHTTP2 bool
	// StartsWithHTTP1 is for a client that starts with HTTP/1.1, over which a node can report that it requires TLS.
	StartsWithHTTP1 bool
	// RejectHTTP2 puts the driver behind proxies that accept only HTTP/1.1.
	RejectHTTP2 bool
	// DriftMargin returns the part of a TTL that the client reserves for clock drift.
	DriftMargin func(ttl time.Duration) time.Duration
	// DefaultWindDown returns the wind-down of a lock that does not set one.
	DefaultWindDown func(ttl time.Duration) time.Duration
	// AlwaysQueues is for a client without a single try. Its driver joins the queue, and gives up once it has a position.
	AlwaysQueues bool
	// ProcessPerLock is for a client that keeps no state from one acquisition to the next.
	ProcessPerLock bool
}

// Driver is a running driver process. Its methods are safe for concurrent use.
type Driver struct {
	*proc.Process
	logPath  string
	features []protocol.Feature
	replies  chan protocol.Event // events that belong to no acquisition
	done     chan struct{}       // closed when the driver's output ends
	err      error               // why it ended; valid once done is closed

	mayExit atomic.Bool // set by Shutdown, Terminate and Crash

	sendMu  sync.Mutex
	encoder *json.Encoder

	handlers sync.Map // from the ID of an acquisition to its func(protocol.Event)
}

// Start starts a driver and waits until it is ready. The caller must call Close, unless there is an error.
func Start(ctx context.Context, cfg Config, logPath string) (*Driver, error) {
	cmd := proc.Command(cfg.Args[0], cfg.Args[1:]...)
	cmd.Env = append(cmd.Env, cfg.Env...)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	// Reaping the process would close the pipe of cmd.StdoutPipe, even before its last events have been read.
	stdout, driverEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	cmd.Stdout = driverEnd
	process, err := proc.Start(cmd, logPath)
	_ = driverEnd.Close() // the driver has its own copy
	if err != nil {
		_ = stdout.Close()
		return nil, fmt.Errorf("start driver: %w", err)
	}
	d := &Driver{
		Process: process,
		logPath: logPath,
		replies: make(chan protocol.Event, 1),
		done:    make(chan struct{}),
		encoder: json.NewEncoder(stdin),
	}
	go func() {
		defer close(d.done)
		defer stdout.Close()
		d.err = d.dispatch(stdout)
	}()
	ready, err := d.reply(ctx, protocol.EventReady)
	if err != nil {
		d.Close()
		return nil, fmt.Errorf("start driver: %w", err)
	}
	d.features = ready.Features
	return d, nil
}

// Close kills the driver.
func (d *Driver) Close() {
	d.Kill()
	<-d.done
}

// Wait blocks until the driver exits or violates the protocol, and returns the reason. It returns nil if the driver
// exits after Shutdown, Terminate or Crash.
func (d *Driver) Wait() error {
	<-d.done
	return d.err
}

// Exited returns a channel that is closed once the driver has exited and all its events have been handled.
func (d *Driver) Exited() <-chan struct{} { return d.done }

// Shutdown starts the driver's shutdown sequence, and does not wait for it.
func (d *Driver) Shutdown() error {
	d.mayExit.Store(true)
	return d.Send(protocol.Command{Op: protocol.OpShutdown})
}

// Terminate sends SIGTERM and waits for the driver to exit. Its last events may arrive later.
func (d *Driver) Terminate(ctx context.Context) error {
	d.mayExit.Store(true)
	return d.Stop(ctx)
}

// Crash kills the driver, and does not count that as a failure.
func (d *Driver) Crash() {
	d.mayExit.Store(true)
	d.Close()
}

// Log returns what the driver has written to standard error so far.
func (d *Driver) Log() (string, error) {
	log, err := os.ReadFile(d.logPath)
	return string(log), err
}

// Supports reports whether the driver has a feature.
func (d *Driver) Supports(f protocol.Feature) bool { return slices.Contains(d.features, f) }

// Send sends a command.
func (d *Driver) Send(cmd protocol.Command) error {
	d.sendMu.Lock()
	defer d.sendMu.Unlock()
	return d.encoder.Encode(cmd)
}

// Acquire sends a command with an ID, such as an acquire, and passes its events to handle, which must not block.
func (d *Driver) Acquire(cmd protocol.Command, handle func(protocol.Event)) error {
	d.handlers.Store(cmd.ID, handle)
	return d.Send(cmd)
}

// Ping waits until the driver has responded from the thread that runs its blocks.
func (d *Driver) Ping(ctx context.Context) error {
	if err := d.Send(protocol.Command{Op: protocol.OpPing}); err != nil {
		return err
	}
	_, err := d.reply(ctx, protocol.EventPong)
	return err
}

// Slew makes the client's clock run slow by ppm parts per million, and returns how far behind it is so far.
func (d *Driver) Slew(ctx context.Context, ppm int) (lag time.Duration, err error) {
	if err := d.Send(protocol.Command{Op: protocol.OpSlew, PPM: ppm}); err != nil {
		return 0, err
	}
	slewed, err := d.reply(ctx, protocol.EventSlewed)
	return slewed.Lag.Duration(), err
}

// Watch makes a client close a watch during a read, and waits until both the read and the close have ended.
func (d *Driver) Watch(ctx context.Context, client string) error {
	return d.WatchUntil(ctx, client, "")
}

// ErrWatchFailed means that the client has ended a watch with an error.
var ErrWatchFailed = errors.New("the watch failed")

// WatchUntil is like Watch. Unless name is empty, the client keeps the watch open until it reports that lock.
func (d *Driver) WatchUntil(ctx context.Context, client, name string) error {
	if err := d.Send(protocol.Command{Op: protocol.OpWatch, Client: client, Name: name}); err != nil {
		return err
	}
	watched, err := d.reply(ctx, protocol.EventWatched)
	if watched.Error != "" {
		return fmt.Errorf("%w: %s", ErrWatchFailed, watched.Error)
	}
	return err
}

func (d *Driver) reply(ctx context.Context, want protocol.EventType) (protocol.Event, error) {
	ctx, cancel := context.WithTimeout(ctx, poll.Patience)
	defer cancel()
	select {
	case event := <-d.replies:
		if event.Type != want {
			return event, fmt.Errorf("the driver sent %q, want %q", event.Type, want)
		}
		return event, nil
	case <-d.done:
		return protocol.Event{}, d.err
	case <-ctx.Done():
		return protocol.Event{}, fmt.Errorf("wait for %q from the driver: %w", want, ctx.Err())
	}
}

func (d *Driver) dispatch(output io.Reader) error {
	for decoder := json.NewDecoder(output); ; {
		var event protocol.Event
		if err := decoder.Decode(&event); errors.Is(err, io.EOF) {
			if d.mayExit.Load() {
				return nil
			}
			return errors.New("the driver exited")
		} else if err != nil {
			return fmt.Errorf("read from the driver: %w", err)
		}
		if handle, ok := d.handlers.Load(event.ID); ok {
			handle.(func(protocol.Event))(event)
			continue
		}
		select {
		case d.replies <- event:
		default:
			return fmt.Errorf("unexpected event from the driver: %+v", event)
		}
	}
}
