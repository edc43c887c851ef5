package settings

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/internal/text/shellquote"
)

// Keys, tokens and access files should not be open to everybody on the machine. Warnings are about
// what the owner of a file can change, as those of ssh about its keys are. So there is none about
// secrets that a container platform mounts, which belong to root or are on a read-only disk, and
// none about groups, which somebody has set up on purpose.

const (
	othersRead  fs.FileMode = 0o004
	othersWrite fs.FileMode = 0o002
)

// permissionWarning says what others can do with a file, and which command changes that. It is "" if
// there is nothing to warn of. Only a secret may not be read by others: an access file is none, as it
// has hashes of tokens.
func permissionWarning(path string, isSecret bool) string {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	read := isSecret && info.Mode()&othersRead != 0 && OwnsFile(info)
	write := info.Mode()&othersWrite != 0
	if !read && !write || onReadOnlyDisk(path) {
		return ""
	}
	can, mend := "write", "o-w"
	switch {
	case read && write:
		can, mend = "read and write", "600"
	case read:
		can, mend = "read", "600"
	}
	return fmt.Sprintf("other users can %s %s: run chmod %s %s", can, path, mend, shellquote.Quote(path))
}

// permissionWarnings returns the warnings about all files that the flags of a command name.
func permissionWarnings(flags *pflag.FlagSet) (warnings []string) {
	flags.VisitAll(func(f *pflag.Flag) {
		placeholder, _ := pflag.UnquoteUsage(f)
		isSecret := f.Name == "token-file" || strings.HasSuffix(f.Name, "-key")
		if placeholder != "FILE" || !isSecret && f.Name != "access-file" {
			return
		}
		if warning := permissionWarning(f.Value.String(), isSecret); warning != "" {
			warnings = append(warnings, warning)
		}
	})
	return warnings
}

// warnOfPermissions shows the warnings. A node puts them into its log. A client writes them to a
// terminal only: a cron job would send them by mail, each time.
func WarnOfPermissions(cmd *cobra.Command) {
	quiet, _ := cmd.Flags().GetBool("quiet") // false if there is no such flag
	for _, warning := range permissionWarnings(cmd.Flags()) {
		switch {
		case cmd.Flags().Lookup(ConfigFlag) != nil:
			Of(cmd).Warn(warning)
		case !quiet && output.IsTerminal(cmd.ErrOrStderr()):
			fmt.Fprintln(cmd.ErrOrStderr(), "semanode: "+warning)
		}
	}
}
