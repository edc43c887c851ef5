package simsql

import (
	"context"
	"errors"
	"fmt"
	"regexp"
)

var (
	isEmpty    = regexp.MustCompile(`^[;\s]*$`).MatchString
	isReadOnly = regexp.MustCompile(`(?i)\bREAD\s+ONLY\b`).MatchString
	isCommit   = regexp.MustCompile(`(?i)^(?:COMMIT|END)(?:\s+WORK|\s+TRANSACTION)?[;\s]*$`).MatchString
	isRollback = regexp.MustCompile(`(?i)^(?:ROLLBACK|ABORT)(?:\s+WORK|\s+TRANSACTION)?[;\s]*$`).MatchString
)

// respond runs a request, and passes its response to the driver. If the request has no response of its own, respond closes
// the session.
func (w *wire) respond(deadline context.Context, r *request) error {
	ctx, cancel := context.WithCancel(w.currentWaits())
	defer cancel()
	defer context.AfterFunc(deadline, cancel)()

	err := w.run(ctx, r)
	if r.explains(err) {
		w.deliver(r.response)
		return nil
	}
	w.conn.terminate(err)
	if code := sqlState(err); code != "" {
		w.deliver(serverError{code: code, text: err.Error()}.encode(errorMessage, "FATAL"))
		return nil
	}
	return err
}

// currentWaits returns the context that a cancel request ends. An earlier one has no effect outside its transaction.
func (w *wire) currentWaits() context.Context {
	db := w.conn.db
	db.mu.Lock()
	defer db.mu.Unlock()
	if w.conn.tx.Load() == nil {
		w.waits, w.cancelWaits = context.WithCancel(context.Background())
	}
	return w.waits
}

// run runs a request as a statement, or as the start or end of a transaction.
func (w *wire) run(ctx context.Context, r *request) error {
	c := w.conn
	if r.authenticates {
		return c.request(func() error { return w.authenticate(r) })
	}
	forward := func() error { return w.backend.forward(r) }
	s := newStatement(c, r.script(), forward)
	s.prepareOnly = len(r.executed) == 0
	if len(r.queries()) > 1 {
		s.name = "batch at " + s.lines
	}
	tx := c.tx.Load()
	switch {
	case isEmpty(s.query): // a ping, or the removal of a prepared statement
		return c.request(forward)
	case s.prepareOnly:
		return s.run(ctx)
	case tx == nil && isBegin(s.query):
		_, err := c.begin(context.Background(), isReadOnly(s.query), forward)
		return err
	case tx != nil && isCommit(s.query):
		return tx.commit(func() error { return w.forwardCommit(r) })
	case tx != nil && isRollback(s.query):
		return tx.rollback(forward)
	}

	err := s.run(ctx)
	// A batch with its own BEGIN and COMMIT may fail in between. It then holds no locks, and can only be rolled back.
	begins := tx == nil && r.status == statusInTransaction
	ends := tx != nil && r.status == statusIdle
	if r.explains(err) && (begins || ends) {
		return w.fail(fmt.Errorf("the %s begins or ends a transaction together with other statements: use Begin and Commit", s.name))
	}
	return err
}

// forwardCommit forwards a COMMIT. In a transaction that has failed, the server rolls back instead, without an error.
func (w *wire) forwardCommit(r *request) error {
	hasFailed := w.backend.status == statusFailed
	if err := w.backend.forward(r); err != nil {
		return err
	}
	if hasFailed {
		r.err = errFailedEarlier
	}
	return r.err
}

var errFailedEarlier = errors.New("the server rolled the transaction back, because one of its statements had failed")
