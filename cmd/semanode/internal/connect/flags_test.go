package connect

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/internal/server/access"
	"github.com/semanode/sema/internal/testutil"
)

func TestMissingTokenFileKeepsTheTokenAndWarnsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token := string(access.NewToken())
		file := filepath.Join(t.TempDir(), "token")
		testutil.Must(t, os.WriteFile(file, []byte(token), 0o600))
		var stderr strings.Builder
		cmd := &cobra.Command{}
		cmd.SetErr(&stderr)
		flags := AddFlags(cmd)
		testutil.Must(t, cmd.ParseFlags([]string{"--token-file", file}))
		cfg := client.Config{Logger: warningLogger{hclog.NewNullLogger(), flags}}
		testutil.Must(t, flags.addToken(&cfg))

		testutil.Must(t, os.Remove(file))
		for range 3 {
			time.Sleep(time.Hour)
			if got, err := cfg.TokenSource(); err != nil || got != token {
				t.Fatalf("got %q, %v, want the previous token", got, err)
			}
		}
		warnings := stderr.String()
		isOneLine := strings.Count(warnings, "\n") == 1
		if !isOneLine || !strings.HasPrefix(warnings, "semanode: keeping the previous access token: token file") {
			t.Errorf("got %q on stderr, want one warning about the token file", warnings)
		}
	})
}
