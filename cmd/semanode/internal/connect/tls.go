package connect

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/transport/tlsfiles"
)

// tlsFlags name the files with which a client authenticates itself and verifies the nodes.
type tlsFlags struct{ ca, cert, key, serverName string }

func (t *tlsFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&t.ca, "tls-ca", "", "enable TLS and verify the nodes against this CA `FILE`")
	flags.StringVar(&t.cert, "tls-cert", "", "client certificate `FILE`, if the nodes require one")
	flags.StringVar(&t.key, "tls-key", "", "client key `FILE`")
	flags.StringVar(&t.serverName, "tls-server-name", "", "`NAME` to verify instead of the host; every node certificate includes node.sema")
}

// apply adds the TLS credentials to cfg. The files are reloaded on change until c is closed,
// because a command may run for days.
func (t *tlsFlags) apply(cfg *client.Config, c *Conn) (err error) {
	systemCAs := t.ca == "" && hostport.AllSecure(cfg.Endpoints)
	if t.ca == "" && !systemCAs {
		if t.cert != "" || t.key != "" || t.serverName != "" {
			return exit.Usagef("--tls-cert, --tls-key and --tls-server-name require --tls-ca or https:// endpoints, which enable TLS")
		}
		return nil
	}
	c.TLS, err = tlsfiles.Open(tlsfiles.Config{
		Cert: t.cert, Key: t.key, CA: t.ca, SystemCAs: systemCAs, Use: tlsfiles.Client, Logger: cfg.Logger,
	})
	if err != nil {
		return fmt.Errorf("TLS (--tls-ca, --tls-cert, --tls-key): %w", err)
	}
	cfg.Credentials = c.TLS.Credentials(t.serverName)
	return nil
}

// A Conn is a client that also owns the watcher of its TLS files.
type Conn struct {
	*client.Client
	TLS *tlsfiles.Files // nil without TLS
}

func (c *Conn) Close() error { return errors.Join(c.Client.Close(), c.closeTLS()) }

func (c *Conn) closeTLS() error {
	if c.TLS == nil {
		return nil
	}
	return c.TLS.Close()
}
