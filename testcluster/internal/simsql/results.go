package simsql

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// SQLSTATE codes.
const (
	divisionByZero      = "22012"
	inFailedTransaction = "25P02"
	idleInTransaction   = "25P03"
	lockNotAvailable    = "55P03"
)

// expectedStates are the errors that a correct statement may get every time: it has lost a race, follows another error, or
// creates something that exists already.
var expectedStates = []string{
	inFailedTransaction,
	lockNotAvailable,
	"40001", // serialization_failure
	"23505", // unique_violation
	"42701", // duplicate_column
	"42710", // duplicate_object
	"42723", // duplicate_function
	"42P06", // duplicate_schema
	"42P07", // duplicate_table
}

// codedError is an error from the server.
type codedError interface{ SQLState() string }

// sqlState returns the code of an error from the server, and "" for any other.
func sqlState(err error) string {
	var coded codedError
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}

// preparedSuffix distinguishes the preparation of a statement from its execution. It is not part of the reported name.
const preparedSuffix = "\nprepared"

var literals = regexp.MustCompile(`'[^']*'|\$?\b\d+\b`)

// recordResult keeps a statement's first unexpected error, until it succeeds. Statements that differ only in their literals
// count as one. db.mu must be held.
func (db *Database) recordResult(name, query string, err error) {
	if slices.Contains(expectedStates, sqlState(err)) {
		return
	}
	if db.statements == nil {
		db.statements = map[string]error{}
	}
	key := name + "\n" + literals.ReplaceAllString(query, "?")
	if _, known := db.statements[key]; !known || err == nil {
		db.statements[key] = err
	}
}

// CheckStatements returns an error that lists the statements which have failed every time. An invariant cannot detect them,
// because a program that writes nothing breaks nothing.
func (db *Database) CheckStatements() error {
	const maxListed = 5
	db.mu.Lock()
	defer db.mu.Unlock()
	var errs []error
	for _, key := range slices.Sorted(maps.Keys(db.statements)) {
		if err := db.statements[key]; err != nil && len(errs) < maxListed {
			name, _, _ := strings.Cut(key, "\n")
			errs = append(errs, fmt.Errorf("broken SQL: %q failed every time: %w", name, err))
		}
	}
	return errors.Join(errs...)
}
