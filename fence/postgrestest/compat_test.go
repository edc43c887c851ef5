//go:build unix

package postgrestest_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	pgxprogram "github.com/semanode/sema/tests/compat/go/simulatepgx"
	program "github.com/semanode/sema/tests/compat/go/simulatesql"
)

func TestSimulatePassesReleasedProgram(t *testing.T) {
	db := openEmpty(t)
	program.Test(t, db.DB, db.dsn)
}

func TestSimulatePassesReleasedPgxProgram(t *testing.T) {
	db := openEmpty(t)
	pgxprogram.Test(t, db.DB, func(ctx context.Context, dial pgxprogram.DialFunc) (pgxprogram.Pool[pgx.Rows, pgx.Tx], error) {
		config, err := pgxpool.ParseConfig(db.dsn)
		if err != nil {
			return nil, err
		}
		config.ConnConfig.DialFunc = dial
		return pgxpool.NewWithConfig(ctx, config)
	})
}
