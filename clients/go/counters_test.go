//go:build linux

package quire

// A program inserts an order, and then a line with last_insert_rowid(). The socket breaks in
// between. The line must not be stored with the 0 of the new socket.

import (
	"context"
	"testing"
)

const insertWithRowid = "INSERT INTO t VALUES (100 + last_insert_rowid())"

func TestLostCountersAreNotReadAsZero(t *testing.T) {
	p, ctx := newProxy(t), context.Background()
	db := newDatabase(t, p.address)
	c := takeConn(t, db)
	mustExec(t, c, "INSERT INTO t VALUES (1)")
	p.plan(fault{text: "SELECT 7"})
	expectValue(t, c, "7", "SELECT 7")

	for _, text := range []string{
		insertWithRowid,
		"INSERT INTO t SELECT 2 WHERE changes() = 0",
		"SELECT last_insert_rowid()",
		"BEGIN; " + insertWithRowid + "; COMMIT",
	} {
		_, err := c.ExecContext(ctx, text)
		expectError(t, err, ErrSessionLost)
	}

	// Writes that make no rowid bring back changes() alone.
	mustExec(t, c, "INSERT INTO t SELECT 5 WHERE 0; UPDATE t SET rowid = rowid")
	expectValue(t, c, "1", "SELECT changes()")
	_, err := c.ExecContext(ctx, insertWithRowid)
	expectError(t, err, ErrSessionLost)
	mustExec(t, c, "INSERT INTO t VALUES (2); "+insertWithRowid)
	expectTable(t, db, "1,2,102")
}

func TestWriteWithARowidIsNotRepeatedOnANewSocket(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	p.plan(fault{text: "100 +"})
	_, err := db.Exec("INSERT INTO t VALUES (1); " + insertWithRowid)
	expectError(t, err, ErrOutcomeUnknown)
	expectTable(t, db, "1")
}

func TestRepeatedInsertGivesItsRowidToTheNewSocket(t *testing.T) {
	p := newProxy(t)
	db := newDatabase(t, p.address)
	p.plan(fault{text: "(1)", executed: true})
	mustExec(t, db, "INSERT INTO t VALUES (1); "+insertWithRowid)
	expectTable(t, db, "1,101")
}

func TestOnlyACallBeforeTheFirstRowReadsTheEarlierRowid(t *testing.T) {
	for text, want := range map[string]bool{
		"INSERT INTO t VALUES ((SELECT 1), (LAST_INSERT_ROWID( )))":                          true,
		"INSERT INTO t VALUES (1) ON CONFLICT DO UPDATE SET a = 1, b = last_insert_rowid()":  true,
		"UPDATE t SET (a, b) = (1, 2), (c, d) = (3, \"last_insert_rowid\"())":                true,
		"INSERT INTO t VALUES (1) RETURNING last_insert_rowid()":                             false,
		"INSERT INTO tree(parent) VALUES (NULL), (last_insert_rowid())":                      false,
		"INSERT INTO t VALUES ('last_insert_rowid()')":                                       false,
		"CREATE TRIGGER a AFTER INSERT ON t BEGIN UPDATE u SET n = last_insert_rowid(); END": false,
	} {
		if got := splitStatements(text)[0].counters.readsRowid; got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}
