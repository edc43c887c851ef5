package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semanode/sema"
	"github.com/semanode/sema/internal/lib/telemetry/asynclog"
)

// lifecycle is the state of a node's goroutines and of its shutdown.
type lifecycle struct {
	cancel context.CancelFunc // stops the node's goroutines
	wg     sync.WaitGroup     // waits for them

	started atomic.Bool // set once all of the node's components exist

	closeOnce   sync.Once
	closing     chan struct{} // closed when Close or Kill is called
	stopOnce    sync.Once
	stopping    chan struct{} // closed when the node begins to shut down
	stopNowOnce sync.Once
	stopNow     chan struct{} // closed after Kill or a fatal error: the shutdown must not wait for calls or other nodes
	abortOnce   sync.Once
	aborted     chan struct{} // closed to abandon all waits for Raft
	done        chan struct{} // closed when the node has shut down
	closeErr    error         // set before done is closed

	causeMu sync.Mutex // guards cause
	cause   error      // the first error passed to fail
}

const (
	// drainTimeout is how long Close waits for calls in flight.
	drainTimeout = 5 * time.Second
	// abortTimeout is how long an immediate shutdown waits for the disk, which may hang forever.
	abortTimeout = 2 * time.Second
	// closeTimeout is the time limit for a graceful shutdown. Together with abortTimeout it is below
	// the 30 s after which Kubernetes kills the process.
	closeTimeout = 25 * time.Second
	// logTimeout is how long a stopped node waits for the logger to write its last lines.
	logTimeout = 500 * time.Millisecond
)

// Close shuts the node down gracefully: it transfers leadership, completes the requests in flight
// and stops all goroutines. If the disk or anything else hangs, Close returns after at most 30
// seconds, but the goroutines remain and the directory stays locked. Close is idempotent, and every
// call returns the errors of the shutdown.
func (n *Node) Close() error {
	n.closeOnce.Do(func() { close(n.closing) })
	n.stopOnce.Do(func() { close(n.stopping) })
	<-n.done
	return n.closeErr
}

// Kill stops the node immediately, as if its process had crashed: leadership is not transferred,
// connections break, and requests in flight get no response. Everything that was acknowledged is on
// disk. Kill is for tests and demonstrations.
func (n *Node) Kill() {
	n.closeOnce.Do(func() { close(n.closing) })
	n.stopImmediately()
	<-n.done
}

// Done returns a channel that is closed when the node has stopped, whether by Close, Kill or a
// fatal error. The program may then exit and be restarted.
//
// If the node stops with [ErrDataMissing] and cannot write the marker that blocks bootstrapping, a
// restart would grant held locks again. The node then serves no requests and [Node.Err] returns the
// error, but the channel stays open until the marker is written, the data is back, or Close or Kill
// is called.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the fatal error that stopped the node, such as a failed or stalled disk or a log
// entry that cannot be applied. It returns nil while the node is running and after a normal Close.
func (n *Node) Err() error {
	select {
	case <-n.stopping:
		n.causeMu.Lock()
		defer n.causeMu.Unlock()
		return n.cause
	default:
		return nil
	}
}

// isRunning reports whether the node has started and has not begun to shut down.
func (n *Node) isRunning() bool {
	select {
	case <-n.stopping:
		return false
	default:
		return n.started.Load()
	}
}

func (n *Node) closedError() error {
	if err := n.Err(); err != nil {
		return fmt.Errorf("%w: %w", sema.ErrClosed, err)
	}
	return sema.ErrClosed
}

// fail shuts the node down because of a fatal error, cutting short any graceful shutdown. It does not
// block, so it can be called from anywhere.
func (n *Node) fail(cause error) {
	first := n.setCause(cause)
	n.stopImmediately()
	if first { // logged last, so that a slow logger does not delay the shutdown
		n.log.Error("fatal error, shutting down", "cause", cause)
	}
}

// stopImmediately begins a shutdown that waits neither for calls nor for other nodes, or cuts a graceful one short.
func (n *Node) stopImmediately() {
	n.stopNowOnce.Do(func() { close(n.stopNow) })
	n.stopOnce.Do(func() { close(n.stopping) })
}

// setCause records the first fatal error, and reports whether cause is the first.
func (n *Node) setCause(cause error) bool {
	n.causeMu.Lock()
	defer n.causeMu.Unlock()
	if cause == nil || n.cause != nil {
		return false
	}
	n.cause = cause
	return true
}

// supervise waits for a request to stop, and shuts the node down.
func (n *Node) supervise() {
	defer close(n.done)
	defer asynclog.Flush(logTimeout, n.cfg.Logger, n.cfg.AuditLogger)
	<-n.stopping
	n.shutdownWithinLimit()
	n.directoryCheck.awaitSafeRestart()
}

// shutdownWithinLimit calls shutdown and sets closeErr. If the shutdown must be immediate or takes too long, it stops
// waiting for the disk.
func (n *Node) shutdownWithinLimit() {
	finished := make(chan error, 1)
	go func() { finished <- n.shutdown() }()
	select {
	case n.closeErr = <-finished:
		return
	case <-n.stopNow:
	case <-time.After(closeTimeout):
		n.stopImmediately()
	}
	n.abort()
	select {
	case n.closeErr = <-finished:
	case <-time.After(abortTimeout):
		n.closeErr = errors.New("cannot stop the node: its disk is not responding")
	}
}

// abort abandons all waits for Raft and closes the node's connections, so that another node is elected.
func (n *Node) abort() {
	n.abortOnce.Do(func() { close(n.aborted) })
	_ = n.trans.Close() // first, so that Raft does not log the closed listener as an error
	_ = n.mux.Close()   // the connections are closed even if this returns an error
}

// shutdown stops all components, in an order in which none waits for another that has already stopped.
func (n *Node) shutdown() error {
	n.setServing(false)
	select {
	case <-n.stopNow:
		n.abort()
	default:
		n.resign()
	}
	n.stopServers()
	n.watches.Close()
	n.cancel() // ends the term as leader, which waits for its last entry
	err := n.releaseAll()
	n.wg.Wait()
	return err
}

// releaseAll releases everything that open acquired, even if open failed partway.
func (n *Node) releaseAll() error {
	var errs []error
	if n.collector != nil {
		n.cfg.Metrics.Unregister(n.collector)
	}
	if n.raft != nil {
		if err := n.raft.Stop(n.mux.Close); err != nil {
			errs = append(errs, fmt.Errorf("raft: %w", err))
		}
		n.abortOnce.Do(func() { close(n.aborted) }) // Raft has stopped and completes no more futures
	}
	if n.trans != nil {
		n.trans.CloseStreams()
		errs = append(errs, n.trans.Close())
	}
	if n.peers != nil {
		errs = append(errs, n.peers.Close())
	}
	if n.grpcLis != nil && n.clientServer == nil { // otherwise the server has closed the listener
		errs = append(errs, n.grpcLis.Close())
	}
	if n.mux != nil {
		errs = append(errs, n.mux.Close())
	}
	n.cfg.Host.Close()
	if n.trans != nil {
		n.trans.Wait()
	}
	if n.raft != nil {
		n.raft.CloseLog()
	}
	if n.history != nil { // while the directory is still locked
		n.closeHistory()
	}
	if n.disk != nil {
		errs = append(errs, n.disk.Close())
	}
	if n.access != nil { // only now that all servers have stopped
		n.access.Close()
	}
	return errors.Join(errs...)
}
