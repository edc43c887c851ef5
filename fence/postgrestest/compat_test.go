//go:build unix

package postgrestest_test

import (
	"testing"

	program "github.com/semanode/sema/compat/go/410562fd"
)

func TestSimulatePassesReleasedProgram(t *testing.T) {
	db := openEmpty(t)
	program.Test(t, db.DB, db.dsn)
}
