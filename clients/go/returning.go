package quire

// The node stores the rows of RETURNING with the request id, so that a repeat gets the same rows. It
// refuses the write if they exceed 64 KiB. Such a write runs in a transaction of its own instead,
// whose id is stored without any rows.
//
// Invariant: an attempt begins only when it is certain that no earlier one is or will be committed.

import (
	"context"
	"errors"
	"strings"
)

// Part of the node's refusal. Its code is also that of a value that is too large for SQLite.
const rowsTooLargeForID = "the result of a request with an id"

// sendWrite runs a write outside of the caller's transactions, at most once.
func (c *conn) sendWrite(ctx context.Context, s statement, r request) ([]*frame, error) {
	// A refused attempt would leave other values in last_insert_rowid() and changes() for the next.
	if s.returning && (s.counters.readsRowid || s.counters.readsChanges) {
		return c.sendInTransaction(ctx, r)
	}

	id, err := newRequestID()
	if err != nil {
		return nil, err
	}
	withID := r
	withID.id = id
	frames, err := c.sendUntilAnswered(ctx, withID)
	// sendUntilAnswered returns a refusal only when no attempt with this id can still succeed.
	if codeOf(err) == codeTooBig && strings.Contains(err.Error(), rowsTooLargeForID) {
		return c.sendInTransaction(ctx, r)
	}
	if err == nil {
		c.counters.follow(r.counters)
	}
	return frames, err
}

// sendInTransaction repeats a lost transaction until the context ends.
func (c *conn) sendInTransaction(ctx context.Context, r request) ([]*frame, error) {
	for pause := backoff(0); ; {
		frames, err := c.tryInTransaction(ctx, r)
		if !errors.Is(err, ErrTransactionLost) || !pause.wait(ctx) {
			return frames, err
		}
	}
}

// tryInTransaction returns rows only after their commit.
func (c *conn) tryInTransaction(ctx context.Context, r request) ([]*frame, error) {
	t, err := c.begin(ctx, beginImmediateFrame, false)
	if err != nil {
		return nil, err
	}
	if err := c.counters.check(r.counters); err != nil {
		t.Rollback()
		return nil, err
	}

	frames, err := c.exchange(ctx, r)
	switch {
	case errors.Is(err, errTooLarge):
		// Another attempt would have as many rows.
		t.Rollback()
		return nil, explainError(ctx, err)
	case IsConstraint(err):
		// With OR FAIL, the rows before the failing one stay. Otherwise this commits nothing.
		if unknown := t.commit(); errors.Is(unknown, ErrOutcomeUnknown) {
			return nil, unknown
		}
		return nil, err
	case err != nil:
		t.Rollback()
		return nil, t.noteFailure(ctx, err)
	}

	// The counters belong to this socket, and the commit may end on another one.
	c.counters.follow(r.counters)
	if err := t.commit(); err != nil {
		return nil, err
	}
	return frames, nil
}
