//go:build linux

package quire

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"
)

const endlessQuery = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n) " +
	"SELECT i, zeroblob(1000) FROM n"

func TestValuesComeBackUnchanged(t *testing.T) {
	db := newDatabase(t)
	mustExec(t, db, "CREATE TABLE typed(plain, flag BOOLEAN, at DATETIME)")
	moment := time.Date(2024, 2, 29, 23, 4, 5, 678, time.UTC)
	for _, c := range []struct {
		column  string
		in, out any
	}{
		{"plain", int64(math.MinInt64), int64(math.MinInt64)},
		{"plain", 1.5, 1.5},
		{"plain", "", ""},
		{"plain", "eight ch", "eight ch"},
		{"plain", "t\x00ü", "t\x00ü"},
		{"plain", []byte{}, []byte{}},
		{"plain", bytes.Repeat([]byte{0xee}, 100_001), bytes.Repeat([]byte{0xee}, 100_001)},
		{"plain", []byte(nil), nil},
		{"plain", nil, nil},
		{"plain", true, int64(1)},
		{"flag", true, true},
		{"flag", false, false},
		{"flag", nil, nil},
		{"at", moment.In(time.FixedZone("", 7200)), moment},
		{"at", "2024-02-29T23:04:05Z", moment.Truncate(time.Second)},
		{"at", moment.Unix(), moment.Truncate(time.Second)},
		{"at", "Tomorrow", "Tomorrow"},
	} {
		id, err := mustExec(t, db, "INSERT INTO typed("+c.column+") VALUES (?)", c.in).LastInsertId()
		check(t, err)
		var got any
		check(t, db.QueryRow("SELECT "+c.column+" FROM typed WHERE rowid = ?", id).Scan(&got))
		if !reflect.DeepEqual(got, c.out) {
			t.Errorf("%s: sent %#.20v, got %#.20v", c.column, c.in, got)
		}
	}
	expectValue(t, db, "2024-02-29 23:04:05", "SELECT datetime(?)", moment)
}

func TestParameters(t *testing.T) {
	db := newDatabase(t)
	a, b := sql.Named("a", "A"), sql.Named("b", "B")
	expectValue(t, db, "BA:aBA", "SELECT :b || @a || ':a' || :b /* :c */ || $a", a, b)
	expectValue(t, db, "BAB", "SELECT $2 || $1 || $2", "A", "B")
	expectValue(t, db, "BAC", "SELECT ?2 || ?1 || ?", "A", "B", "C")
	expectValue(t, db, "1", "SELECT 0 IN (?"+strings.Repeat(",?", 299)+") IS NULL",
		make([]any, 300)...)
	insert, err := db.Prepare("INSERT INTO t VALUES (?); INSERT INTO t VALUES (?)")
	check(t, err)
	for _, wrong := range [][]any{{1}, {1, 2, 3}, {a, b}, {1, a}} {
		if _, err := insert.Exec(wrong...); err == nil {
			t.Errorf("the arguments %v were accepted", wrong)
		}
	}
	_, err = insert.Exec(1, 2)
	check(t, err)
	expectTable(t, db, "1,2")
}

func TestExecTakesEveryKindOfStatement(t *testing.T) {
	db := newDatabase(t)
	mustExec(t, db, `
		PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA foreign_keys = ON;
		CREATE TABLE log(v); -- a comment; with a semicolon
		BEGIN;
		CREATE TRIGGER copy AFTER INSERT ON t BEGIN
			INSERT INTO log VALUES (CASE WHEN 1 THEN new.v END); INSERT INTO log VALUES (';');
		END;
		COMMIT;
		PRAGMA user_version = 7; SELECT 1; ANALYZE; PRAGMA optimize; REINDEX; VACUUM;
		CREATE TEMP TABLE scratch(v); INSERT INTO scratch VALUES (1); DROP TABLE scratch;;`)
	result := mustExec(t, db, "INSERT INTO t VALUES (1), (2) RETURNING v")
	if count, _ := result.RowsAffected(); count != 2 {
		t.Errorf("RowsAffected: %d", count)
	}
	expectValue(t, db, "1,;,2,;", "SELECT group_concat(v) FROM log")
	expectValue(t, db, "7", "PRAGMA user_version")
	expectError(t, db.QueryRow("DELETE FROM log").Scan(), sql.ErrNoRows)
	check(t, db.Ping())
}

func TestTextCannotLeaveATransactionInThePool(t *testing.T) {
	db := newDatabase(t)
	db.SetMaxOpenConns(1)
	for _, text := range []string{
		"BEGIN", "COMMIT", "SAVEPOINT a", "INSERT INTO t VALUES (1); BEGIN",
		"BEGIN; INSERT INTO t VALUES (1); INSERT INTO missing VALUES (1); COMMIT",
		"BEGIN; INSERT INTO t VALUES (1); COMMIT\nINSERT INTO t VALUES (5)",
		"BEGIN; INSERT INTO t VALUES (1); SAVEPOINT a; ROLLBACK a",
		"INSERT INTO t VALUES (1)\x00, (2)",
	} {
		if _, err := db.Exec(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
	tx := beginWithInsert(t, db, 2)
	mustExec(t, tx, "SAVEPOINT a; INSERT INTO t VALUES (3); ROLLBACK TO a; RELEASE a")
	_, err := tx.Exec("COMMIT")
	expectError(t, err, errTransactionText)
	check(t, tx.Commit())
	check(t, beginWithInsert(t, db, 4).Rollback())
	expectTable(t, db, "2")
}

func TestErrorsHaveCodes(t *testing.T) {
	db := newDatabase(t)
	mustExec(t, db, `CREATE TABLE u(k PRIMARY KEY, parent REFERENCES u DEFERRABLE INITIALLY DEFERRED);
		INSERT INTO u VALUES (1, NULL)`)
	_, err := db.Exec("INSERT INTO u VALUES (1, NULL)")
	var refusal *Error
	if !IsUniqueViolation(err) || !errors.As(err, &refusal) || refusal.Code != 1555 {
		t.Fatalf("got %v", err)
	}

	tx := beginWithInsert(t, db, 1)
	if _, err := tx.Exec("INSERT INTO u VALUES (1, NULL)"); !IsUniqueViolation(err) {
		t.Fatalf("got %v", err)
	}
	mustExec(t, tx, "INSERT INTO u VALUES (2, 99)")
	if err := tx.Commit(); !IsConstraint(err) || IsUniqueViolation(err) {
		t.Fatalf("got %v", err)
	}

	tx = beginWithInsert(t, db, 2)
	if _, err := tx.Exec("INSERT OR ROLLBACK INTO u VALUES (1, NULL)"); !IsUniqueViolation(err) {
		t.Fatalf("got %v", err)
	}
	_, err = tx.Exec("INSERT INTO t VALUES (3)")
	expectError(t, err, ErrTransactionLost)
	expectError(t, tx.Commit(), ErrTransactionLost)
	expectTable(t, db, "")
}

func TestOnlyReadOnlyTransactionsLeaveTheWriteLockFree(t *testing.T) {
	db, ctx := newDatabase(t), context.Background()
	other, err := db.Conn(ctx)
	check(t, err)
	defer other.Close()
	mustExec(t, other, "PRAGMA busy_timeout = 0")

	tx, err := db.Begin()
	check(t, err)
	if _, err := other.ExecContext(ctx, "INSERT INTO t VALUES (1)"); !IsBusy(err) {
		t.Fatalf("got %v", err)
	}
	check(t, tx.Commit())

	tx, err = db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
	check(t, err)
	expectTable(t, tx, "")
	mustExec(t, other, "INSERT INTO t VALUES (2)")
	expectTable(t, tx, "")
	if _, err := tx.Exec("INSERT INTO t VALUES (3)"); codeOf(err) != codeReadOnly {
		t.Fatalf("got %v", err)
	}
	check(t, tx.Commit())
	expectTable(t, db, "2")
}

func TestRowsAreStreamed(t *testing.T) {
	db := newDatabase(t)
	tx := beginWithInsert(t, db, 1)
	// Only a stream can return from an endless query. Closing it must keep the transaction.
	expectValue(t, tx, "1", "SELECT i FROM ("+endlessQuery+")")

	rows, err := tx.Query(endlessQuery + " LIMIT 1000")
	check(t, err)
	count := 0
	for rows.Next() {
		var i int
		check(t, rows.Scan(&i, new([]byte)))
		if count++; i != count {
			t.Fatalf("row %d has the value %d", count, i)
		}
		if i == 300 {
			mustExec(t, tx, "INSERT INTO t VALUES (2)")
		}
	}
	if rows.Err() != nil || count != 1000 {
		t.Fatalf("%d rows, %v", count, rows.Err())
	}
	check(t, tx.Commit())
	expectTable(t, db, "1,2")
}

func TestContextStopsARunningStatement(t *testing.T) {
	db := newDatabase(t)
	for _, prefix := range []string{"", "INSERT INTO t "} {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		_, err := db.ExecContext(ctx, prefix+"SELECT count(*) FROM ("+endlessQuery+")")
		cancel()
		expectError(t, err, context.DeadlineExceeded)
	}
	// This write needs the lock that the endless one had.
	mustExec(t, db, "PRAGMA busy_timeout = 60000; INSERT INTO t VALUES (1)")
	expectTable(t, db, "1")
}

func TestAnyAddressLeadsToTheLeader(t *testing.T) {
	mustExec(t, newDatabase(t), "INSERT INTO t VALUES (1)")
	unused, err := findFreeAddresses(1)
	check(t, err)
	for _, address := range addresses {
		dsn := fmt.Sprintf("quire://%s,%s/test%d?read=lease", unused[0], address, databases)
		expectTable(t, open(t, dsn), "1")
	}
	_, err = open(t, "quire://"+unused[0]+"/shop?timeout=50ms").Exec("INSERT INTO t VALUES (2)")
	expectError(t, err, context.DeadlineExceeded)
	if errors.Is(err, ErrOutcomeUnknown) {
		t.Fatalf("nothing was sent, but the error is %v", err)
	}
}

func TestANamedReadLevelOverridesThatOfTheDatabase(t *testing.T) {
	byDefault := newDatabase(t)
	all, name := strings.Join(addresses, ","), fmt.Sprint("test", databases)
	command := exec.Command(os.Getenv("QUIRE_BIN"), "reads", "lease", name, "--server", all)
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	counter := regexp.MustCompile(`\nquire_lease_reads_total \d+`)
	leaseReads := func() string {
		answer, err := http.Get("http://" + findLeader(t).address + "/metrics")
		check(t, err)
		defer answer.Body.Close()
		metrics, err := io.ReadAll(answer.Body)
		check(t, err)
		return counter.FindString(string(metrics))
	}
	readsByLease := func(db *sql.DB) bool {
		before := leaseReads()
		var count int
		check(t, db.QueryRow("SELECT count(*) FROM t").Scan(&count))
		return leaseReads() != before
	}

	// The first reads wait for a round, until the followers have granted the lease.
	for deadline := time.Now().Add(patience); !readsByLease(byDefault); {
		if time.Now().After(deadline) {
			t.Fatal("no read has relied on the lease")
		}
	}
	strict := open(t, fmt.Sprintf("quire://%s/%s?read=linearizable", all, name))
	for i := 0; i < 5; i++ {
		expectEqual(t, readsByLease(strict), false)
	}
}

func TestCreateFalseCreatesNoDatabase(t *testing.T) {
	requireCluster(t)
	all := strings.Join(addresses, ",")
	db := open(t, fmt.Sprintf("quire://%s/named?create=false&timeout=%v", all, patience))
	// A statement that is repeated until its time limit does not end with an *Error.
	expectRefusal := func(s session, want string) {
		t.Helper()
		for _, text := range []string{"CREATE TABLE u(v)", "SELECT 1"} {
			_, err := s.ExecContext(context.Background(), text)
			if codeOf(err) != 14 || !strings.Contains(err.Error(), want) {
				t.Fatalf("%s: got %v, want %q", text, err, want)
			}
		}
	}
	manage := func(arguments ...string) {
		t.Helper()
		command := exec.Command(os.Getenv("QUIRE_BIN"), append(arguments, "--server", all)...)
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", arguments, err, output)
		}
	}
	expectRefusal(db, "there is no database named")

	// This fails if the driver has created the database.
	manage("database", "create", "named")
	conn, err := db.Conn(context.Background())
	check(t, err)
	defer conn.Close()
	mustExec(t, conn, "CREATE TABLE t(v)")
	creating := open(t, fmt.Sprintf("quire://%s/named?timeout=%v", all, patience))
	creating.SetMaxIdleConns(0)
	mustExec(t, creating, "INSERT INTO t VALUES (1)")
	manage("database", "drop", "named")
	// After its first statement, a sql.DB does not create the database.
	expectRefusal(creating, "there is no database named")
	expectRefusal(conn, "was dropped")
	expectRefusal(db, "there is no database named")
}
