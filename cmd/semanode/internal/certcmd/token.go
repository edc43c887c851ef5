package certcmd

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/semanode/sema/cmd/semanode/internal/exit"
	"github.com/semanode/sema/cmd/semanode/internal/output"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
	"github.com/semanode/sema/internal/lib/text/shellquote"
	"github.com/semanode/sema/internal/server/access"
)

func NewToken() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "token",
		Short:      "Create access tokens",
		SuggestFor: strings.Fields("tokens auth login"),
		Args:       cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			return exit.Usagef("token requires a subcommand: new")
		},
	}
	cmd.AddCommand(newTokenNewCmd())
	return cmd
}

func newTokenNewCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:        "new NAME",
		Short:      "Create an access token for an identity",
		SuggestFor: strings.Fields("create add make generate gen issue"),
		Long: `Generate a random access token and write it to the --out file, which only you
can read, or to stdout. The token is not stored anywhere else. Its hash is
printed to stderr; add the hash to the access file.

To rotate a token, add the new hash to the access file, switch the client to the
new token, and then remove the old hash.` + output.DocsLink + "docs/operating/access.md",
		Example: `  semanode token new billing --out billing.token
  semanode acquire printer --token-file billing.token`,
		Args: cobra.ExactArgs(1),
	}
	out := cmd.Flags().String("out", "", "write the token to `FILE`, with mode 0600")
	force := cmd.Flags().Bool("force", false, "overwrite FILE if it exists, keeping its owner and group access")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !access.ValidName(args[0]) {
			return exit.Usagef("invalid name %q: want 1 to %d of a-z A-Z 0-9 . _ - @ / :", args[0], access.MaxIdentityBytes)
		}
		if *out == "-" { // means stdout, as in other programs
			*out = ""
		}
		token := access.NewToken()
		if err := writeToken(cmd, token, *out, *force); err != nil {
			return err
		}
		text := fmt.Sprintf("Add this to the access file:\n\nidentities:\n  - name: %q\n    tokens: [%q]\n", args[0], token.Hash())
		if *out != "" {
			text += fmt.Sprintf("\nThe token is in %s. Clients use it with --token-file %s\n", *out, shellquote.Quote(*out))
		}
		_, err := fmt.Fprint(cmd.ErrOrStderr(), text)
		return err
	}
	return cmd
}

// writeToken writes a token to a file or to stdout. It warns if stdout is a file that others can read,
// which is how shells create them.
func writeToken(cmd *cobra.Command, token access.Token, out string, force bool) error {
	if out != "" {
		return writeNew(cmd, out, []byte(token+"\n"), force)
	}
	if _, err := fmt.Fprintln(cmd.OutOrStdout(), token); err != nil {
		return err
	}
	file, ok := cmd.OutOrStdout().(*os.File)
	if !ok {
		return nil
	}
	if info, err := file.Stat(); err == nil && info.Mode().IsRegular() && info.Mode()&0o077 != 0 && settings.OwnsFile(info) {
		path := "FILE"
		if to, err := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", file.Fd())); err == nil {
			path = shellquote.Quote(to)
		}
		fmt.Fprintf(cmd.ErrOrStderr(),
			"semanode: other users can read the token file: run chmod 600 %s, or use --out to create a private file\n\n", path)
	}
	return nil
}
