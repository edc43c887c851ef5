//go:build unix

package postgrestest_test

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/internal/testutil"
)

// The step "detection" also runs these tests with an old and the newest version of pgx.

func TestSimulatePgxFindsMissingTokenCheck(t *testing.T) {
	wantFailure(t, "native, no check", `(?s)Check failed: the balance.*"COMMIT of ledger_pgx_test.go:\d+ from :\d+`)
}

func TestSimulatePgxDetectionRates(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	wantDetection(t, nativeBugs, ", native", 5)
}

func TestSimulatePgxPassesCorrectPrograms(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, variant := range []string{
		"retry, one connection", "copy, lock context", "copy, exempt blocker", "exempt blocker", "nested, unnamed statements", "listen, simple protocol",
		"no statement cache, default TTL", "large", "exempt migration", "early errors, exempt errors",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			wantPass(t, openEmpty(t).dsn, variant+", native")
		})
	}
}

// overTCP returns a DSN for db with a host name. pgx uses no TLS on a Unix socket.
func overTCP(t *testing.T, db database) string {
	t.Helper()
	p, err := proxy.Listen(loopback.FreeAddr(), func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", pg.dir+"/.s.PGSQL.5432")
	})
	testutil.Must(t, err)
	t.Cleanup(func() { p.Close() })
	_, port, err := net.SplitHostPort(p.Addr())
	testutil.Must(t, err)
	return fmt.Sprintf("host=localhost port=%s user=postgres sslmode=disable dbname=%s", port, db.name)
}

func TestSimulatePgxFallsBackFromTLS(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	wantPass(t, overTCP(t, openEmpty(t)), "native, optional TLS")
}

func TestSimulatePgxNamesCauses(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const atOnce = `(?s): 0 effects were accepted and 0 rejected.*`
	for variant, pattern := range map[string]string{
		"required TLS":         atOnce + "requires TLS.*sslmode=disable",
		"direct TLS":           atOnce + "requires TLS.*sslmode=disable",
		"wrong DSN":            atOnce + `cannot connect: .*"missing" does not exist.*check the DSN`,
		"wrong address":        atOnce + "cannot connect: .*/nonexistent.*check the DSN",
		"flush":                `at ledger_pgx_test.go:\d+.*a pipeline with flush requests is not supported`,
		"open batch":           `the batch at ledger_pgx_test.go:\d+.* begins or ends a transaction`,
		"open pool":            "a pgxpool.Pool was never closed",
		"broken batch":         `broken SQL: "batch at ledger_pgx_test.go.*"missing" does not exist`,
		"idle write":           `(?s)inconclusive.*never succeeded:\s+"COMMIT of.*idle`,
		"exempt native credit": `"nativeLedger.credit" includes the token check`,
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			wantFailureAt(t, overTCP(t, openEmpty(t)), variant+", native", pattern)
		})
	}
}
