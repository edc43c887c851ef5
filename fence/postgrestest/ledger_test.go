//go:build unix

package postgrestest_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/semanode/sema/client"
	"github.com/semanode/sema/fence"
	"github.com/semanode/sema/internal/lib/wakeup"
	"github.com/semanode/sema/internal/testutil"
	"github.com/semanode/sema/testcluster"
)

const (
	ledgerTTL    = 10 * time.Second
	ledgerSchema = `DROP TABLE IF EXISTS ledger, receipt, sema_fence, sema_fence_holder;
		CREATE TABLE receipt (number bigint);
		CREATE TABLE ledger (id int PRIMARY KEY, balance int, credits int, parent int REFERENCES ledger INITIALLY DEFERRED);
		INSERT INTO ledger VALUES (0, 0, 0), (1, 0, 0);` + fence.HoldersSchema + `;
		INSERT INTO sema_fence VALUES ('superseded', 1e18)`
	readLedger  = "SELECT balance FROM ledger WHERE id = $1"
	writeLedger = "UPDATE ledger SET balance = $1, credits = credits + 1 WHERE id = $2"
	brokenQuery = "SELECT missing FROM ledger"

	sessionsEnd = "the sessions of the replicas have ended"
)

var lockingBugs = []string{
	"no check", "unchecked read", "unchecked write", "ignored check", "uncommitted read", "write after commit", "write on pool",
	"read before check", "retry, lock context",
}

// exemptions has the functions that traits make exempt.
var exemptions = map[string]string{
	"exempt lookups":       "(*ledger).lookUp",
	"exempt credit":        "(*ledger).credit",
	"exempt prefix":        "(*ledger).look",
	"exempt migration":     "nativeLedger.migrate",
	"exempt errors":        "nativeLedger.provokeErrors",
	"exempt blocker":       "nativeLedger.blockReceipts",
	"exempt native credit": "nativeLedger.credit",
}

// traits are the libraries, idioms and bugs of one variant of the ledger.
type traits []string

func (t traits) has(trait string) bool { return slices.Contains(t, trait) }

// ttl returns the TTL of the locks. Unlike ledgerTTL, the default exceeds the idle limit of the token check.
func (t traits) ttl() time.Duration {
	if t.has("default TTL") {
		return 0
	}
	return ledgerTTL
}

// TestLedger simulates a service that reads a balance in one transaction, and writes it in another. See childVariable.
func TestLedger(t *testing.T) {
	if os.Getenv(childVariable) == "" {
		t.Skip("runs only as a child process")
	}
	variant := traits(strings.Split(os.Getenv(childVariable), ", "))
	dsn := os.Getenv("TEST_DSN")
	driverName := "pgx"
	if variant.has("lib/pq") {
		driverName = "postgres"
	}
	admin := connect(t, driverName, dsn)
	admin.SetMaxOpenConns(1)
	_, err := admin.Exec(ledgerSchema)
	testutil.Must(t, err)
	d := admin.Driver()
	if variant.has("wrong driver") {
		d = basicDriver{d}
	}
	if variant.has("wrong DSN") {
		dsn += " dbname=missing"
	}
	if variant.has("Check without a connection") {
		_, err := admin.Begin()
		testutil.Must(t, err)
	}

	opts := testcluster.SimulateOptions{TTL: variant.ttl(), Check: func() error { return checkLedger(t.Context(), admin, variant) }}
	opts.AllowFailure = strings.HasPrefix(variant[0], "broken") // broken SQL must fail even then
	if !variant.has("embedded") {
		opts.ClientsOnly = true
		opts.Nodes = 1
	}
	for _, trait := range variant {
		if name, isExempt := exemptions[trait]; isExempt {
			opts.Exempt = append(opts.Exempt, name)
		}
	}
	counts := new(ledgerCounts)
	testcluster.Simulate(t, opts, func(ctx context.Context, r *testcluster.Replica) {
		l := &ledger{traits: variant, locks: r.Client, ledgerCounts: counts}
		if variant.has("native") {
			l.serveNative(ctx, r, dsn)
			return
		}
		l.db = r.Postgres(d, dsn)
		l.serve(ctx)
	})

	if variant.has("serializable") && counts.retries.Load() == 0 {
		t.Error("no transaction was retried")
	}
	if credits := number(t, admin, "SELECT sum(credits) FROM ledger"); variant.has("listen") && counts.notifications.Load() < int64(credits) {
		t.Errorf("three listeners got %d notifications for %d credits", counts.notifications.Load(), credits)
	}
	testutil.Until(t, sessionsEnd, func() bool {
		return number(t, admin, "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND usename = user") == 1
	})
}

func checkLedger(ctx context.Context, admin *sql.DB, variant traits) error {
	query := "SELECT sum(balance), sum(credits) FROM ledger"
	if variant.has("blocking Check") {
		query = "SELECT sum(balance), sum(credits) FROM (SELECT * FROM ledger FOR UPDATE) AS locked"
	}
	var balance, credits int
	if err := admin.QueryRowContext(ctx, query).Scan(&balance, &credits); err != nil {
		return err
	}
	if balance != credits {
		return fmt.Errorf("the balance is %d after %d credits", balance, credits)
	}
	if !variant.has("retry") {
		return nil
	}
	var repeated int
	if err := admin.QueryRowContext(ctx, "SELECT count(*) - count(DISTINCT number) FROM receipt").Scan(&repeated); err != nil {
		return err
	}
	if repeated > 0 {
		return fmt.Errorf("the balance includes %d repeated orders", repeated)
	}
	return nil
}

// basicDriver hides the optional methods of a driver's connections.
type basicDriver struct{ driver.Driver }

func (d basicDriver) Open(dsn string) (driver.Conn, error) {
	conn, err := d.Driver.Open(dsn)
	return struct{ driver.Conn }{conn}, err
}

// ledgerCounts is shared by all replicas.
type ledgerCounts struct {
	orders, retries, notifications atomic.Int64
}

// ledger is one replica of the service.
type ledger struct {
	traits
	*ledgerCounts
	locks  *client.Client
	db     *sql.DB
	orm    *gorm.DB
	update *sql.Stmt
	cache  sync.Mutex
}

func (l *ledger) serve(ctx context.Context) {
	var err error
	switch {
	case l.has("GORM"):
		l.orm, err = gorm.Open(postgres.New(postgres.Config{Conn: l.db}), &gorm.Config{Logger: logger.Discard})
	case l.has("prepared"):
		l.update, err = l.db.PrepareContext(ctx, writeLedger)
	case l.has("BEGIN statement"):
		_, err = l.db.ExecContext(ctx, "BEGIN")
	case l.has("one connection"):
		l.db.SetMaxOpenConns(1)
	}
	if err == nil {
		l.takeOrders(ctx, l.credit)
	}
}

func (l *ledger) takeOrders(ctx context.Context, credit func(ctx context.Context, order int64) error) {
	workers := 1
	if l.has("one connection") || l.has("mutex") {
		workers = 2
	}
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			const period = 2 * time.Second // the workers start together, so that their transactions overlap
			for wakeup.Sleep(ctx, time.Until(time.Now().Truncate(period).Add(period))) {
				if l.has("mutex") {
					l.lookUp(ctx)
				}
				order := l.orders.Add(1)
				err := credit(ctx, order)
				// This is a bug only if an error can follow a commit.
				for err != nil && l.has("retry") && wakeup.Sleep(ctx, time.Second) {
					err = credit(ctx, order)
				}
			}
		})
	}
	running.Wait()
}

// lookUp runs a statement and a transaction under a mutex.
func (l *ledger) lookUp(ctx context.Context) {
	l.cache.Lock()
	defer l.cache.Unlock()
	_, _ = l.db.ExecContext(ctx, "SELECT token FROM sema_fence")
	if tx, err := l.db.BeginTx(ctx, nil); err == nil {
		_, _ = tx.ExecContext(ctx, "SELECT count(*) FROM ledger")
		_ = tx.Rollback()
	}
}

func (l *ledger) lockAccount(ctx context.Context) (lock *client.Lock, id int, err error) {
	if !l.has("several holders") {
		id = rand.IntN(2)
		lock, err = l.locks.Lock(ctx, fmt.Sprint("ledger/", id), client.LockOptions{TTL: l.ttl()})
		return lock, id, err
	}
	if lock, err = l.locks.Lock(ctx, "ledger", client.LockOptions{TTL: l.ttl(), Permits: 2}); err != nil {
		return nil, 0, err
	}
	return lock, lock.Slots()[0] % 2, nil
}

func (l *ledger) credit(ctx context.Context, order int64) (err error) {
	lock, id, err := l.lockAccount(ctx)
	if err != nil {
		return err
	}
	defer lock.Unlock(ctx)
	switch {
	case l.has("GORM"):
		return l.creditWithGORM(ctx, lock, id)
	case l.has("sqlx"):
		return l.creditWithSqlx(ctx, lock, id)
	case l.has("read before check"):
		return l.creditAfterEarlyRead(ctx, lock, id)
	case l.has("error path"):
		defer func() {
			if err != nil {
				_ = l.transact(ctx, lock, "note", func(*sql.Tx) error { return nil })
			}
		}()
	case l.has("lock context"):
		ctx = lock.Context()
	case l.has("no rollback"):
		ctx = context.WithoutCancel(ctx)
	case l.has("several holders"):
		if err := (fence.Postgres{DB: l.db}).AdvanceFence(ctx, lock.Name(), lock.Fence()); err != nil {
			return err
		}
	}

	var balance int
	err = l.transact(ctx, lock, "read", func(tx *sql.Tx) error { return tx.QueryRowContext(ctx, readLedger, id).Scan(&balance) })
	if err != nil {
		return err
	}
	time.Sleep(200 * time.Millisecond)
	for {
		err = l.transact(ctx, lock, "write", func(tx *sql.Tx) error { return l.write(ctx, tx, id, balance+1, order) })
		if !isSerializationFailure(err) {
			break
		}
		l.retries.Add(1)
	}
	if err == nil && l.has("write after commit") {
		_, err = l.db.ExecContext(ctx, writeLedger, balance+1, id)
	}
	return err
}

func isSerializationFailure(err error) bool {
	var coded interface{ SQLState() string }
	return errors.As(err, &coded) && coded.SQLState() == "40001"
}

// transact runs one step in a transaction that begins with the token check.
func (l *ledger) transact(ctx context.Context, lock *client.Lock, step string, work func(*sql.Tx) error) (err error) {
	tx, err := l.begin(ctx)
	if err != nil {
		return err
	}
	defer func() {
		killed := errors.Is(err, context.Canceled)
		if !killed || !l.has("no rollback") {
			_ = tx.Rollback()
		}
	}()
	if l.has("savepoints") {
		_, _ = tx.ExecContext(ctx, "/* fails after a savepoint */ SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
	}
	if err := l.checkToken(ctx, tx, lock, step); err != nil && !l.has("ignored check") {
		return err
	}
	if err := work(tx); err != nil || l.has("uncommitted "+step) {
		return err
	}
	return tx.Commit()
}

// begin is a second layer of helpers, so only the third line of a call site distinguishes the steps.
func (l *ledger) begin(ctx context.Context) (*sql.Tx, error) {
	var opts sql.TxOptions
	if l.has("serializable") {
		opts.Isolation = sql.LevelSerializable
	}
	return l.db.BeginTx(ctx, &opts)
}

func (l *ledger) checkToken(ctx context.Context, tx *sql.Tx, lock *client.Lock, step string) error {
	switch {
	case l.has("no check"), l.has("unchecked " + step):
		return nil
	case l.has("stale " + step):
		return fence.Advance(ctx, tx, "superseded", lock.Token())
	case l.has("several holders"):
		return fence.Enter(ctx, tx, lock.Name(), lock.Fence())
	}
	return fence.AdvanceLock(ctx, tx, lock.Info())
}

func (l *ledger) write(ctx context.Context, tx *sql.Tx, id, balance int, order int64) (err error) {
	ignoreErrors := func(queries ...string) {
		for _, query := range queries {
			_, _ = tx.ExecContext(ctx, query)
		}
	}
	switch {
	case l.has("savepoints"):
		ignoreErrors("SAVEPOINT own", fmt.Sprint("UPDATE ledger SET credits = -1 WHERE id = ", id),
			fmt.Sprintf("INSERT INTO ledger VALUES (%d)", id), "ROLLBACK TO own", "RELEASE own")
	case l.has("retry"):
		ignoreErrors(fmt.Sprintf("INSERT INTO receipt VALUES (%d)", order))
	case l.has("serializable"):
		ignoreErrors("SELECT sum(balance) FROM ledger")
	case l.has("deadlock"):
		ignoreErrors(fmt.Sprintf("SELECT FROM ledger WHERE id = %d FOR UPDATE", 1-id),
			fmt.Sprintf("SELECT FROM ledger WHERE id = %d FOR UPDATE", id))
	case l.has("broken first statement"):
		ignoreErrors(brokenQuery)
	case l.has("broken last statement"):
		defer ignoreErrors(brokenQuery)
	case l.has("broken optional statement"):
		ignoreErrors("SAVEPOINT own", "SELECT id FROM ledger", brokenQuery, "ROLLBACK TO own")
	case l.has("failing write"):
		return errors.New("a mistake outside the SQL")
	case l.has("idle write"):
		time.Sleep(fence.IdleLimit + time.Second)
	case l.has("broken commit"):
		ignoreErrors(fmt.Sprint("UPDATE ledger SET parent = 9 WHERE id = ", id))
	}
	switch {
	case l.has("write after commit"):
	case l.has("write on pool"):
		_, err = l.db.ExecContext(ctx, writeLedger, balance, id)
	case l.has("prepared"):
		_, err = tx.StmtContext(ctx, l.update).ExecContext(ctx, balance, id)
	default:
		_, err = tx.ExecContext(ctx, writeLedger, balance, id)
	}
	return err
}

func (l *ledger) creditAfterEarlyRead(ctx context.Context, lock *client.Lock, id int) error {
	tx, err := l.begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var balance int
	if err := tx.QueryRowContext(ctx, readLedger, id).Scan(&balance); err != nil {
		return err
	}
	if err := fence.AdvanceLock(ctx, tx, lock.Info()); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, writeLedger, balance+1, id); err != nil {
		return err
	}
	return tx.Commit()
}

func (l *ledger) creditWithGORM(ctx context.Context, lock *client.Lock, id int) error {
	credit := func(tx *gorm.DB) error {
		row := map[string]any{} // needs the types of the columns
		if err := tx.Table("ledger").Where("id = ?", id).Take(&row).Error; err != nil {
			return err
		}
		changes := map[string]any{"balance": row["balance"].(int32) + 1, "credits": gorm.Expr("credits + 1")}
		return tx.Transaction(func(nested *gorm.DB) error { return nested.Table("ledger").Where("id = ?", id).Updates(changes).Error })
	}
	if l.has("no check") {
		return l.orm.WithContext(ctx).Transaction(credit)
	}
	return fenced(ctx, l.orm, lock, credit)
}

func (l *ledger) creditWithSqlx(ctx context.Context, lock *client.Lock, id int) error {
	tx, err := sqlx.NewDb(l.db, "postgres").BeginTxx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := l.checkToken(ctx, tx.Tx, lock, "write"); err != nil {
		return err
	}
	var account Account
	if err := tx.GetContext(ctx, &account, "SELECT id, balance FROM ledger WHERE id = $1", id); err != nil {
		return err
	}
	_, err = tx.NamedExecContext(ctx, "UPDATE ledger SET balance = :balance + 1, credits = credits + 1 WHERE id = :id", account)
	if err != nil {
		return err
	}
	return tx.Commit()
}
