package settings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/network/hostport"
	"github.com/semanode/sema/internal/lib/text/secret"
	"github.com/semanode/sema/internal/lib/text/shelltext"
)

// freeText lists the flags whose values are not normalized, because a quote can be part of a label, a lock's name or a command.
var freeText = []string{"owner", "cluster-name", "name", "prefix", "drop-prefix", "metrics-locks", "check"}

// normalize cleans up the value of a flag. Users write shell syntax even where no shell reads it: in
// "docker run --env-file", unit files and YAML argument lists. So normalize removes surrounding spaces
// and quotes (but rejects quotes around a path), expands ~, and accepts the common spellings of an
// address.
func (s *Sources) normalize(f *pflag.Flag, value string) (string, error) {
	if err := rejectSecret(f, value); err != nil {
		return "", err
	}
	if slices.Contains(freeText, f.Name) {
		return value, nil
	}
	switch placeholder, _ := pflag.UnquoteUsage(f); placeholder {
	case "FILE", "DIR":
		path, err := s.readPath(value)
		if err == nil && placeholder == "DIR" {
			err = checkLink(path)
			s.Warn(relativeDirWarning(path))
		}
		if err != nil {
			path = ""
			err = fmt.Errorf("invalid %s %q: %w", f.Name, secret.Suspect(output.Clip(value)), err)
		}
		return path, err
	case "HOST:PORT", "HOST:PORT,...", "ID=HOST:PORT,...":
		return s.readAddresses(f, shelltext.Unquote(value), strings.Contains(placeholder, "="))
	}
	return shelltext.Unquote(value), nil
}

// readAddresses normalizes an address or a list of addresses. It leaves an invalid one unchanged,
// because the components that use addresses validate them and report all errors together. It saves the
// reason for [Sources.Locate].
func (s *Sources) readAddresses(f *pflag.Flag, value string, ids bool) (string, error) {
	if value == "" {
		return "", nil
	}
	as := hostport.Remote
	switch f.Name {
	case "raft-addr", "grpc-addr", "metrics-addr", "pprof-addr":
		as = hostport.Listen
	case "endpoints":
		as = normalizeEndpoint
	}
	items := shelltext.SplitList(value)
	schemeEnablesTLS := f.Name == "endpoints" && hostport.AllSecure(items)
	for i, item := range items {
		id, text, found := strings.Cut(item, "=")
		if !ids {
			id = ""
			text = item
			found = true
		}
		if item == "" || !found {
			continue
		}
		if strings.Contains(text, "@") {
			return "", fmt.Errorf("invalid %s %q: want an address without a user name or password",
				f.Name, secret.Hidden+text[strings.LastIndex(text, "@"):])
		}
		addr, err := as(text)
		switch {
		case err == nil && ids:
			items[i] = id + "=" + addr
		case err == nil:
			items[i] = addr
		case HasPort(text): // the components would accept it, so reject it here
			return "", fmt.Errorf("invalid %s %q: %w", f.Name, secret.Suspect(output.Clip(text)), err)
		case s.addressErrs[f.Name] == nil:
			s.addressErrs[f.Name] = err
		}
		if hostport.Secure(text) && !schemeEnablesTLS && s.tlsAddr == "" {
			s.tlsAddr = text
		}
	}
	return strings.Join(items, ","), nil
}

// normalizeEndpoint keeps a TLS scheme, without which the client could connect in plaintext.
func normalizeEndpoint(text string) (string, error) {
	addr, err := hostport.Endpoint(text)
	if err == nil && hostport.Secure(text) {
		return text, nil
	}
	return addr, err
}

// checkTLSScheme rejects an address whose scheme implies TLS if nothing enables TLS for the whole client.
func (s *Sources) checkTLSScheme(flags *pflag.FlagSet) error {
	if ca := flags.Lookup("tls-ca"); s.tlsAddr == "" || ca == nil || ca.Value.String() != "" {
		return nil
	}
	return fmt.Errorf("the scheme of %q requires TLS: use it for all endpoints, or set --tls-ca", output.Clip(s.tlsAddr))
}
