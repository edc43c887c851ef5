package settings

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/lib/text/shellquote"
)

// Keys, tokens and access files should not be open to other users. Like ssh, semanode warns only about
// what the file's owner can fix. So it does not warn about secrets that a container platform mounts,
// which belong to root or are on a read-only file system, or about group permissions, which are
// deliberate.

const (
	othersRead  fs.FileMode = 0o004
	othersWrite fs.FileMode = 0o002
)

// permissionWarning describes what other users can do with a file and how to fix it, or returns "".
// Read access matters only for secrets. An access file is not secret, because it has only hashes of
// tokens.
func permissionWarning(path string, isSecret bool) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	read := isSecret && info.Mode()&othersRead != 0 && OwnsFile(info)
	write := info.Mode()&othersWrite != 0
	exposed := read || write
	if !exposed || onReadOnlyDisk(path) {
		return ""
	}
	can := "write"
	fix := "o-w"
	switch {
	case read && write:
		can = "read and write"
		fix = "600"
	case read:
		can = "read"
		fix = "600"
	}
	return fmt.Sprintf("other users can %s %s: run chmod %s %s", can, path, fix, shellquote.Quote(path))
}

// WarnOfPermissions warns about sensitive files that other users can access. A server logs the warnings.
// A client prints them only to a terminal, because cron would mail them after every run.
func WarnOfPermissions(cmd *cobra.Command) {
	quiet, _ := cmd.Flags().GetBool("quiet") // false if there is no such flag
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		placeholder, _ := pflag.UnquoteUsage(f)
		isSecret := f.Name == "token-file" || f.Name == "password-file" || strings.HasSuffix(f.Name, "-key")
		sensitive := isSecret || f.Name == "access-file"
		if placeholder != "FILE" || !sensitive {
			return
		}
		switch warning := permissionWarning(f.Value.String(), isSecret); {
		case warning == "":
		case cmd.Flags().Lookup(ConfigFlag) != nil, cmd.Name() == "redis-gateway":
			Of(cmd).Warn(warning)
		case !quiet && output.IsTerminal(cmd.ErrOrStderr()):
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+warning)
		}
	})
}
