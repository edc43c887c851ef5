package testutil

import (
	"fmt"
	"os"
	"testing"
)

// Missing skips a test that needs a program or privilege that this machine lacks. If the variable
// SEMA_REQUIRE_<name> is set, as it is in CI, the test fails instead. The message describes what is
// missing.
func Missing(t testing.TB, name, format string, args ...any) {
	t.Helper()
	variable := "SEMA_REQUIRE_" + name
	reason := fmt.Sprintf(format, args...)
	if os.Getenv(variable) != "" {
		t.Fatalf("%s, but %s is set", reason, variable)
	}
	t.Skipf("%s (set %s=1 to fail instead)", reason, variable)
}
