//go:build linux

package quire

import (
	"context"
	"database/sql"
	"errors"
	"testing"
)

// Another writer changes what the first two runs have read. It would have to wait for the third.
func TestConcurrentlyRepeatsAfterAConflict(t *testing.T) {
	db, runs := newDatabase(t), 0
	db.SetMaxOpenConns(2)
	check(t, Concurrently(context.Background(), db, func(tx *sql.Tx) error {
		mustExec(t, tx, "INSERT INTO t VALUES (10 + (SELECT count(*) FROM t))")
		if runs++; runs < 3 {
			mustExec(t, db, "INSERT INTO t VALUES (?)", runs)
		}
		return nil
	}))
	expectValue(t, db, "12", "SELECT max(v) FROM t")
	expectValue(t, db, "3", "SELECT count(*) FROM t")
}

func TestConcurrentlyRollsBackAfterAnError(t *testing.T) {
	db, own := newDatabase(t), errors.New("no")
	err := Concurrently(context.Background(), db, func(tx *sql.Tx) error {
		mustExec(t, tx, "INSERT INTO t VALUES (1)")
		return own
	})
	expectError(t, err, own)
	expectValue(t, db, "0", "SELECT count(*) FROM t")
}

// A function commits by itself. Then it ends, or meets a conflict in another transaction.
func TestConcurrentlyStoresAFunctionThatCommitsOnce(t *testing.T) {
	db := newDatabase(t)
	commitAndReturn := func(later error) error {
		return Concurrently(context.Background(), db, func(tx *sql.Tx) error {
			mustExec(t, tx, "INSERT INTO t VALUES ((SELECT count(*) FROM t))")
			check(t, tx.Commit())
			return later
		})
	}
	check(t, commitAndReturn(nil))
	expectError(t, commitAndReturn(&Error{Code: codeBusy}), ErrOutcomeUnknown)
	expectValue(t, db, "2", "SELECT count(*) FROM t")
}
