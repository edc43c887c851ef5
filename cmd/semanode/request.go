package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
)

const defaultEndpoint = "127.0.0.1:7362"

// authTokenEnv is the variable with the access token. There is no flag for it, as everybody on the machine can
// read command lines.
const authTokenEnv = "SEMANODE_AUTH_TOKEN"

// request has the flags that all commands share which call a cluster: where to connect, for how
// long to try, and how to print the answer.
type request struct {
	endpoints string
	tls       requestTLS
	tokenFile string
	proxy     bool
	timeout   time.Duration
	printer   func() printer // nil unless the command has --output
}

// addRequest adds the flags of a request to a command.
func addRequest(cmd *cobra.Command) *request {
	r := &request{}
	r.addEndpoints(cmd)
	cmd.Flags().DurationVar(&r.timeout, "rpc-timeout", 10*time.Second, "how long to retry a request")
	r.printer = addOutput(cmd)
	return r
}

// addEndpoints adds the flags for the addresses of nodes and for TLS.
func (r *request) addEndpoints(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.endpoints, "endpoints", defaultEndpoint,
		"node addresses, `HOST:PORT,...`; one reachable node is enough")
	r.tls.add(cmd)
	cmd.Flags().StringVar(&r.tokenFile, "token-file", "", "access token `FILE`, reloaded on change; overrides $"+authTokenEnv)
	cmd.Flags().BoolVar(&r.proxy, "use-proxy", false, "connect through $HTTPS_PROXY, subject to $NO_PROXY")
}

// connect returns a client of the cluster. It does not wait for a connection.
func (r *request) connect() (*connection, error) {
	if r.timeout <= 0 {
		return nil, invalid("rpc-timeout", r.timeout, "more than 0")
	}
	endpoints := strings.Split(r.endpoints, ",")
	for i, e := range endpoints {
		endpoints[i] = strings.TrimSpace(e)
	}
	cfg := client.Config{Endpoints: endpoints, UseProxy: r.proxy}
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
	return &connection{c, files}, nil
}

// identify adds the access token to the configuration, if there is one.
func (r *request) identify(cfg *client.Config) error {
	if r.tokenFile == "" {
		cfg.Token = unquoted(os.Getenv(authTokenEnv))
		return nil
	}
	cfg.TokenSource = client.TokenFile(r.tokenFile)
	_, err := cfg.TokenSource() // so that a missing file is reported now, and not as the cause of each failed try
	return err
}

// ask calls a function with a client, and with a context that ends after --rpc-timeout.
func (r *request) ask(cmd *cobra.Command, ask func(ctx context.Context, c *client.Client) error) error {
	c, err := r.connect()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), r.timeout)
	defer cancel()
	ctx, told := r.watchListeners(ctx, cmd)
	return told(ask(ctx, c.Client))
}

// defaultOwner returns a description of this process for people who look at the hold.
func defaultOwner() string {
	who := "unknown"
	if u, err := user.Current(); err == nil {
		who = u.Username
	}
	host, err := os.Hostname()
	if err != nil {
		host = "unknown"
	}
	return fmt.Sprintf("%s@%s:%d", who, host, os.Getpid())
}
