package certcmd

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/lib/text/textfile"
	"github.com/semanode/sema/internal/wire/identity"
)

func newCertShowCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "show FILE",
		Short:      "Show the details of a certificate",
		SuggestFor: strings.Fields("inspect info view print"),
		Long: `Show prints the subject, names, usage and validity period of each certificate in
a PEM file, and whether the cluster would accept it as a node certificate.`,
		Example: `  semanode cert show n1.pem
  semanode cert show ca.pem -o json`,
		Args: cobra.ExactArgs(1),
	}
	printer := settings.AddOutput(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		certs, err := readCertificates(args[0])
		if err != nil {
			return err
		}
		return printCertificates(printer(), certs)
	}
	return cmd
}

func readCertificates(path string) (certs []*x509.Certificate, err error) {
	data, err := textfile.ReadText(path)
	if err != nil {
		return nil, err
	}
	text := pki.SeparateCertificates(data)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		certs = append(certs, c)
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s: no PEM certificate found", path)
	}
	return certs, nil
}

type certJSON struct {
	Subject     string    `json:"subject"`
	Issuer      string    `json:"issuer"`
	Serial      string    `json:"serial"`
	Names       []string  `json:"names"`
	Usage       []string  `json:"usage"`
	NotBefore   time.Time `json:"notBefore"`
	NotAfter    time.Time `json:"notAfter"`
	Fingerprint string    `json:"fingerprint"` // SHA-256
	Node        bool      `json:"node"`
}

func certToJSON(c *x509.Certificate) certJSON {
	sum := sha256.Sum256(c.Raw)
	out := certJSON{
		Subject:     c.Subject.String(),
		Issuer:      c.Issuer.String(),
		Serial:      c.SerialNumber.Text(16),
		Names:       hostsOf(c),
		Usage:       []string{},
		NotBefore:   c.NotBefore.UTC(),
		NotAfter:    c.NotAfter.UTC(),
		Fingerprint: hex.EncodeToString(sum[:]),
		Node:        !c.IsCA && identity.CheckNode(c) == nil,
	}
	if c.IsCA {
		out.Usage = append(out.Usage, "authority")
	}
	for _, usage := range c.ExtKeyUsage {
		switch usage {
		case x509.ExtKeyUsageServerAuth:
			out.Usage = append(out.Usage, "server")
		case x509.ExtKeyUsageClientAuth:
			out.Usage = append(out.Usage, "client")
		case x509.ExtKeyUsageAny:
			out.Usage = append(out.Usage, "any")
		default:
			out.Usage = append(out.Usage, fmt.Sprintf("other (%d)", usage))
		}
	}
	return out
}

// printCertificates prints certs. The JSON output is a list even for one certificate.
func printCertificates(p output.Printer, certs []*x509.Certificate) error {
	all := make([]certJSON, len(certs))
	for i, c := range certs {
		all[i] = certToJSON(c)
	}
	if p.JSON {
		return p.Encode(map[string]any{"certificates": all})
	}
	for i, c := range all {
		if i > 0 {
			if _, err := fmt.Fprintln(p.W); err != nil {
				return err
			}
		}
		node := "no"
		if c.Node {
			node = "yes"
		}
		t := p.Table()
		t.Row("subject:", c.Subject)
		t.Row("issuer:", c.Issuer)
		t.Row("serial:", c.Serial)
		t.Row("names:", strings.Join(c.Names, ", "))
		t.Row("usage:", strings.Join(c.Usage, ", "))
		t.Row("valid from:", p.Time(c.NotBefore))
		t.Row("valid to:", p.Time(c.NotAfter))
		t.Row("SHA-256:", c.Fingerprint)
		t.Row("a node's:", node)
		if err := t.Flush(); err != nil {
			return err
		}
	}
	return nil
}
