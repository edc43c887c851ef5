package simsql

import (
	"fmt"
	"slices"
	"strings"
)

// HasBlockedTransaction reports whether a transaction is waiting for a lock.
func (db *Database) HasBlockedTransaction() bool {
	db.mu.Lock()
	defer db.mu.Unlock()
	return slices.ContainsFunc(db.transactions, func(tx *transaction) bool { return tx.blocked != nil })
}

// checkDeadlock must be called after each blocked try of tx, with db.mu held. If all other transactions are blocked too, tx
// waits for one of them, and is marked as stuck. Once all are stuck, their waits form a cycle.
func (db *Database) checkDeadlock(tx *transaction) {
	anyRunning := slices.ContainsFunc(db.transactions, func(tx *transaction) bool { return tx.blocked == nil })
	isAdvisory := strings.Contains(tx.blocked.query, "pg_advisory") // a session can hold such a lock without a transaction
	if anyRunning || isAdvisory || len(db.transactions) == 1 {
		return
	}
	tx.stuck = true
	var waits []string
	for _, other := range db.transactions {
		if !other.stuck {
			return
		}
		waits = append(waits, fmt.Sprintf("the transaction of %s waits in %q", other.lines, other.blocked.name))
	}
	tx.conn.process.Fail(fmt.Errorf("deadlock in the database: lock rows in the same order everywhere, "+
		"and keep no transaction open outside the replicas\n  %s", strings.Join(waits, "\n  ")))
}

// unblock records that tx does not wait, so it may free the locks for which others do. db.mu must be held.
func (db *Database) unblock(tx *transaction) {
	if tx.blocked == nil {
		return
	}
	tx.blocked = nil
	for _, other := range db.transactions {
		other.stuck = false
	}
}
