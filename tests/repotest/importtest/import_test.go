// Package importtest checks that importing the public packages leaves a program's loggers and flags unchanged.
package importtest

import (
	"flag"
	"log"
	"log/slog"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"strings"
	"testing"

	_ "github.com/semanode/sema"
	_ "github.com/semanode/sema/client"
	_ "github.com/semanode/sema/cluster"
	_ "github.com/semanode/sema/fence"
	_ "github.com/semanode/sema/fsm"
	_ "github.com/semanode/sema/internal/server/access"
	_ "github.com/semanode/sema/internal/server/backup"
	_ "github.com/semanode/sema/internal/wire/semav1"
	_ "github.com/semanode/sema/semaslog"
	_ "github.com/semanode/sema/sematest"
	_ "github.com/semanode/sema/testcluster"
	"github.com/semanode/sema/tests/repotest/importtest/testdata/logsetup"
	_ "github.com/semanode/sema/transport"
	_ "github.com/semanode/sema/transport/tlsfiles"
)

func TestMain(m *testing.M) {
	if logsetup.Mode != "" {
		log.Print("one")
		slog.Error("two")
		return
	}
	m.Run()
}

func TestImportsKeepDefaultLoggers(t *testing.T) {
	for _, tc := range []struct{ mode, stdout, stderr string }{
		{"default", "", `[\d/]+ [\d:]+ one\n[\d/]+ [\d:]+ ERROR two\n`},
		{"log", `app: import_test.go:\d+: one\napp: import_test.go:\d+: ERROR two\n`, ""},
		{"slog", `{.*"INFO","msg":"one"}\n{.*"ERROR","msg":"two"}\n`, ""},
	} {
		t.Run(tc.mode, func(t *testing.T) {
			if runtime.GOOS == "windows" && tc.mode != "default" {
				t.Skip("only the default settings are restored on Windows")
			}
			var stdout, stderr strings.Builder
			cmd := exec.CommandContext(t.Context(), os.Args[0])
			cmd.Env = append(os.Environ(), "SEMA_TEST_LOG_SETUP="+tc.mode)
			cmd.Stdout = &stdout
			cmd.Stderr = &stderr
			if err := cmd.Run(); err != nil {
				t.Fatalf("%v: %s", err, &stderr)
			}
			if !regexp.MustCompile("^"+tc.stdout).MatchString(stdout.String()) ||
				!regexp.MustCompile("^"+tc.stderr).MatchString(stderr.String()) {
				t.Errorf("stdout = %q, stderr = %q; want %#q, %#q", &stdout, &stderr, tc.stdout, tc.stderr)
			}
		})
	}
}

func TestImportsRegisterNoFlags(t *testing.T) {
	flag.VisitAll(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			t.Errorf("an import registers the flag -%s", f.Name)
		}
	})
}
