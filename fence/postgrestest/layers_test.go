//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/semanode/sema"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

// A layer is a data layer's pool of connections to one database.
type layer struct {
	checkPool func(ctx context.Context, lock heldLock) error // the mistake of passing the pool
	transact  func(work func(layerTx) error) error           // commits if work succeeds
}

type layerTx struct {
	check func(ctx context.Context, lock heldLock) error
	exec  func(statement string) error
}

// heldLock replaces a client.Lock, so that the checks in this file are the lines of the manual.
type heldLock struct{ info sema.Info }

func (l heldLock) Info() sema.Info { return l.info }

func held(token uint64, names ...string) heldLock { return heldLock{lockOf(token, names...)} }

func (l layer) commitToken(ctx context.Context, lock heldLock) error {
	return l.transact(func(tx layerTx) error { return tx.check(ctx, lock) })
}

var layers = map[string]func(database) layer{
	"pgx":            func(db database) layer { return pgxLayer(db, "cache_statement") },
	"pgx unprepared": func(db database) layer { return pgxLayer(db, "exec") },
	"pgx simple":     func(db database) layer { return pgxLayer(db, "simple_protocol") },
	"GORM":           func(db database) layer { return gormLayer(openGORM(db, false), checkGORM) },
	"GORM prepared":  func(db database) layer { return gormLayer(openGORM(db, true), checkGORM) },
	"GORM Raw":       func(db database) layer { return gormLayer(openGORM(db, false), checkGORMRaw) },
	"sqlx":           func(db database) layer { return sqlxLayer(db, "pgx") },
	"sqlx with pq":   func(db database) layer { return sqlxLayer(db, "postgres") },
}

// eachLayer runs a subtest for each layer, with an empty table sema_fence.
func eachLayer(t *testing.T, test func(t *testing.T, db database, l layer)) {
	db := open(t)
	for name, openLayer := range layers {
		t.Run(name, func(t *testing.T) {
			db := db
			db.t = t
			db.must(fence.Schema)
			db.must("DELETE FROM sema_fence")
			test(t, db, openLayer(db))
		})
	}
}

func pgxLayer(db database, mode string) layer {
	ctx := db.t.Context()
	pool, err := pgxpool.New(ctx, db.dsn+" default_query_exec_mode="+mode)
	testutil.Must(db.t, err)
	db.t.Cleanup(pool.Close)
	wrap := func(tx pgx.Tx) layerTx {
		return layerTx{
			check: func(ctx context.Context, lock heldLock) error { return fence.AdvanceFunc(ctx, tx.Query, lock.Info()) },
			exec: func(statement string) error {
				_, err := tx.Exec(ctx, statement)
				return err
			},
		}
	}
	return layer{
		checkPool: func(ctx context.Context, lock heldLock) error { return fence.AdvanceFunc(ctx, pool.Query, lock.Info()) },
		transact: func(work func(layerTx) error) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return work(wrap(tx)) })
		},
	}
}

func openGORM(db database, prepare bool) *gorm.DB {
	dialect := postgres.New(postgres.Config{Conn: connect(db.t, "pgx", db.dsn)})
	pool, err := gorm.Open(dialect, &gorm.Config{PrepareStmt: prepare, Logger: logger.Discard})
	testutil.Must(db.t, err)
	return pool
}

func checkGORM(ctx context.Context, tx *gorm.DB, lock heldLock) error {
	return fence.AdvanceFunc(ctx, tx.Statement.ConnPool.QueryContext, lock.Info())
}

// checkGORMRaw sends the statements through GORM's builder, which treats ? and @name as placeholders.
func checkGORMRaw(ctx context.Context, tx *gorm.DB, lock heldLock) error {
	query := func(ctx context.Context, statement string, args ...any) (*sql.Rows, error) {
		return tx.WithContext(ctx).Raw(statement, args...).Rows()
	}
	return fence.AdvanceFunc(ctx, query, lock.Info())
}

func gormLayer(pool *gorm.DB, check func(context.Context, *gorm.DB, heldLock) error) layer {
	wrap := func(tx *gorm.DB) layerTx {
		return layerTx{
			check: func(ctx context.Context, lock heldLock) error { return check(ctx, tx, lock) },
			exec:  func(statement string) error { return tx.Exec(statement).Error },
		}
	}
	return layer{
		checkPool: wrap(pool).check,
		transact: func(work func(layerTx) error) error {
			return pool.Transaction(func(tx *gorm.DB) error { return work(wrap(tx)) })
		},
	}
}

func sqlxLayer(db database, driver string) layer {
	pool := sqlx.NewDb(connect(db.t, driver, db.dsn), driver)
	wrap := func(tx sqlx.ExtContext) layerTx {
		return layerTx{
			check: func(ctx context.Context, lock heldLock) error {
				return fence.AdvanceFunc(ctx, tx.QueryContext, lock.Info())
			},
			exec: func(statement string) error {
				_, err := tx.ExecContext(db.t.Context(), statement)
				return err
			},
		}
	}
	return layer{
		checkPool: wrap(pool).check,
		transact: func(work func(layerTx) error) error {
			tx, err := pool.Beginx()
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			if err := work(wrap(tx)); err != nil {
				return err
			}
			return tx.Commit()
		},
	}
}
