package servecmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/semanode/sema/cluster"
	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/transport/tlsfiles"
)

// serveTLS holds the TLS flags of serve and the watchers of their files.
type serveTLS struct {
	cert, key, clientCA       string
	peerCert, peerKey, peerCA string

	open    []*tlsfiles.Files
	clients *tlsfiles.Files // the element of open that is presented to clients, or nil
}

func addServeTLS(cmd *cobra.Command, cfg *cluster.Config) *serveTLS {
	flags := cmd.Flags()
	t := &serveTLS{}
	flags.StringVar(&t.cert, "tls-cert", "", "enable TLS for clients with this certificate `FILE`")
	flags.StringVar(&t.key, "tls-key", "", "key `FILE` for --tls-cert")
	flags.StringVar(&t.clientCA, "tls-client-ca", "",
		"require client certificates signed by this CA `FILE`; with\n--access-file, a client may present an access token instead")
	flags.StringVar(&t.peerCA, "peer-tls-ca", "", "enable mutual TLS between nodes and verify them against this CA `FILE`")
	flags.StringVar(&t.peerCert, "peer-tls-cert", "",
		"certificate `FILE` presented to other nodes; must include the name\nnode.sema (default --tls-cert)")
	flags.StringVar(&t.peerKey, "peer-tls-key", "", "key `FILE` for --peer-tls-cert (default --tls-key)")
	flags.BoolVar(&cfg.Insecure, "insecure", false,
		"allow remote connections without TLS or authentication; anyone who\ncan reach the ports has full access")
	flags.BoolVar(&cfg.InsecureTokens, "insecure-tokens", false,
		"accept access tokens from remote clients without TLS, which exposes\nthem to eavesdropping; requires --access-file, and is not implied\nby --insecure")
	return t
}

// apply opens the files that the flags name and adds them to cfg. Call close even after an error.
func (t *serveTLS) apply(cfg *cluster.Config, logger hclog.Logger) error {
	var errs []error
	open := func(what string, c tlsfiles.Config) *tlsfiles.Files {
		c.Logger = logger.Named("tls")
		files, err := tlsfiles.Open(c)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", what, err))
			return nil
		}
		t.open = append(t.open, files)
		return files
	}
	switch {
	case t.cert != "" || t.key != "":
		server := tlsfiles.Config{Cert: t.cert, Key: t.key, CA: t.clientCA, Use: tlsfiles.Server, Optional: cfg.AccessFile != ""}
		if files := open("TLS for clients (--tls-cert, --tls-key, --tls-client-ca)", server); files != nil {
			cfg.TLS = files.Server()
			t.clients = files
		}
	case t.clientCA != "":
		errs = append(errs, exit.Usagef("--tls-client-ca requires --tls-cert and --tls-key"))
	}
	peer := tlsfiles.Config{Cert: t.peerCert, Key: t.peerKey, CA: t.peerCA, Use: tlsfiles.Node}
	if peer.Cert == "" && peer.Key == "" {
		peer.Cert = t.cert
		peer.Key = t.key
	}
	switch {
	case t.peerCA != "":
		if files := open("TLS between nodes (--peer-tls-cert, --peer-tls-key, --peer-tls-ca)", peer); files != nil {
			cfg.PeerTLS = files.Current
		}
	case t.peerCert != "" || t.peerKey != "":
		errs = append(errs, exit.Usagef("--peer-tls-cert and --peer-tls-key require --peer-tls-ca"))
	}
	cfg.Host.TLSFilesRejected = t.rejected
	return errors.Join(errs...)
}

// rejected reports whether the files of either port failed to reload.
func (t *serveTLS) rejected() bool { return slices.ContainsFunc(t.open, (*tlsfiles.Files).Rejected) }

// close stops watching the files.
func (t *serveTLS) close() {
	for _, files := range t.open {
		_ = files.Close() // never fails
	}
}
