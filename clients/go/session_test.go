//go:build linux

package quire

// These tests cover the state of a connection, and its reuse by the pool.

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func takeConn(t *testing.T, db *sql.DB) *sql.Conn {
	t.Helper()
	c, err := db.Conn(context.Background())
	check(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func refuse(text string, code uint64) fault {
	return fault{text: text, answer: newFrame(answerFailure).putWord(code).putText("no").finish()}
}

func TestLostTemporaryTableDoesNotExposeTheRealOne(t *testing.T) {
	p, ctx := newProxy(t), context.Background()
	db := newDatabase(t, p.address)
	c := takeConn(t, db)
	mustExec(t, c, "INSERT INTO t VALUES (1); CREATE TEMP TABLE t(v)")
	p.plan(fault{text: "DELETE"})
	_, err := c.ExecContext(ctx, "DELETE FROM t")
	expectError(t, err, ErrOutcomeUnknown)
	_, err = c.ExecContext(ctx, "DROP TABLE t")
	expectError(t, err, ErrSessionLost)
	check(t, c.Close())
	expectTable(t, db, "1")
}

func TestCommitIsResolvedWithoutTheTemporaryTables(t *testing.T) {
	p := newProxy(t)
	tx := beginWithInsert(t, newDatabase(t, p.address), 1)
	mustExec(t, tx, "CREATE TEMP TABLE scratch(v)")
	p.plan(fault{text: "COMMIT", executed: true})
	check(t, tx.Commit())
}

func TestTemporaryTableDoesNotReachTheNextCaller(t *testing.T) {
	db := newDatabase(t)
	mustExec(t, db, "CREATE TABLE temp.t(v)")
	mustExec(t, db, "INSERT INTO t VALUES (1)")
	expectValue(t, db, "1", "SELECT count(*) FROM main.t")
}

func TestFailedCommitKeepsTemporaryTables(t *testing.T) {
	c := takeConn(t, newDatabase(t))
	_, err := c.ExecContext(context.Background(), `CREATE TEMP TABLE scratch(v);
		CREATE TABLE u(k PRIMARY KEY, parent REFERENCES u DEFERRABLE INITIALLY DEFERRED);
		BEGIN; INSERT INTO u VALUES (1, 2); COMMIT`)
	if !IsConstraint(err) {
		t.Fatalf("got %v", err)
	}
	expectValue(t, c, "0", "SELECT count(*) FROM scratch")
}

func TestSettingsOfATransactionSurviveANewLeader(t *testing.T) {
	if testing.Short() {
		t.Skip("long")
	}
	c := takeConn(t, newDatabase(t))
	mustExec(t, c, `CREATE TABLE parent(k PRIMARY KEY); INSERT INTO parent VALUES (1);
		CREATE TABLE child(k REFERENCES parent ON DELETE CASCADE); INSERT INTO child VALUES (1);
		PRAGMA foreign_keys = OFF;
		BEGIN; PRAGMA foreign_keys = ON; PRAGMA recursive_triggers = ON; COMMIT`)
	restartLeader(t)
	mustExec(t, c, "DROP TABLE parent")
	expectValue(t, c, "1", "SELECT count(*) FROM child")
	expectValue(t, c, "1", "PRAGMA recursive_triggers")
}

func TestSettingsSurviveACancelledTransaction(t *testing.T) {
	db := newDatabase(t)
	db.SetMaxOpenConns(1)
	mustExec(t, db, "PRAGMA foreign_keys = OFF")
	ctx, cancel := context.WithCancel(context.Background())
	_, err := db.BeginTx(ctx, nil)
	cancel()
	check(t, err)
	expectValue(t, db, "0", "PRAGMA foreign_keys")
}

func TestRefusedCommitLeavesNoTransactionInThePool(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	tx := beginWithInsert(t, db, 1)
	p.plan(refuse("COMMIT", codeNoMemory))
	if err := tx.Commit(); codeOf(err) != codeNoMemory {
		t.Fatalf("got %v", err)
	}
	expectTable(t, db, "")
}

func TestPartlyExecutedTextIsNotSafeToRepeat(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	const codeUnique = 2067
	lateUnique := newFrame(answerFailure).putWord(codeUnique).putText(conflictRemark).finish()
	faults := []fault{refuse("(2)", codeBusy), {text: "(2)"}, {text: "COMMIT", answer: lateUnique}}
	for _, f := range faults {
		p.plan(f)
		_, err := db.Exec("INSERT INTO t VALUES (1); BEGIN; INSERT INTO t VALUES (2); COMMIT")
		if !errors.Is(err, ErrOutcomeUnknown) || IsConflict(err) || errors.Is(err, ErrTransactionLost) {
			t.Fatalf("got %v", err)
		}
	}
}

func TestForgottenIDIsAnUnknownOutcome(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	p.plan(fault{text: "INSERT", executed: true}, refuse("INSERT", codeRequestForgotten))
	_, err := db.Exec("INSERT INTO t VALUES (1)")
	expectError(t, err, ErrOutcomeUnknown)
	tx := beginWithInsert(t, db, 2)
	p.plan(fault{text: "COMMIT", executed: true}, refuse("BEGIN", codeRequestForgotten))
	expectError(t, tx.Commit(), ErrOutcomeUnknown)
	expectTable(t, db, "1,2")
}

func TestOversizedAnswerIsNotRequestedAgain(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	p.plan(fault{text: "SELECT", answer: []byte{0xff, 0xff, 0xff, 0xff, answerRows, 0, 0, 0}})
	if err := db.Ping(); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Fatalf("got %v", err)
	}
}

func TestTimeoutEndsAnExecWithEndlessRows(t *testing.T) {
	newDatabase(t)
	dsn := fmt.Sprintf("quire://%s/test%d?timeout=200ms", strings.Join(addresses, ","), databases)
	_, err := open(t, dsn).Exec(endlessQuery)
	expectError(t, err, context.DeadlineExceeded)
}

func TestOldCheckDoesNotEndACall(t *testing.T) {
	t.Parallel()
	began := time.Now().Add(-silenceMax)
	w := watchdog{checks: map[string]*lastChecks{"a:1": {frozenAt: began.Add(-time.Second)}}}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	hasRecovered := func() bool {
		cancel()
		return false
	}
	if w.wait(ctx, "a:1", func() time.Time { return began }, hasRecovered) {
		t.Fatal("a check from before the call has ended the call")
	}
}
