//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/testutil"
)

func TestRecipeCodeMatchesGoPage(t *testing.T) {
	const page = "docs/guides/fencing-drivers.md"
	var source strings.Builder
	for _, file := range []string{"layer_recipes_test.go", "layers_test.go", "recipes_test.go"} {
		source.WriteString(squeeze(readPage(t, "fence/postgrestest/"+file)))
	}
	checks := regexp.MustCompile("fence\\.Advance[^`;]*").FindAllString(readPage(t, page), -1)
	for _, code := range append(checks, codeBlocks(t, page, "go")...) {
		if !strings.Contains(source.String(), squeeze(code)) {
			t.Errorf("the tests do not run this code:\n%s", code)
		}
	}
}

type Account struct {
	ID      int64
	Balance int64
}

// fenced runs work in a transaction that begins with the token check.
func fenced(ctx context.Context, db *gorm.DB, lock *client.Lock, work func(tx *gorm.DB) error) error {
	return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := fence.AdvanceFunc(ctx, tx.Statement.ConnPool.QueryContext, lock.Info()); err != nil {
			return err
		}
		return work(tx)
	})
}

func addInterest(ctx context.Context, c *client.Client, db *gorm.DB, id int64) error {
	lock, err := c.Lock(ctx, fmt.Sprintf("account/%d", id), client.LockOptions{Wait: 10 * time.Second, AtMost: time.Minute})
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx) // a loss after the commit is not a failure

	var account Account
	err = fenced(ctx, db, lock, func(tx *gorm.DB) error { return tx.First(&account, id).Error })
	if err != nil {
		return err
	}
	interest, err := fetchInterest(lock.Context(), account.Balance) // outside any transaction
	if err != nil {
		return err
	}
	return fenced(ctx, db, lock, func(tx *gorm.DB) error {
		return tx.Model(&account).Update("balance", account.Balance+interest).Error
	})
}

// slowCalls passes each worker's pause to fetchInterest. The next worker starts only after the previous one has paused.
var slowCalls = make(chan func(), 1)

// fetchInterest ignores its context, like a call that returns just before its holder pauses.
func fetchInterest(context.Context, int64) (int64, error) {
	pause := <-slowCalls
	pause()
	return 1, nil
}

func TestRecipeSlowWorkWithGORM(t *testing.T) {
	db := open(t)
	db.must("ALTER TABLE account RENAME TO accounts")
	for _, prepare := range []bool{false, true} {
		pool := openGORM(db, prepare)
		wantSafe(db, "SELECT balance FROM accounts WHERE id = 7", func(c *client.Client, pause func()) error {
			slowCalls <- pause
			return addInterest(t.Context(), c, pool, 7)
		})
	}
}

func TestMySQLWithGORMAndSqlx(t *testing.T) {
	eachMySQL(t, func(t *testing.T, db database) {
		ctx := t.Context()
		db.deposits(5)
		pool, err := gorm.Open(mysql.New(mysql.Config{Conn: db.DB}))
		testutil.Must(t, err)
		for token, want := range map[uint64]error{4: fence.ErrStale, 5: nil} {
			lock := held(token)
			err := pool.Transaction(func(tx *gorm.DB) error {
				return fence.AdvanceLock(ctx, tx.Statement.ConnPool.(*sql.Tx), lock.Info())
			})
			wantErr(t, "GORM", err, want)

			tx := sqlx.NewDb(db.DB, "mysql").MustBegin()
			wantErr(t, "sqlx", fence.AdvanceLock(ctx, tx.Tx, lock.Info()), want)
			testutil.Must(t, tx.Rollback())
		}
	})
}
