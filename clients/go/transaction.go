package quire

// BEGIN carries the request id of a transaction, and the node stores the id at COMMIT.
//
// Invariant: a statement of a transaction is sent once, on the socket that began the transaction.

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
)

var (
	beginFrame           = encodeExec("BEGIN")
	beginImmediateFrame  = encodeExec("BEGIN IMMEDIATE")
	beginConcurrentFrame = encodeExec("BEGIN CONCURRENT")
	commitFrame          = encodeExec("COMMIT")
	rollbackFrame        = encodeExec("ROLLBACK")
	// Outcome that marks the id of a lost transaction. A committed one has an empty outcome.
	markLostFrame = newFrame(requestOutcome).putWord(0).putBlob([]byte("lost")).finish()
)

// Start of the node's answer to a BEGIN whose id a single write has stored.
const usedByStatement = "this request id was used for a statement"

type transaction struct {
	conn *conn
	ctx  context.Context // Context of BeginTx. It also applies to Commit.
	id   *requestID      // nil if the transaction is read-only.
	lost error           // Set when the node has rolled the transaction back.
}

func (c *conn) Begin() (driver.Tx, error) {
	return c.BeginTx(context.Background(), driver.TxOptions{})
}

// BeginTx accepts all isolation levels up to serializable, which is SQLite's only level.
func (c *conn) BeginTx(ctx context.Context, options driver.TxOptions) (driver.Tx, error) {
	if level := sql.IsolationLevel(options.Isolation); level > sql.LevelSerializable {
		return nil, fmt.Errorf("quire: the isolation level %v is unsupported: use the default", level)
	}
	if c.tx != nil {
		return nil, errors.New("quire: this connection has a transaction already: use a savepoint")
	}
	frame := beginImmediateFrame
	readOnly := options.ReadOnly || c.connector.readOnly
	if readOnly {
		frame = beginFrame
	} else if run := runOf(ctx); run != nil && run.concurrent {
		frame = beginConcurrentFrame
	} else if run == nil && c.connector.defersLock {
		frame = beginFrame
	}
	t, err := c.begin(ctx, frame, readOnly)
	if err != nil {
		return nil, err
	}
	return t, nil
}

func (c *conn) begin(ctx context.Context, frame []byte, readOnly bool) (_ *transaction, err error) {
	t := &transaction{conn: c, ctx: ctx}
	if !readOnly {
		if t.id, err = newRequestID(); err != nil {
			return nil, err
		}
	}
	ctx, cancel := c.connector.limitTime(ctx)
	defer cancel()
	c.bufferRows(ctx)
	if _, err := c.sendUntilAnswered(ctx, request{frame: frame, id: t.id}); err != nil {
		return nil, err
	}
	c.tx = t
	return t, nil
}

// send runs a statement of the transaction.
func (t *transaction) send(ctx context.Context, r request) ([]*frame, error) {
	if t.lost != nil {
		return nil, t.lost
	}
	if r.writes && t.id == nil {
		return nil, &Error{Code: codeReadOnly, Message: "the transaction is read-only"}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := t.conn.counters.check(r.counters); err != nil {
		return nil, err
	}
	frames, err := t.conn.exchange(ctx, r)
	if err != nil {
		return nil, t.noteFailure(ctx, err)
	}
	return frames, nil
}

// noteFailure marks the transaction as lost if the error ended it. It returns the caller's error.
func (t *transaction) noteFailure(ctx context.Context, err error) error {
	if !needsNewSocket(err) && codeOf(err) != codeTransactionEnded {
		return err
	}
	t.lost = newOutcomeError(ctx, ErrTransactionLost, err)
	return t.lost
}

// Rollback always succeeds. If the request fails, closing the socket rolls back.
func (t *transaction) Rollback() error {
	c := t.conn
	if c.streaming != nil {
		c.streaming.Close()
	}
	c.tx = nil
	if c.socket != nil {
		ctx, cancel := c.connector.limitTime(context.Background())
		defer cancel()
		_, err := c.exchange(ctx, request{frame: rollbackFrame})
		if err != nil && !strings.Contains(err.Error(), "no transaction is active") {
			c.closeSocket()
		}
	}
	return nil
}

func (t *transaction) Commit() error {
	err := t.commit()
	if run := runOf(t.ctx); run != nil {
		run.noteCommit(err)
	}
	return err
}

func (t *transaction) commit() error {
	c := t.conn
	ctx, cancel := c.connector.limitTime(t.ctx)
	defer cancel()
	c.bufferRows(ctx)
	if t.lost == nil && ctx.Err() != nil {
		t.lost = newOutcomeError(ctx, ErrTransactionLost, ctx.Err())
	}
	// A read-only transaction has nothing to commit.
	if t.lost != nil || t.id == nil {
		t.Rollback()
		return t.lost
	}
	c.tx = nil
	_, err := c.exchange(ctx, request{frame: commitFrame})
	switch {
	case err == nil:
		return nil
	case isUnanswered(err):
		return t.resolveCommit(ctx, err)
	}
	// A node that refused the request without running it still has the transaction.
	t.Rollback()
	return t.noteFailure(ctx, err)
}

// resolveCommit finds out whether a COMMIT without an answer was executed.
func (t *transaction) resolveCommit(ctx context.Context, cause error) error {
	executed, err := t.conn.settle(ctx, t.id, cause)
	if err == nil && !executed {
		return newOutcomeError(ctx, ErrTransactionLost, cause)
	}
	return err
}

// settle finds out whether a request without an answer was executed. Its error is ErrOutcomeUnknown.
//
// It sends BEGIN with the same id. The node answers AlreadyExecuted if the id is stored. Otherwise
// this function commits an empty transaction that marks the id as lost. Then a delayed first
// attempt cannot succeed, and a quorum has confirmed the result.
func (c *conn) settle(ctx context.Context, id *requestID, cause error) (executed bool, _ error) {
	for pause := backoff(0); ; {
		check := request{frame: beginImmediateFrame, id: id, checks: true}
		frames, err := c.sendUntilAnswered(ctx, check)
		if err == nil && frames[0].kind == answerAlreadyExecuted {
			answer := frames[0]
			answer.takePadded(2 * wordBytes) // Last insert rowid, rows affected.
			outcome := answer.takeBlob()
			if err = answer.err; err == nil && len(outcome) == 0 {
				return true, nil
			}
		} else if err == nil {
			err = c.useSocket(ctx, commitAsLost)
		} else if strings.HasPrefix(describeCause(err), usedByStatement) {
			return true, nil
		}
		if err == nil {
			return false, nil
		}
		c.closeSocket()
		if codeOf(err) == codeRequestForgotten || IsUnauthorized(err) || !pause.wait(ctx) {
			cause = fmt.Errorf("%s; the check failed: %s", describeCause(cause), describeCause(err))
			return false, newOutcomeError(ctx, ErrOutcomeUnknown, cause)
		}
	}
}

func commitAsLost(s *socket) error {
	// COMMIT waits for the mark's answer. Without the mark, the id would count as committed.
	_, err := s.call(markLostFrame, answerEmpty)
	if err == nil {
		_, err = s.call(commitFrame, answerResult)
	}
	return err
}
