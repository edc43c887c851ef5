package connect

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/semanode/sema"
	"github.com/semanode/sema/cmd/semanode/internal/settings"
)

// SuggestCredentials adds the settings for credentials to err, if a node required credentials and cmd had none.
func SuggestCredentials(cmd *cobra.Command, err error) error {
	if !errors.Is(err, sema.ErrUnauthenticated) || os.Getenv(settings.AuthTokenEnv) != "" {
		return err
	}
	for _, name := range []string{"token-file", "tls-cert"} {
		flag := cmd.Flags().Lookup(name)
		if flag == nil || flag.Value.String() != "" {
			return err
		}
	}
	return fmt.Errorf("%w\npass --token-file, set $%s, or pass --tls-cert and --tls-key", err, settings.AuthTokenEnv)
}
