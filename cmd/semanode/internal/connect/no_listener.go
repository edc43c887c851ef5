package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/lib/system/errno"
)

// The client retries refused connections, because they are normal while a node restarts. A user who has
// not started a cluster would see nothing until the timeout. So some commands probe the endpoints, and soon
// fail with the message that nothing listens there and how to start a cluster.

const (
	// NoListenerAfter is how long all endpoints must refuse connections before that is reported.
	NoListenerAfter = 1500 * time.Millisecond
	probeInterval   = 250 * time.Millisecond
)

// A NoListenerError reports that nothing listens at any address in --endpoints.
type NoListenerError struct {
	endpoints string
	unknown   string // a host name that does not resolve, if any
}

func (e *NoListenerError) Error() string {
	at := e.endpoints
	if e.unknown != "" {
		at += fmt.Sprintf(" (unknown host %q)", e.unknown)
	}
	return fmt.Sprintf(`no node is listening at %s: start a local cluster with "semanode dev", or set --endpoints or $%s`,
		at, settings.EnvName("endpoints"))
}

// WatchListeners probes the endpoints while a request runs, unless the command should keep trying (see [FailsFast]).
// If nothing listens, it cancels the returned context. The caller must pass the request's error to finish, which stops
// the probe and returns the error to report.
func (r *Flags) WatchListeners(ctx context.Context, cmd *cobra.Command) (_ context.Context, finish func(error) error) {
	// With --rpc-timeout, the user chose how long to try. With a proxy, only that can reach the endpoints.
	if !FailsFast(cmd) || cmd.Flags().Changed("rpc-timeout") || r.Proxy {
		return ctx, func(err error) error { return err }
	}
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.warning.mu.Lock()
		defer r.warning.mu.Unlock()
		if absent := findNoListener(ctx, r.Endpoints); absent != nil {
			r.warning.done = true
			cancel(absent)
		}
	}()
	return ctx, func(err error) error {
		cancel(nil)
		<-done
		if absent, ok := errors.AsType[*NoListenerError](context.Cause(ctx)); ok && errors.Is(err, sema.ErrNoLeader) {
			if ignored := settings.UnknownVariables(cmd.Root(), os.Environ()); len(ignored) > 0 { // such as $SEMANODE_ENDPOINT
				return fmt.Errorf("%w\n%s", absent, strings.Join(ignored, "\n"))
			}
			return absent
		}
		return err
	}
}

// FailsFast reports whether cmd gives up if nothing listens. It does if its purpose is to inspect the
// cluster, or if it uses the default endpoint. A command that waits for a lock or holds one keeps
// trying.
func FailsFast(cmd *cobra.Command) bool {
	if cmd.Name() == "status" || cmd.Name() == "ui" || cmd.Name() == "history" {
		return true
	}
	return !cmd.Flags().Changed("endpoints") && !cmd.Flags().Changed("wait") && !cmd.Flags().Changed("token")
}

// findNoListener returns an error if, for [NoListenerAfter], every endpoint refused connections or did
// not resolve. It returns nil as soon as one endpoint behaves otherwise, or ctx is done.
func findNoListener(ctx context.Context, endpoints string) *NoListenerError {
	absent := &NoListenerError{endpoints: endpoints}
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for range NoListenerAfter / probeInterval {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		absent.unknown = ""
		for endpoint := range strings.SplitSeq(endpoints, ",") {
			addr, err := hostport.Endpoint(endpoint)
			if err != nil {
				return nil // the client reports it
			}
			dialer := net.Dialer{Timeout: NoListenerAfter}
			conn, err := dialer.DialContext(ctx, "tcp", addr)
			if err == nil {
				conn.Close()
			}
			if name, ok := errors.AsType[*net.DNSError](err); ok && name.IsNotFound {
				absent.unknown = name.Name
			} else if !errno.Is(err, syscall.ECONNREFUSED) {
				return nil
			}
		}
	}
	return absent
}
