//go:build unix

package postgrestest_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/semanode/sema/internal/lib/network/loopback"
	"github.com/semanode/sema/internal/testkit/proxy"
	"github.com/semanode/sema/internal/testutil"
)

// childVariable names the variant that TestLedger simulates. That takes a child process, because a failed simulation
// fails its test, and can end the test binary.
const childVariable = "SEMA_TEST_LEDGER"

// simulateLedger runs a variant of the ledger, and checks that it has left no connection open.
func simulateLedger(t *testing.T, dsn, variant string) (output string, passed bool) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestLedger$", "-test.timeout=10m")
	child.Env = append(os.Environ(), childVariable+"="+variant, "TEST_DSN="+dsn)
	out, err := child.CombinedOutput()
	output = string(out)
	if strings.Contains(output, "DATA RACE") || strings.Contains(output, sessionsEnd) {
		t.Errorf("%s:\n%s", variant, output)
	}
	return output, err == nil
}

func wantPass(t *testing.T, dsn, variant string) {
	t.Helper()
	if output, passed := simulateLedger(t, dsn, variant); !passed || !strings.Contains(output, "--- PASS") {
		t.Errorf("want a pass, got:\n%s", output)
	}
}

func wantFailure(t *testing.T, variant, pattern string) {
	t.Helper()
	wantFailureAt(t, openEmpty(t).dsn, variant, pattern)
}

func wantFailureAt(t *testing.T, dsn, variant, pattern string) {
	t.Helper()
	output, passed := simulateLedger(t, dsn, variant)
	if passed || !regexp.MustCompile(pattern).MatchString(output) {
		t.Errorf("want a failure that matches %q, got:\n%s", pattern, output)
	}
}

func TestSimulateFindsMissingTokenCheck(t *testing.T) {
	wantFailure(t, "no check", `(?s)Check failed: the balance.*"COMMIT of ledger_test.go:\d+ from :\d+`)
}

func TestSimulateDetectionRates(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	wantDetection(t, lockingBugs, "", 10)
}

func TestSimulateDetectionRatesAtDefaultTTL(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	wantDetection(t, lockingBugs, ", default TTL", 10)
}

// wantDetection simulates each bug several times, with further traits.
func wantDetection(t *testing.T, bugs []string, moreTraits string, runs int) {
	t.Helper()
	dsn := openEmpty(t).dsn
	total := 0
	for _, bug := range bugs {
		found := 0
		for range runs {
			if output, _ := simulateLedger(t, dsn, bug+moreTraits); strings.Contains(output, "Check failed: the balance") {
				found++
			}
		}
		t.Logf("%s: found in %d of %d runs", bug, found, runs)
		if found < runs/2 {
			t.Errorf("want %q to be found in half of the runs", bug)
		}
		total += found
	}
	if want := len(bugs) * runs * 9 / 10; total < want {
		t.Errorf("%d runs found their bug, want %d", total, want)
	}
}

func TestSimulatePassesCorrectPrograms(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	for _, variant := range []string{
		"lib/pq, lock context", "GORM", "sqlx, lib/pq", "prepared, savepoints", "prepared, savepoints, lib/pq", "one connection",
		"serializable", "several holders", "no rollback", "embedded", "default TTL", "default TTL, lib/pq", "retry",
		"retry, lock context, lib/pq", "error path", "error path, default TTL",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			wantPass(t, openEmpty(t).dsn, variant)
		})
	}
}

func TestSimulateListsExemptSQL(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	output, passed := simulateLedger(t, openEmpty(t).dsn, "mutex, exempt lookups, exempt prefix")
	listed := regexp.MustCompile(`not tested, because "\(\*ledger\).lookUp" is exempt:\n(\s+SELECT at ledger_test.go.*\n){2}` +
		`\s+no SQL was exempt through "\(\*ledger\).look"`)
	if !passed || !listed.MatchString(output) {
		t.Errorf("want a pass that lists two exempt statements, got:\n%s", output)
	}
}

func TestSimulateToleratesDistantDatabase(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	db := openEmpty(t)
	p, err := proxy.Listen(loopback.FreeAddr(), func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", pg.dir+"/.s.PGSQL.5432")
	})
	testutil.Must(t, err)
	defer p.Close()
	p.Inject(proxy.Fault{Responses: proxy.Delay, Latency: 4 * time.Millisecond})
	wantPass(t, fmt.Sprintf("postgres://postgres@%s/%s?sslmode=disable", p.Addr(), db.name), "pgx")
}

func TestSimulateNamesCauses(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const lostUpdate = `(?s)Check failed: the balance.*(of|from) ledger_test.go:\d+ from :\d+`
	for variant, pattern := range map[string]string{
		"no check, GORM":                  lostUpdate,
		"no check, sqlx, lib/pq":          lostUpdate,
		"no check, prepared":              lostUpdate,
		"no check, several holders":       lostUpdate,
		"no check, lock context":          lostUpdate,
		"broken first statement":          `broken SQL: "SELECT at ledger_test.go.*"missing" does not exist`,
		"broken last statement":           `broken SQL: "SELECT at ledger_test.go.*"missing" does not exist`,
		"broken optional statement":       `broken SQL: "SELECT at ledger_test.go.*"missing" does not exist`,
		"broken commit":                   `broken SQL: "COMMIT of ledger_test.go.*foreign key`,
		"failing write":                   `(?s)inconclusive.*never succeeded:\s+"COMMIT of.*rolled the transaction back`,
		"idle write":                      `(?s)inconclusive.*never succeeded:\s+"COMMIT of`,
		"stale write":                     `(?s)inconclusive.*never succeeded:\s+"COMMIT of.*sema_fence may have the tokens of an earlier run`,
		"exempt credit":                   `"\(\*ledger\).credit" includes the token check in "INSERT at ledger_test.go`,
		"mutex":                           `(?s)stalled on a mutex.*SimulateOptions.Exempt. A fenced transaction cannot be exempt`,
		"mutex, exempt prefix":            "stalled on a mutex",
		"no check, mutex, exempt lookups": lostUpdate,
		"wrong DSN":                       `(?s)cannot connect: .*"missing" does not exist.*check the DSN`,
		"wrong driver":                    "unsuitable driver",
		"BEGIN statement":                 "use BeginTx",
		"deadlock":                        `deadlock in the database.*\n.*waits in "SELECT at ledger_test.go`,
		"blocking Check":                  "stalled on SimulateOptions.Check",
		"Check without a connection":      "stalled on SimulateOptions.Check",
	} {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			wantFailure(t, variant, pattern)
		})
	}
}
