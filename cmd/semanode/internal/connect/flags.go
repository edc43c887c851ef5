// Package connect defines the flags of commands that call a cluster, and creates a client from them.
package connect

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

const DefaultEndpoint = "127.0.0.1:7362"

// request has the flags that all commands share which call a cluster: where to connect, for how
// long to try, and how to print the answer.
type Flags struct {
	Endpoints string
	tls       requestTLS
	tokenFile string
	Proxy     bool
	Timeout   time.Duration
	Printer   func() output.Printer // nil unless the command has --output
}

// addRequest adds the flags of a request to a command.
func AddFlags(cmd *cobra.Command) *Flags {
	r := &Flags{}
	r.AddEndpoints(cmd)
	cmd.Flags().DurationVar(&r.Timeout, "rpc-timeout", 10*time.Second, "how long to retry a request")
	r.Printer = settings.AddOutput(cmd)
	return r
}

// addEndpoints adds the flags for the addresses of nodes and for TLS.
func (r *Flags) AddEndpoints(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.Endpoints, "endpoints", DefaultEndpoint,
		"node addresses, `HOST:PORT,...`; one reachable node is enough")
	r.tls.add(cmd)
	cmd.Flags().StringVar(&r.tokenFile, "token-file", "", "access token `FILE`, reloaded on change; overrides $"+settings.AuthTokenEnv)
	cmd.Flags().BoolVar(&r.Proxy, "use-proxy", false, "connect through $HTTPS_PROXY, subject to $NO_PROXY")
}

// connect returns a client of the cluster. It does not wait for a connection.
func (r *Flags) Open() (*Conn, error) {
	if r.Timeout <= 0 {
		return nil, settings.Invalid("rpc-timeout", r.Timeout, "more than 0")
	}
	endpoints := strings.Split(r.Endpoints, ",")
	for i, e := range endpoints {
		endpoints[i] = strings.TrimSpace(e)
	}
	cfg := client.Config{Endpoints: endpoints, UseProxy: r.Proxy}
	files, err := r.tls.apply(&cfg)
	if err != nil {
		return nil, err
	}
	if err := r.identify(&cfg); err != nil {
		return nil, errors.Join(err, files())
	}
	c, err := client.New(cfg)
	if err != nil {
		return nil, errors.Join(err, files())
	}
	return &Conn{c, files}, nil
}

// identify adds the access token to the configuration, if there is one.
func (r *Flags) identify(cfg *client.Config) error {
	if r.tokenFile == "" {
		cfg.Token = settings.Unquote(os.Getenv(settings.AuthTokenEnv))
		return nil
	}
	cfg.TokenSource = client.TokenFile(r.tokenFile)
	_, err := cfg.TokenSource() // so that a missing file is reported now, and not as the cause of each failed try
	return err
}

// ask calls a function with a client, and with a context that ends after --rpc-timeout.
func (r *Flags) Do(cmd *cobra.Command, ask func(ctx context.Context, c *client.Client) error) error {
	c, err := r.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), r.Timeout)
	defer cancel()
	ctx, told := r.WatchListeners(ctx, cmd)
	return told(ask(ctx, c.Client))
}
