package simsql

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/semanode/sema/fence"
)

// idleSetting is the setting with which the token check limits the idle time.
const idleSetting = "idle_in_transaction_session_timeout"

var errRolledBack = errors.New("the program rolled the transaction back: log its error, or commit it even if it only reads")

// transaction implements [driver.Tx].
type transaction struct {
	conn  *conn
	inner driver.Tx
	ctx   context.Context // of BeginTx
	site  string
	// shouldCommit is false if the transaction is read-only, or a fault has delayed its start.
	shouldCommit bool

	// Guarded by db.mu.
	idleLimited bool        // the token check has set its idle limit
	idleTimer   *time.Timer // nil unless that limit is running
	blocked     *statement  // the statement that is waiting for a lock, or nil
	stuck       bool        // see checkDeadlock
}

func (c *conn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	tx := &transaction{conn: c, ctx: ctx, site: callSite()}
	called := time.Now()
	begin := func() (err error) {
		tx.inner, err = c.session.BeginTx(context.Background(), opts)
		c.db.recordResult("BEGIN at "+tx.site, "", err)
		if err == nil {
			c.db.transactions = append(c.db.transactions, tx)
		}
		return err
	}
	err := c.process.Do(Effect{Name: "BEGIN at " + tx.site, IsBegin: true, Try: func() error { return c.request(begin) }})
	if err != nil {
		return nil, err
	}
	tx.shouldCommit = !opts.ReadOnly && time.Since(called) == 0
	c.tx = tx
	return tx, nil
}

func (tx *transaction) commitName() string { return "COMMIT of " + tx.site }

func (tx *transaction) Commit() error {
	c := tx.conn
	c.tx = nil
	commit := func() error {
		c.db.removeTransaction(c)
		err := tx.inner.Commit()
		failedEarlier := err != nil && sqlState(err) == "" // the driver reports a rollback
		if !failedEarlier {
			c.db.recordResult(tx.commitName(), "", err)
		}
		return err
	}
	return c.process.Do(Effect{Name: tx.commitName(), Try: func() error { return c.request(commit) }})
}

func (tx *transaction) Rollback() error {
	c := tx.conn
	c.tx = nil
	err := c.request(func() error {
		c.db.removeTransaction(c)
		c.process.Record("rolls back the transaction of " + tx.site)
		return tx.inner.Rollback()
	})
	killed := c.process.Life().Err() != nil
	if tx.shouldCommit && !killed {
		c.process.CountResult(tx.commitName(), cmp.Or(err, errRolledBack))
	}
	return err
}

// removeTransaction forgets and returns the open transaction of c, or returns nil if it has none. db.mu must be held.
func (db *Database) removeTransaction(c *conn) *transaction {
	i := slices.IndexFunc(db.transactions, func(tx *transaction) bool { return tx.conn == c })
	if i < 0 {
		return nil
	}
	tx := db.transactions[i]
	db.transactions = slices.Delete(db.transactions, i, i+1)
	db.unblock(tx)
	tx.stopIdleTimer()
	return tx
}

// run runs a statement in the transaction.
func (tx *transaction) run(ctx context.Context, s *statement) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(tx.ctx, cancel)()
	if !s.prepareOnly {
		if err := s.sleep(ctx, Latency); err != nil {
			return err
		}
	}
	return s.retry(ctx, func() error { return tx.try(s) })
}

// try sends a statement once, and updates the transaction's state. db.mu must be held.
func (tx *transaction) try(s *statement) error {
	c := tx.conn
	tx.stopIdleTimer()
	err := tx.tryAfterSavepoint(s)
	if errors.Is(err, ErrBlocked) {
		tx.blocked = s
		c.db.checkDeadlock(tx)
		return err
	}
	c.db.unblock(tx)
	if err != nil {
		c.process.Record(fmt.Sprintf("gets an error from %q: %v", s.name, err))
	}
	if err == nil && strings.Contains(s.query, idleSetting) {
		tx.idleLimited = true
		err = exec(c.session, "SET LOCAL "+idleSetting+" = 0") // the server would measure real time
	}
	if tx.idleLimited {
		tx.startIdleTimer()
	}
	return err
}

// tryAfterSavepoint keeps a lock timeout from aborting the transaction. It does not release its savepoint, because that
// would also release one that the statement has created.
func (tx *transaction) tryAfterSavepoint(s *statement) error {
	if !s.mayBlock() {
		return s.try()
	}
	session := tx.conn.session
	err := exec(session, "SAVEPOINT sema_simulate; SET LOCAL lock_timeout = 1")
	aborted := sqlState(err) == inFailedTransaction // the statement may still roll back to the program's savepoint
	if err != nil && !aborted {
		return err
	}
	if err := s.try(); !errors.Is(err, ErrBlocked) {
		return err
	}
	if err := exec(session, "ROLLBACK TO sema_simulate; RELEASE sema_simulate"); err != nil {
		return err
	}
	return ErrBlocked
}

// startIdleTimer applies the idle limit in virtual time. db.mu must be held.
func (tx *transaction) startIdleTimer() {
	c := tx.conn
	var timer *time.Timer
	timer = time.AfterFunc(fence.IdleLimit, func() {
		c.db.mu.Lock()
		defer c.db.mu.Unlock()
		if tx.idleTimer == timer {
			c.process.Record("exceeds the idle limit in the transaction of " + tx.site)
			c.terminateLocked(idleError{})
		}
	})
	tx.idleTimer = timer
}

func (tx *transaction) stopIdleTimer() {
	if tx.idleTimer != nil {
		tx.idleTimer.Stop()
		tx.idleTimer = nil
	}
}

// idleError stands for the error with which the server terminates an idle session.
type idleError struct{}

func (idleError) SQLState() string { return idleInTransaction }

func (idleError) Error() string {
	return fmt.Sprintf("the session was terminated, because its transaction was idle for %v", fence.IdleLimit)
}
