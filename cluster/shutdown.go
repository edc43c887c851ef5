package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cluster/internal/member"
	"github.com/semanode/sema/internal/telemetry/asynclog"
)

// shutdownKind is why a node ends, which decides what it waits for.
type shutdownKind int

const (
	byClose shutdownKind = iota // Close was called: leadership is handed over, and calls under way are finished
	byKill                      // Kill was called: the node ends at once, as if the process had died
	byFault                     // the node has met a fault: it ends at once
)

const (
	// drainTimeout is how long Close waits for calls under way.
	drainTimeout = 5 * time.Second
	// abortTimeout is how long a node that ends at once waits for its disk, which may never answer.
	abortTimeout = 2 * time.Second
	// closeTimeout is how long a graceful shutdown may take, whatever does not answer. Together with abortTimeout it
	// is less than the 30 s after which Kubernetes kills the process.
	closeTimeout = 25 * time.Second
	// logTimeout is how long a node that has ended waits for the logger to take its last lines.
	logTimeout = 500 * time.Millisecond
)

// Close shuts the node down gracefully: it transfers leadership, completes the requests in flight
// and stops all goroutines. If the disk or anything else hangs, Close returns after at most 30
// seconds. It is idempotent, and every call returns the errors of the shutdown.
func (n *Node) Close() error {
	n.stop(byClose, nil)
	<-n.done
	return n.closeErr
}

// Kill stops the node immediately, as if its process had crashed: leadership is not transferred,
// connections break, and requests in flight get no response. Everything that was acknowledged is on
// disk. Kill is for tests and demonstrations.
func (n *Node) Kill() {
	n.stop(byKill, nil)
	<-n.done
}

// Done returns a channel that is closed when the node has stopped, whether by Close, Kill or a
// fatal error.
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

// closedError returns the error for calls on a node that has ended.
func (n *Node) closedError() error {
	if err := n.Err(); err != nil {
		return fmt.Errorf("%w: %w", sema.ErrClosed, err)
	}
	return sema.ErrClosed
}

// fail ends the node because of a fault. It does not wait, so it may be called from anywhere. If the node is already
// shutting down gracefully, it now ends at once.
func (n *Node) fail(err error) { n.stop(byFault, err) }

func (n *Node) stop(how shutdownKind, cause error) {
	first := n.setCause(cause)
	if how != byClose {
		n.stopNowOnce.Do(func() { close(n.stopNow) })
	}
	n.stopOnce.Do(func() { close(n.stopping) })
	if first { // logged only now, so that a slow logger does not delay the shutdown
		n.log.Error("fatal error, shutting down", "cause", cause)
	}
}

// setCause keeps the first cause and reports whether this is it.
func (n *Node) setCause(cause error) bool {
	n.causeMu.Lock()
	defer n.causeMu.Unlock()
	if cause == nil || n.cause != nil {
		return false
	}
	n.cause = cause
	return true
}

// supervise waits until the node has to end, and shuts it down. If that must be quick, or takes too long, it gives up
// waiting for a disk that may never answer.
func (n *Node) supervise() {
	defer close(n.done)
	defer asynclog.Flush(logTimeout, n.cfg.Logger, n.cfg.AuditLogger)
	<-n.stopping
	finished := make(chan error, 1)
	go func() { finished <- n.shutdown() }()
	late := time.NewTimer(closeTimeout)
	defer late.Stop()
	select {
	case n.closeErr = <-finished:
		return
	case <-n.stopNow:
	case <-late.C:
		n.stopNowOnce.Do(func() { close(n.stopNow) })
	}
	n.abort()
	select {
	case n.closeErr = <-finished:
	case <-time.After(abortTimeout):
		n.closeErr = errors.New("cannot stop the node: its disk is not responding")
	}
}

// abort ends all waiting for raft, and closes the node's connections, so that another node leads.
func (n *Node) abort() {
	n.abortOnce.Do(func() { close(n.aborted) })
	_ = n.trans.Close() // first: then raft does not log the end of its listener as an error
	_ = n.mux.Close()   // the connections are closed even if this returns an error
}

// shutdown stops everything, in an order in which nothing waits for a part that has already stopped.
func (n *Node) shutdown() error {
	n.setServing(false)
	select {
	case <-n.stopNow:
		n.abort()
	default:
		n.resign()
	}
	n.stopServers()
	n.watches.close()
	n.cancel() // ends the term as leader, which waits for its last entry
	err := n.releaseAll()
	n.wg.Wait()
	return err
}

// resign gives leadership to another node, if this one leads and there is one.
func (n *Node) resign() {
	if n.raft.State() != raft.Leader || len(n.raft.GetConfiguration().Configuration().Servers) < 2 {
		return
	}
	next, err := n.handOver(context.Background(), "")
	if err != nil {
		n.log.Info("leadership transfer failed, the remaining nodes will hold an election", "error", err)
		return
	}
	n.log.Info("transferred leadership before shutdown", "to", member.NodeID(next.ID))
}

// stopServers stops taking calls, and gives those under way up to drainTimeout to finish.
func (n *Node) stopServers() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	go func() { // ends with ctx
		select {
		case <-n.stopNow:
			cancel()
		case <-ctx.Done():
		}
	}()
	n.local.Stop()
	if n.clientServer != nil {
		n.endWaitsOverHTTP()
		n.clientServer.Stop(ctx)
	}
	if n.peerServer != nil {
		n.peerServer.Stop(ctx)
	}
	if n.doorServer != nil {
		n.doorServer.Stop()
	}
}

// releaseAll gives back everything that open has acquired, also if open has failed halfway.
func (n *Node) releaseAll() error {
	var errs []error
	n.unregister()
	if n.raft != nil {
		if err := n.raft.Stop(n.mux.Close); err != nil {
			errs = append(errs, fmt.Errorf("raft: %w", err))
		}
		n.abortOnce.Do(func() { close(n.aborted) }) // raft has stopped, and answers nobody any more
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
	if n.trans != nil {
		n.trans.Wait()
	}
	if n.raft != nil {
		n.raft.CloseLog()
	}
	if n.disk != nil {
		errs = append(errs, n.disk.Close())
	}
	n.closeAccess()
	return errors.Join(errs...)
}
