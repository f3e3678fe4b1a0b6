package quire

import (
	"context"
	"database/sql"
	"errors"
	"strings"
)

// Runs of a function before it takes the write lock at its BEGIN, and all its runs.
const concurrentRunsMax, runsMax = 2, 11

// workRun is one call of the function of Concurrently. BeginTx finds it in its context.
type workRun struct {
	concurrent bool // BeginTx sends BEGIN CONCURRENT.
	committed  bool
	unknown    error // Error of a commit whose outcome is unknown.
}

type workRunKey struct{}

func runOf(ctx context.Context) *workRun {
	run, _ := ctx.Value(workRunKey{}).(*workRun)
	return run
}

func (r *workRun) noteCommit(err error) {
	r.committed = err == nil
	if errors.Is(err, ErrOutcomeUnknown) {
		r.unknown = err
	}
}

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
// writers wait, so there is no conflict. It never calls work again after ErrOutcomeUnknown, or
// after work itself has committed.
func Concurrently(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	for runs, pause := 0, backoff(0); ; {
		run := &workRun{concurrent: runs < concurrentRunsMax}
		err := run.transact(ctx, db, work)
		runs++
		if !invitesRepeat(err) || runs == runsMax || !pause.wait(ctx) {
			return err
		}
	}
}

func invitesRepeat(err error) bool {
	return !errors.Is(err, ErrOutcomeUnknown) && (IsConflict(err) || errors.Is(err, ErrTransactionLost))
}

func (r *workRun) transact(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	tx, err := db.BeginTx(context.WithValue(ctx, workRunKey{}, r), nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()

	// work itself may call Commit.
	err = work(tx)
	switch {
	case r.unknown != nil:
		return r.unknown
	case r.committed && invitesRepeat(err):
		cause := "the function has committed its transaction, and has then failed: " + err.Error()
		return &outcomeError{outcome: ErrOutcomeUnknown, cause: cause}
	case r.committed || err != nil:
		return err
	}
	return tx.Commit()
}
