//go:build linux

package quire

// These tests cover writes whose RETURNING has more rows than the node stores with a request id.

import (
	"context"
	"database/sql"
	"errors"
	"testing"
)

const claimJobs = "UPDATE job SET claims = claims + 1 RETURNING id, claims, payload"

// newJobs makes 400 jobs of 200 bytes.
func newJobs(t *testing.T, through ...string) *sql.DB {
	t.Helper()
	db := newDatabase(t, through...)
	mustExec(t, db, `CREATE TABLE job(id INTEGER PRIMARY KEY, claims, payload);
		INSERT INTO job SELECT value, 0, hex(zeroblob(100)) FROM generate_series(1, 400)`)
	return db
}

func expectClaims(t *testing.T, s session, want string) {
	t.Helper()
	expectValue(t, s, want, "SELECT group_concat(DISTINCT claims) FROM job")
}

func TestLargeReturningRunsOnce(t *testing.T) {
	// The first UPDATE is the attempt with an id, which the node refuses.
	refusedAndLost := fault{text: "UPDATE", executed: true}
	passBegin := fault{text: "BEGIN", executed: true}
	for name, faults := range map[string][]fault{
		"no fault":                  nil,
		"refusal lost":              {refusedAndLost},
		"BEGIN and rows lost":       {passBegin, {text: "UPDATE", executed: true}},
		"COMMIT lost":               {{text: "COMMIT"}},
		"answer of the COMMIT lost": {{text: "COMMIT", executed: true}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newProxy(t)
			db := newJobs(t, p.address)
			p.plan(faults...)
			rows, err := db.Query(claimJobs)
			check(t, err)
			defer rows.Close()
			// The write is committed before its rows are read.
			expectClaims(t, db, "1")

			jobs := map[int]bool{}
			for rows.Next() {
				var id, claims int
				var payload string
				check(t, rows.Scan(&id, &claims, &payload))
				if jobs[id] || claims != 1 || len(payload) != 200 {
					t.Fatalf("job %d has %d claims and %d bytes, or came twice", id, claims, len(payload))
				}
				jobs[id] = true
			}
			if check(t, rows.Err()); len(jobs) != 400 {
				t.Fatalf("got %d jobs", len(jobs))
			}
		})
	}
}

func TestLargeReturningCountsItsRowsInExec(t *testing.T) {
	db := newJobs(t)
	if affected, err := mustExec(t, db, claimJobs).RowsAffected(); affected != 400 {
		t.Fatalf("RowsAffected: %d, %v", affected, err)
	}
	expectClaims(t, db, "1")
}

func TestLargeReturningIsNotRepeatedAfterAnUnknownCommit(t *testing.T) {
	p := newProxy(t)
	db := newJobs(t, p.address)
	p.plan(fault{text: "COMMIT", executed: true}, refuse("BEGIN", codeRequestForgotten))
	_, err := db.Exec(claimJobs)
	expectError(t, err, ErrOutcomeUnknown)
	expectClaims(t, db, "1")
}

func TestLargeReturningReadsTheCountersOfTheWriteBeforeIt(t *testing.T) {
	c := takeConn(t, newJobs(t))
	mustExec(t, c, "INSERT INTO t(rowid) VALUES (70), (77)")
	mustExec(t, c, `INSERT INTO job(claims, payload)
		SELECT last_insert_rowid() || ' ' || changes(), payload FROM job LIMIT 1 RETURNING zeroblob(99999)`)
	expectValue(t, c, "77 2", "SELECT claims FROM job WHERE id = 401")
	expectValue(t, c, "401 1", "SELECT last_insert_rowid() || ' ' || changes()")
}

func TestFailedWriteInItsOwnTransactionKeepsWhatSQLiteKeeps(t *testing.T) {
	for verb, kept := range map[string]string{"ABORT": "", "ROLLBACK": "", "FAIL": "1"} {
		db := newDatabase(t)
		db.SetMaxOpenConns(1)
		mustExec(t, db, "CREATE UNIQUE INDEX once ON t(v)")
		_, err := db.Exec("INSERT OR " + verb + " INTO t VALUES (1 + 0 * changes()), (1) RETURNING v")
		if !IsUniqueViolation(err) {
			t.Fatalf("%s: got %v", verb, err)
		}
		expectTable(t, db, kept)
		check(t, beginWithInsert(t, db, 2).Commit())
	}
}

func TestLargeReturningGivesNoRowsOfARefusedCommit(t *testing.T) {
	db := newJobs(t)
	mustExec(t, db, "CREATE TABLE note(job REFERENCES job DEFERRABLE INITIALLY DEFERRED)")
	err := db.QueryRow("INSERT INTO note VALUES (999) RETURNING zeroblob(99999)").Scan(new([]byte))
	if !IsForeignKeyViolation(err) {
		t.Fatalf("got %v", err)
	}
	expectValue(t, db, "0", "SELECT count(*) FROM note")
}

func TestReturningBeyondTheDriversMemoryFailsAtOnce(t *testing.T) {
	db := newJobs(t)
	_, err := db.Exec("UPDATE job SET claims = 1 RETURNING zeroblob(200000)")
	if err == nil || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("got %v", err)
	}
	expectClaims(t, db, "0")
}
