//go:build linux

package quire

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func expectError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got the error %v, want %v", got, want)
	}
}

func beginWithInsert(t *testing.T, db *sql.DB, value int) *sql.Tx {
	t.Helper()
	tx, err := db.Begin()
	check(t, err)
	t.Cleanup(func() { tx.Rollback() })
	mustExec(t, tx, "INSERT INTO t VALUES (?)", value)
	return tx
}

func TestWriteWithLostAnswerRunsOnce(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	lost := fault{text: "INSERT", executed: true}
	p.plan(lost, fault{text: "INSERT"}, lost)
	if id, err := mustExec(t, db, "INSERT INTO t VALUES (1)").LastInsertId(); id != 1 {
		t.Fatalf("LastInsertId: %d, %v", id, err)
	}
	p.plan(lost)
	expectValue(t, db, "2", "WITH n AS (SELECT 2) INSERT INTO t SELECT * FROM n RETURNING rowid")
	p.plan(fault{text: "(4)", executed: true})
	mustExec(t, db, "INSERT INTO t VALUES (3); INSERT INTO t VALUES (4)")
	p.plan(fault{text: "group_concat", executed: true})
	expectTable(t, db, "1,2,3,4")
}

func TestCommitWithoutAnswerIsResolved(t *testing.T) {
	answerLost, requestLost := fault{text: "COMMIT", executed: true}, fault{text: "COMMIT"}
	for name, c := range map[string]struct {
		faults []fault
		err    error
		table  string
	}{
		"answer lost":             {[]fault{answerLost}, nil, "1"},
		"answer of check lost":    {[]fault{answerLost, {text: "BEGIN", executed: true}}, nil, "1"},
		"request lost":            {[]fault{requestLost}, ErrTransactionLost, ""},
		"request and mark lost":   {[]fault{requestLost, requestLost}, ErrTransactionLost, ""},
		"answer of the mark lost": {[]fault{requestLost, answerLost}, ErrTransactionLost, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProxy(t)
			db := newDatabase(t, p.address)
			tx := beginWithInsert(t, db, 1)
			p.plan(c.faults...)
			expectError(t, tx.Commit(), c.err)
			expectTable(t, db, c.table)
		})
	}
}

func TestNextLeaderKnowsTheCommit(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	tx, leader := beginWithInsert(t, db, 1), findLeader(t)
	process := leader.process.Process
	p.plan(fault{text: "COMMIT", executed: true, then: func() { process.Kill() }})
	err := tx.Commit()
	leader.kill()
	check(t, leader.start())
	check(t, err)
	expectTable(t, db, "1")
}

func TestOutcomeIsUnknownWhenTheContextEndsFirst(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	p.plan(fault{text: "INSERT", executed: true, then: cancel})
	_, err := db.ExecContext(ctx, "INSERT INTO t VALUES (1)")
	expectError(t, err, ErrOutcomeUnknown)
	expectError(t, err, context.Canceled)

	ctx, cancel = context.WithCancel(context.Background())
	defer cancel()
	tx, err := db.BeginTx(ctx, nil)
	check(t, err)
	mustExec(t, tx, "INSERT INTO t VALUES (2)")
	p.plan(fault{text: "COMMIT", executed: true, then: cancel})
	expectError(t, tx.Commit(), ErrOutcomeUnknown)
	expectTable(t, db, "1,2")
}

func TestWriteWithoutIDIsNotRepeated(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	p.plan(fault{text: "VACUUM", executed: true})
	_, err := db.Exec("VACUUM")
	expectError(t, err, ErrOutcomeUnknown)
}

func TestStatementsOfLostTransactionDoNotRunOutsideIt(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	tx := beginWithInsert(t, db, 1)
	p.plan(fault{text: "INSERT", executed: true})
	for i := 0; i < 2; i++ {
		_, err := tx.Exec("INSERT INTO t VALUES (2)")
		expectError(t, err, ErrTransactionLost)
	}
	expectError(t, tx.Commit(), ErrTransactionLost)
	check(t, beginWithInsert(t, db, 3).Commit())
	expectTable(t, db, "3")
}

func TestSettingsSurviveANewSocket(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	db.SetMaxOpenConns(1)
	mustExec(t, db, "PRAGMA foreign_keys = OFF; PRAGMA busy_timeout = 1234")
	p.plan(fault{text: "INSERT"})
	mustExec(t, db, "INSERT INTO t VALUES (1)")
	expectValue(t, db, "0", "PRAGMA foreign_keys")
	expectValue(t, db, "1234", "PRAGMA busy_timeout")
}

func TestBrokenRowsEndWithAnError(t *testing.T) {
	db := newDatabase(t)
	rows, err := db.Query(endlessQuery)
	check(t, err)
	defer rows.Close()
	restartLeader(t)
	for rows.Next() {
	}
	if rows.Err() == nil {
		t.Fatal("the rows ended without an error")
	}
}

// leftWithin is generous: the aim is 2 s. It is still far below the timeout of a call.
const leftWithin = 7500 * time.Millisecond

// expectWritesLeaveAFrozenLeader stops the leader, and then runs all writes at the same time.
// The time of the election depends on the machine, so it does not count.
func expectWritesLeaveAFrozenLeader(t *testing.T, writes ...func() error) {
	t.Helper()
	frozen := findLeader(t)
	check(t, frozen.process.Process.Signal(syscall.SIGSTOP))
	defer frozen.process.Process.Signal(syscall.SIGCONT)
	results := make(chan error, len(writes))
	for _, write := range writes {
		go func(write func() error) { results <- write() }(write)
	}
	began := time.Now()
	findLeaderExcept(t, frozen)
	elected := time.Now()
	for range writes {
		check(t, <-results)
	}
	t.Logf("a new leader after %v, the writes after %v", elected.Sub(began), time.Since(began))
	if late := time.Since(elected); late > leftWithin {
		t.Errorf("the writes ended %v after the election", late)
	}
}

// One write has a socket to the frozen leader. One must dial, and knows that leader. One knows none.
func TestWritesLeaveAFrozenLeader(t *testing.T) {
	if testing.Short() {
		t.Skip("long")
	}
	connected := newDatabase(t)
	dsn := fmt.Sprintf("quire://%s/test%d?timeout=%v",
		strings.Join(addresses, ","), databases, patience)
	informed := open(t, dsn)
	informed.SetMaxIdleConns(0)
	check(t, informed.Ping())
	var writes []func() error
	for _, db := range []*sql.DB{connected, informed, open(t, dsn)} {
		db := db
		writes = append(writes, func() error {
			_, err := db.Exec("INSERT INTO t VALUES (1)")
			return err
		})
	}
	expectWritesLeaveAFrozenLeader(t, writes...)
	expectTable(t, connected, "1,1,1")
}

// A former leader may still run a slow statement. Its caller must get the answer.
func TestNodeThatAnswersIsNotLeftForAnotherLeader(t *testing.T) {
	leader, c := findLeader(t), &connector{addresses: addresses}
	follower := nodes[0]
	if follower == leader {
		follower = nodes[1]
	}
	if c.isReplaced(&socket{address: follower.address}) {
		t.Fatal("the driver has left a node that answers")
	}
}

func TestInsertsRunOnceWhileLeadersAreKilled(t *testing.T) {
	if testing.Short() {
		t.Skip("long")
	}
	const writers, kills = 8, 3
	total := 2000
	if text := os.Getenv("QUIRE_TEST_INSERTS"); text != "" {
		var err error
		if total, err = strconv.Atoi(text); err != nil || total < 100 {
			t.Fatalf("QUIRE_TEST_INSERTS is %q: use a number of 100 or more", text)
		}
	}
	db := newDatabase(t)
	db.SetMaxIdleConns(writers)
	var next atomic.Int64
	// Progress triggers the kills, so a slow cluster has time to recover.
	due, results := make(chan struct{}), make(chan error, writers)
	write := func() error {
		for v := int(next.Add(1)); v <= total; v = int(next.Add(1)) {
			if v%(total/(kills+1)+1) == 0 {
				due <- struct{}{}
			}
			_, err := db.Exec("INSERT INTO t VALUES (?)", v)
			for IsBusy(err) {
				_, err = db.Exec("INSERT INTO t VALUES (?)", v)
			}
			if err != nil {
				return fmt.Errorf("insert %d: %w", v, err)
			}
		}
		return nil
	}
	for i := 0; i < writers; i++ {
		go func() { results <- write() }()
	}
	for running := writers; running > 0; {
		select {
		case err := <-results:
			check(t, err)
			running--
		case <-due:
			restartLeader(t)
		}
	}
	expectValue(t, db, fmt.Sprintf("%d rows, %[1]d different, 1 to %[1]d", total),
		"SELECT format('%d rows, %d different, %d to %d', "+
			"count(*), count(DISTINCT v), min(v), max(v)) FROM t")
}
