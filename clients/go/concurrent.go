package quire

import (
	"context"
	"database/sql"
	"errors"
	"strings"
)

// Runs of a function before it takes the write lock at its BEGIN, and all its runs.
const concurrentRunsMax, runsMax = 2, 11

// A context with this key makes BeginTx send BEGIN CONCURRENT.
type concurrentKey struct{}

// The node adds this to the error of a constraint that only another transaction's commit has broken.
const conflictRemark = "the transaction was rolled back because another transaction"

// IsConflict reports whether another transaction has caused the error, so that a new run of the
// whole transaction may succeed. That is IsBusy, or a constraint that held until the commit.
func IsConflict(err error) bool {
	return IsBusy(err) || IsConstraint(err) && strings.Contains(err.Error(), conflictRemark)
}

// Concurrently runs work in a transaction that blocks no other writer before its commit. It commits
// if work returns nil, and rolls back otherwise.
//
// After a conflict or a change of the leader, it calls work again. From the third call on, other
// writers wait, so there is no conflict. It never calls work again after ErrOutcomeUnknown.
func Concurrently(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	for runs, pause := 0, backoff(0); ; {
		begin := ctx
		if runs < concurrentRunsMax {
			begin = context.WithValue(ctx, concurrentKey{}, true)
		}
		err := runTransaction(begin, db, work)
		runs++
		mayRepeat := !errors.Is(err, ErrOutcomeUnknown) && (IsConflict(err) || errors.Is(err, ErrTransactionLost))
		if !mayRepeat || runs == runsMax || !pause.wait(ctx) {
			return err
		}
	}
}

func runTransaction(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}
