//go:build linux

package quire

// These tests cover what programs expect because mattn/go-sqlite3 has it: settings and errors.

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
)

// reopen opens the newest database of the tests with other settings.
func reopen(t *testing.T, settings string) *sql.DB {
	t.Helper()
	return open(t, fmt.Sprintf("quire://%s/test%d?timeout=%v&%s",
		strings.Join(addresses, ","), databases, patience, settings))
}

func TestEachSpellingOfForeignKeys(t *testing.T) {
	mustExec(t, newDatabase(t), "CREATE TABLE user(id INTEGER PRIMARY KEY); CREATE TABLE pet(user REFERENCES user)")
	for settings, isEnforced := range map[string]bool{
		"": true, "foreign_keys=true": true, "_foreign_keys=on": true, "_fk=1": true,
		"foreign_keys=false": false, "foreign_keys=0": false, "_foreign_keys=OFF": false, "_fk=no": false,
	} {
		// GORM stores 0 for an unset key, and does so in a transaction.
		tx, err := reopen(t, settings).Begin()
		check(t, err)
		_, err = tx.Exec("INSERT INTO pet VALUES (0)")
		if IsForeignKeyViolation(err) != isEnforced || (err != nil) != isEnforced {
			t.Errorf("%q: got %v", settings, err)
		}
		check(t, tx.Commit())
	}
}

func TestPragmasOfTheConnectionStringReachEachSocket(t *testing.T) {
	p := newProxy(t)
	newDatabase(t)
	db := open(t, fmt.Sprintf("quire://%s/test%d?_fk=0&_busy_timeout=1234&_rt=on&_cslike=1&_secure_delete=on"+
		"&_journal_mode=WAL&_synchronous=NORMAL&cache=shared&mode=rwc", p.address, databases))
	p.plan(fault{text: "INSERT"})
	mustExec(t, db, "INSERT INTO t VALUES (1)")
	for query, want := range map[string]string{
		"PRAGMA foreign_keys": "0", "PRAGMA busy_timeout": "1234", "PRAGMA recursive_triggers": "1",
		"SELECT 'a' LIKE 'A'": "0", "PRAGMA secure_delete": "1",
	} {
		expectValue(t, db, want, query)
	}
}

func TestSettingsThatWouldNotWorkAreRefused(t *testing.T) {
	for _, setting := range []string{
		"mode=memory", "_auth_user=ann", "_defer_fk=1", "_fk=maybe", "_fk=", "_txlock=later",
		"_loc=Nowhere", "_busy_timeout=1;DROP TABLE t", "_query_only=2",
	} {
		_, err := Driver{}.OpenConnector("quire://a:1/shop?" + setting)
		if err == nil || !strings.Contains(err.Error(), setting) {
			t.Errorf("%s: got %v", setting, err)
		}
	}
}

func TestReadOnlySettingsRefuseOnlyWrites(t *testing.T) {
	mustExec(t, newDatabase(t), "INSERT INTO t VALUES (1)")
	for _, setting := range []string{"mode=ro", "_query_only=true"} {
		db := reopen(t, setting)
		if _, err := db.Exec("DELETE FROM t"); codeOf(err) != codeReadOnly {
			t.Fatalf("%s: got %v", setting, err)
		}
		tx, err := db.Begin()
		check(t, err)
		expectTable(t, tx, "1")
		check(t, tx.Commit())
	}
	missing := open(t, "quire://"+strings.Join(addresses, ",")+"/missing?mode=rw")
	if err := missing.Ping(); codeOf(err) != codeCannotOpen {
		t.Fatalf("got %v", err)
	}
}

func TestDeferredTransactionLocksAtItsFirstWrite(t *testing.T) {
	newDatabase(t)
	db := reopen(t, "_txlock=deferred&_busy_timeout=0")
	tx, err := db.Begin()
	check(t, err)
	defer tx.Rollback()
	mustExec(t, db, "INSERT INTO t VALUES (1)")
	mustExec(t, tx, "INSERT INTO t VALUES (2)")
	check(t, tx.Commit())
	expectTable(t, db, "1,2")
}

func TestTimesAreReadInTheChosenZone(t *testing.T) {
	stored := time.Date(2024, 2, 29, 23, 4, 5, 0, time.UTC)
	mustExec(t, newDatabase(t), "CREATE TABLE visit(at DATETIME); INSERT INTO visit VALUES (?)", stored)
	for setting, zone := range map[string]string{"_loc=auto": time.Local.String(), "_loc=Asia%2FTokyo": "Asia/Tokyo"} {
		var read time.Time
		check(t, reopen(t, setting).QueryRow("SELECT at FROM visit").Scan(&read))
		if !read.Equal(stored) || read.Location().String() != zone {
			t.Errorf("%s: got %v in %v", setting, read, read.Location())
		}
	}
}

func TestErrorsTellWhichConstraintFailed(t *testing.T) {
	db := newDatabase(t)
	mustExec(t, db, `CREATE TABLE user(id INTEGER PRIMARY KEY, name UNIQUE, age CHECK (age > 0));
		CREATE TABLE pet(user REFERENCES user ON DELETE RESTRICT);
		CREATE TRIGGER closed BEFORE INSERT ON t BEGIN SELECT raise(ABORT, 'closed'); END;
		INSERT INTO user VALUES (1, 'Ann', 30); INSERT INTO pet VALUES (1)`)
	type verdict struct {
		ExtendedCode              int
		unique, foreignKey, check bool
	}
	for text, want := range map[string]verdict{
		"INSERT INTO user(id) VALUES (1)":                    {ExtendedCode: 1555, unique: true},
		"INSERT INTO user(name) VALUES ('Ann') RETURNING id": {ExtendedCode: 2067, unique: true},
		"INSERT INTO pet VALUES (2)":                         {ExtendedCode: 787, foreignKey: true},
		"DELETE FROM user":                                   {ExtendedCode: 1811, foreignKey: true},
		"UPDATE user SET age = 0":                            {ExtendedCode: 275, check: true},
		"INSERT INTO t VALUES (1)":                           {ExtendedCode: 1811},
	} {
		_, refusal := db.Exec(text)
		got := verdict{0, IsUniqueViolation(refusal), IsForeignKeyViolation(refusal), IsCheckViolation(refusal)}
		// GORM's dialect finds the code in the error's JSON.
		encoded, err := json.Marshal(refusal)
		check(t, err)
		check(t, json.Unmarshal(encoded, &got))
		if got != want {
			t.Errorf("%s: got %+v from %v", text, got, refusal)
		}
	}
}
