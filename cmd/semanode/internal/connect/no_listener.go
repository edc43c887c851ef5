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
)

// A client goes on trying when connections are refused, as they are while a node restarts. People
// who have no cluster yet would look at a silent terminal meanwhile. So commands tell them soon that
// nothing listens there, and how to start a cluster.

const (
	// noListenerAfter is how long all nodes must have refused connections before people are told.
	NoListenerAfter = 1500 * time.Millisecond
	noListenerEvery = 250 * time.Millisecond
)

// noListenerError says that no address in --endpoints has a listener.
type NoListenerError struct {
	endpoints string
	unknown   string // a host among them that does not exist
}

func (e *NoListenerError) Error() string {
	at := e.endpoints
	if e.unknown != "" {
		at += fmt.Sprintf(" (unknown host %q)", e.unknown)
	}
	return fmt.Sprintf(`no node is listening at %s: start a local cluster with "semanode dev", or set --endpoints or $%s`,
		at, settings.EnvName("endpoints"))
}

// watchListeners finds out, beside the request, whether anybody listens at the endpoints. If nobody
// does, the context that it returns is cancelled, or, for a command that should keep trying (see
// [failsFast]), a message says what it waits for. The caller passes the error of the request to
// told, which stops the watch and returns the error to show.
func (r *Flags) WatchListeners(ctx context.Context, cmd *cobra.Command) (_ context.Context, told func(error) error) {
	if cmd.Flags().Changed("rpc-timeout") || r.Proxy { // the user said how long to try; or a proxy connects, and only it knows who listens
		return ctx, func(err error) error { return err }
	}
	ctx, cancel := context.WithCancelCause(ctx)
	looked := make(chan struct{})
	go func() {
		defer close(looked)
		switch absent := FindNoListener(ctx, r.Endpoints); {
		case absent == nil:
		case FailsFast(cmd):
			cancel(absent)
		default:
			fmt.Fprintf(cmd.ErrOrStderr(), "semanode: %v; still trying for up to %v\n", absent, r.Timeout)
		}
	}()
	return ctx, func(err error) error {
		cancel(nil)
		<-looked
		if absent := (*NoListenerError)(nil); errors.Is(err, sema.ErrNoLeader) && errors.As(context.Cause(ctx), &absent) {
			if ignored := settings.UnknownVariables(cmd.Root(), os.Environ()); len(ignored) > 0 { // such as $SEMANODE_ENDPOINT
				return fmt.Errorf("%w\n%s", absent, strings.Join(ignored, "\n"))
			}
			return absent
		}
		return err
	}
}

// failsFast reports whether the command gives up if nobody listens. It does if the user did not say
// where the cluster is, or asks just that. Whoever waits for a hold, or has one, wants it to keep
// trying.
func FailsFast(cmd *cobra.Command) bool {
	return cmd.Name() == "status" || cmd.Name() == "ui" ||
		!cmd.Flags().Changed("endpoints") && !cmd.Flags().Changed("wait") && !cmd.Flags().Changed("token")
}

// findNoListener returns an error if for [noListenerAfter] every endpoint has refused connections, or
// its host did not exist. It returns nil as soon as one endpoint does neither, or ctx ends.
func FindNoListener(ctx context.Context, endpoints string) *NoListenerError {
	absent := &NoListenerError{endpoints: endpoints}
	look := time.NewTicker(noListenerEvery)
	defer look.Stop()
	for range NoListenerAfter / noListenerEvery {
		select {
		case <-ctx.Done():
			return nil
		case <-look.C:
		}
		absent.unknown = ""
		for endpoint := range strings.SplitSeq(endpoints, ",") {
			dialer := net.Dialer{Timeout: NoListenerAfter}
			conn, err := dialer.DialContext(ctx, "tcp", strings.TrimSpace(endpoint))
			if err == nil {
				conn.Close()
			}
			if name := (*net.DNSError)(nil); errors.As(err, &name) && name.IsNotFound {
				absent.unknown = name.Name
			} else if !errors.Is(err, syscall.ECONNREFUSED) {
				return nil
			}
		}
	}
	return absent
}
