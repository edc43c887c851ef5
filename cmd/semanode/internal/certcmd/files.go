package certcmd

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/network/pki"
	"github.com/semanode/sema/internal/lib/system/osfile"
	"github.com/semanode/sema/internal/lib/text/textfile"
)

// authority loads the CA that signs. With --with-ca, the copy in the output directory must already trust it.
func (f *certFlags) authority() (*pki.Authority, error) {
	certPEM, certErr := textfile.ReadText(f.ca)
	keyPEM, keyErr := textfile.ReadText(f.caKey)
	if err := errors.Join(certErr, keyErr); err != nil {
		return nil, err
	}
	bundle := pki.SeparateCertificates(certPEM)
	authority, err := pki.LoadAuthority(pki.Pair{Cert: bundle, Key: keyPEM})
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w", f.ca, f.caKey, err)
	}
	if path, _ := f.paths(caName); f.withCA {
		sameKey := func(ca *x509.Certificate) bool {
			return bytes.Equal(ca.RawSubjectPublicKeyInfo, authority.Cert.RawSubjectPublicKeyInfo)
		}
		if copied, err := readCertificates(path); err != nil || !slices.ContainsFunc(copied, sameKey) {
			return nil, errors.Join(err, fmt.Errorf("%s lacks the CA that now signs: replace it with %s", path, f.ca))
		}
	}
	return authority, nil
}

// keepExisting reports whether the certificate and its key exist and --keep applies to them. It returns
// an error if either exists and may be neither kept nor overwritten.
func (f *certFlags) keepExisting(name string) (bool, error) {
	cert, key := f.paths(name)
	if f.force {
		return false, nil
	}
	var existing []string
	for _, path := range []string{cert, key} {
		if _, err := os.Lstat(path); err == nil {
			existing = append(existing, path)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	switch {
	case len(existing) == 0:
		return false, nil
	case len(existing) == 2 && f.keep:
		return true, nil
	}
	return false, exit.Usagef("%s already exists: use --force to overwrite it", existing[0])
}

func (f *certFlags) print(cmd *cobra.Command, name string) error {
	cert, key := f.paths(name)
	return printPaths(cmd, cert, key)
}

func (f *certFlags) paths(name string) (cert, key string) {
	return filepath.Join(f.dir, name+".pem"), filepath.Join(f.dir, name+"-key.pem")
}

// copyCA copies the CA certificate into the output directory. Without --force it does not replace a
// different file, such as a bundle of two CAs.
func (f *certFlags) copyCA(cmd *cobra.Command) error {
	path, _ := f.paths(caName)
	old, err := textfile.ReadFile(path)
	switch {
	case err == nil && f.keep && !f.force:
		return printPaths(cmd, path)
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	ca, readErr := textfile.ReadFile(f.ca)
	switch {
	case readErr != nil:
		return fmt.Errorf("cannot load the CA (create one with \"semanode cert ca\"): %w", readErr)
	case err == nil && bytes.Equal(old, ca): // includes the case that both are the same file
		return printPaths(cmd, path)
	case err == nil && !f.force:
		return exit.Usagef("%s already exists and differs from the CA in %s: use --force to overwrite it", path, f.ca)
	}
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	if err := writeAtomic(cmd, path, ca, 0o644); err != nil {
		return err
	}
	return printPaths(cmd, path)
}

func printPaths(cmd *cobra.Command, paths ...string) error {
	_, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Join(paths, "\n"))
	return err
}

// write writes a certificate and its key, creates the directory if necessary, and prints the paths.
func (f *certFlags) write(cmd *cobra.Command, name string, pair pki.Pair) error {
	cert, key := f.paths(name)
	if err := os.MkdirAll(f.dir, 0o755); err != nil {
		return err
	}
	if err := writeAtomic(cmd, key, pair.Key, 0o600); err != nil { // first, because the certificate is useless without it
		return err
	}
	if err := writeAtomic(cmd, cert, pair.Cert, 0o644); err != nil {
		return fmt.Errorf("%w; the new key %s has no matching certificate: run the command again with --force", err, key)
	}
	return f.print(cmd, name)
}

// writeAtomic creates or replaces a file. A replaced file keeps its owner and group access, which a service may need.
func writeAtomic(cmd *cobra.Command, path string, data []byte, mode fs.FileMode) (err error) {
	if err := osfile.CheckName(path); err != nil {
		return exit.Usagef("%v", err)
	}
	if to, err := filepath.EvalSymlinks(path); err == nil {
		path = to // replace the file, not the link to it
	}
	file, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*") // with mode 0600
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, osfile.Remove(file.Name()))
		}
	}()
	if old, err := os.Stat(path); err == nil && old.Mode().IsRegular() {
		if mode, err = settings.InheritAccess(file, old, mode); err != nil {
			cmd.PrintErrf("semanode: check that the service can still read %s: %v\n", path, err)
		}
	}
	_, writeErr := file.Write(data)
	if err := errors.Join(writeErr, file.Chmod(mode), file.Sync(), file.Close()); err != nil {
		return err
	}
	return osfile.Rename(file.Name(), path)
}

// writeNew writes a secret. It overwrites an existing file only if replace is true.
func writeNew(cmd *cobra.Command, path string, data []byte, replace bool) error {
	if !replace {
		if _, err := os.Lstat(path); err == nil {
			return exit.Usagef("%s already exists: use --force to overwrite it", path)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return writeAtomic(cmd, path, data, 0o600)
}
