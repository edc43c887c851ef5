// Package certcmd implements the commands that create credentials: cert and token.
package certcmd

import (
	"cmp"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/lib/text/shelltext"
	"github.com/semanode/sema/internal/wire/identity"
)

const (
	caName   = "ca"
	tenYears = 10 * 365 * 24 * time.Hour
	oneYear  = 365 * 24 * time.Hour
)

func NewCert() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "cert",
		Short:      "Create TLS certificates for nodes and clients",
		SuggestFor: strings.Fields("certs certificate certificates tls pki ca"),
		Long: `Cert creates a certificate authority (CA) for a cluster and issues certificates
for its nodes and clients. You can use your own CA instead.

Nodes authenticate each other by the DNS name node.sema, in a certificate that
is valid for both server and client use. Issue that name to nodes only. The CA
key is enough to add a node to the cluster, so do not store it on the nodes.` + output.DocsLink + "docs/operating/security.md",
		Example: `  semanode cert ca
  semanode cert node n1 --host 10.0.0.1 --host n1.example.com
  semanode cert client nightly-jobs
  semanode cert show n1.pem`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return exit.Usagef("cert requires a subcommand: ca, node, client, gateway or show")
		},
	}
	cmd.AddCommand(newCertCACmd(), newCertNodeCmd(), newCertClientCmd(), newCertGatewayCmd(), newCertShowCmd())
	return cmd
}

// certFlags are the flags shared by the commands that create certificates.
type certFlags struct {
	dir       string
	ca, caKey string
	validity  time.Duration
	withCA    bool
	force     bool
	keep      bool

	replaceHosts bool // drop the hosts of the previous certificate
}

func addCertFlags(cmd *cobra.Command, validity time.Duration) *certFlags {
	f := &certFlags{}
	cmd.Flags().StringVar(&f.dir, "dir", ".", "output `DIR`, created if missing")
	cmd.Flags().DurationVar(&f.validity, "validity", validity, "certificate lifetime, 1m or more")
	cmd.Flags().BoolVar(&f.force, "force", false, "overwrite existing files")
	cmd.Flags().BoolVar(&f.keep, "keep", false,
		"keep existing files, but renew a certificate that lacks a --host,\nis in the last third of its lifetime, or is from a CA that no longer signs")
	return f
}

func (f *certFlags) addAuthority(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.ca, "ca", "", "CA certificate `FILE` (default DIR/ca.pem)")
	cmd.Flags().StringVar(&f.caKey, "ca-key", "", "CA key `FILE` (default DIR/ca-key.pem)")
	cmd.Flags().BoolVar(&f.withCA, "with-ca", false, "also copy the CA certificate into DIR")
}

func (f *certFlags) validate() error {
	if f.validity < time.Minute {
		return settings.Invalid("validity", f.validity, "1m or more")
	}
	return nil
}

func newCertCACmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "ca",
		Short:      "Create a certificate authority (CA)",
		SuggestFor: strings.Fields("authority init root"),
		Long: `Create a certificate authority: ca.pem, which nodes and clients trust, and its
signing key, ca-key.pem. Use a separate CA for each cluster.` + output.DocsLink + "docs/operating/security.md",
		Example: `  semanode cert ca`,
		Args:    cobra.NoArgs,
	}
	name := cmd.Flags().String("name", "sema", "display `NAME` of the CA")
	f := addCertFlags(cmd, tenYears)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := f.validate(); err != nil {
			return err
		}
		if kept, err := f.keepExisting(caName); err != nil {
			return err
		} else if kept {
			return f.print(cmd, caName)
		}
		from, to := pki.Valid(f.validity)
		_, pair, err := pki.NewAuthority(*name, from, to)
		if err != nil {
			return err
		}
		return f.write(cmd, caName, pair)
	}
	return cmd
}

func newCertNodeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "node NAME --host HOST ...",
		Short:      "Create a node certificate",
		SuggestFor: strings.Fields("server peer host"),
		Long: `Create a node certificate, NAME.pem, and its key, NAME-key.pem, for the
--tls-cert and --tls-key flags of "semanode serve".

Pass --host for each IP address or DNS name that clients use to reach the node.
The certificate always includes localhost and node.sema. The CA is read from
--dir unless you set --ca and --ca-key. To renew a certificate, add --force.
It keeps its hosts, unless you also pass --host.` + output.DocsLink + "docs/operating/security.md",
		Example: `  semanode cert node n1 --host 10.0.0.1 --host n1.example.com`,
		Args:    cobra.ExactArgs(1),
	}
	return issueForHosts(cmd, pki.Request{Hosts: []string{identity.NodeName}, Server: true, Client: true})
}

func newCertGatewayCmd() *cobra.Command {
	return issueForHosts(&cobra.Command{
		Use:   "gateway NAME --host HOST ...",
		Short: "Create a certificate for the Redis gateway",
		Long: `Create NAME.pem and NAME-key.pem, for the --listen-tls-cert and --listen-tls-key
flags of "semanode redis-gateway". The flags are those of "semanode cert node",
but this certificate can neither join the cluster nor identify a client.` + output.DocsLink + "docs/clients/redis.md#security",
		Example: `  semanode cert gateway gateway --host 10.0.0.9`,
		Args:    cobra.ExactArgs(1),
	}, pki.Request{Server: true})
}

// issueForHosts makes cmd issue r for localhost and the hosts of its --host flag.
func issueForHosts(cmd *cobra.Command, r pki.Request) *cobra.Command {
	hosts := cmd.Flags().StringSlice("host", nil, "`HOST` that clients use to reach the "+cmd.Name()+"; repeatable")
	f := addCertFlags(cmd, oneYear)
	f.addAuthority(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		for _, text := range append(*hosts, "localhost", "127.0.0.1", "::1") {
			host := hostport.Host(shelltext.Unquote(text)) // certificates have hosts without ports
			if ip := net.ParseIP(host); ip != nil {
				host = ip.String()
			} else if len(host) > 253 || !regexp.MustCompile(dnsName).MatchString(host) {
				return settings.Invalid("host", text, "an IP address or a DNS name")
			}
			if !slices.Contains(r.Hosts, host) {
				r.Hosts = append(r.Hosts, host)
			}
		}
		r.Name = args[0]
		f.replaceHosts = f.force && len(*hosts) > 0
		return f.issue(cmd, r)
	}
	return cmd
}

func newCertClientCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "client NAME",
		Short:      "Create a client certificate",
		SuggestFor: strings.Fields("user"),
		Long: `Create a client certificate, NAME.pem, and its key, NAME-key.pem. NAME becomes
the common name, which identifies the client in the access file. The CA is read
from --dir unless you set --ca and --ca-key.` + output.DocsLink + "docs/operating/security.md",
		Example: `  semanode cert client nightly-jobs`,
		Args:    cobra.ExactArgs(1),
	}
	f := addCertFlags(cmd, oneYear)
	f.addAuthority(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return f.issue(cmd, pki.Request{Name: args[0], Client: true})
	}
	return cmd
}

// issue creates a certificate and its key, in files named after r.Name.
func (f *certFlags) issue(cmd *cobra.Command, r pki.Request) error {
	if err := f.validate(); err != nil {
		return err
	}
	if !regexp.MustCompile(fileName).MatchString(r.Name) || r.Name == caName || strings.HasSuffix(r.Name, "-key") {
		return settings.Invalid("name", r.Name,
			"1 to 64 of a-z A-Z 0-9 . _ - @, not %q, and not ending in -key, which is reserved for key files", caName)
	}
	path, _ := f.paths(r.Name)
	promotes := f.promotesToNode(r)
	if promotes && !f.force {
		return exit.Usagef("%s already exists and belongs to a client or a gateway: renew it with \"cert client\" or "+
			"\"cert gateway\", or use --force to let its owner join the cluster", path)
	}
	ca, caKey := f.paths(caName)
	f.ca = cmp.Or(f.ca, ca)
	f.caKey = cmp.Or(f.caKey, caKey)
	if f.withCA {
		if err := f.copyCA(cmd); err != nil {
			return err
		}
	}
	kept, err := f.keepExisting(r.Name)
	if err == nil && kept {
		kept, err = f.isCurrent(cmd, r)
	}
	wrongRole := f.checkClientRole(r)
	wouldRenew := f.keep && !f.force && !kept
	if wrongRole != nil && wouldRenew {
		return wrongRole // takes precedence over err, which only advises --force
	}
	if err != nil {
		return err
	}
	if kept {
		if wrongRole != nil {
			cmd.PrintErrf("semanode: %v\n", wrongRole)
		}
		return f.print(cmd, r.Name)
	}
	authority, err := f.authority()
	if err != nil {
		return fmt.Errorf("cannot load the CA (create one with \"semanode cert ca\"): %w", err)
	}
	previous := f.previousHosts(r)
	action := "drops"
	if !f.replaceHosts {
		r.Hosts = append(r.Hosts, previous...)
		action = "keeps"
	}
	r.From, r.To = pki.Valid(f.validity)
	pair, err := authority.Issue(r)
	if err != nil {
		return fmt.Errorf("%s: %w", f.ca, err)
	}
	if err := f.write(cmd, r.Name, pair); err != nil {
		return err
	}
	if promotes {
		cmd.PrintErrf("semanode: %s belonged to a client or a gateway, and now lets its owner join the cluster; "+
			"if you meant to renew it, run \"cert client\" or \"cert gateway\" with --force\n", path)
	}
	if len(previous) > 0 {
		cmd.PrintErrf("semanode: the new certificate %s these hosts of the previous one: %q\n", action, previous)
	}
	if end := authority.Cert.NotAfter; r.To.After(end) {
		cmd.PrintErrf("semanode: the certificate is valid only until %s, when its CA expires\n",
			output.Printer{W: cmd.ErrOrStderr()}.Time(end))
	}
	return nil
}

// dnsName matches a name that is valid in a certificate. The first label may be *.
const dnsName = `^(\*|\w([\w-]{0,61}\w)?)(\.\w([\w-]{0,61}\w)?)*$`

// fileName matches a name that is valid both for a file and as the subject of a certificate.
const fileName = `^[\w@][\w.@-]{0,63}$`
