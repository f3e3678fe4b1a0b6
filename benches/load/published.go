// The transactions of pgbench and sysbench, as their manuals describe them. Keys are uniform, and
// each store runs them at its default isolation.

package main

import (
	"database/sql"
	"fmt"
	"math/rand"
	"strings"
	"time"
)

const (
	branches  = 10
	tellers   = 100
	rangeRows = 100
)

// A fixture has the tables of a workload.
type fixture struct {
	create []string
	// check returns true if the tables are as $1 committed transactions must leave them.
	check string
}

func fill(table string, rows int, values string) string {
	return fmt.Sprintf(`WITH RECURSIVE n(id) AS (SELECT CAST(1 AS BIGINT) UNION ALL SELECT id + 1 FROM n WHERE id < %d)
		INSERT INTO %s SELECT id, %s FROM n`, rows, table, values)
}

// fixtures returns them by the first word of their workloads.
func fixtures() map[string]fixture {
	return map[string]fixture{
		"tpcb": {
			create: []string{
				"CREATE TABLE branches(bid INTEGER PRIMARY KEY, bbalance INTEGER, filler CHAR(88))",
				"CREATE TABLE tellers(tid INTEGER PRIMARY KEY, bid INTEGER, tbalance INTEGER, filler CHAR(84))",
				"CREATE TABLE accounts(aid INTEGER PRIMARY KEY, bid INTEGER, abalance INTEGER, filler CHAR(84))",
				"CREATE TABLE history(tid INTEGER, bid INTEGER, aid INTEGER, delta INTEGER, mtime TIMESTAMP, filler CHAR(22))",
				fill("branches", branches, "0, NULL"),
				fill("tellers", tellers, fmt.Sprintf("1 + id %% %d, 0, NULL", branches)),
				fill("accounts", *accounts, fmt.Sprintf("1 + id %% %d, 0, '%84s'", branches, "")),
				"ANALYZE",
			},
			check: `SELECT count(*) = $1 AND sum(delta) = (SELECT sum(abalance) FROM accounts)
				AND sum(delta) = (SELECT sum(tbalance) FROM tellers)
				AND sum(delta) = (SELECT sum(bbalance) FROM branches) FROM history`,
		},
		// Here $1 is the number of rows.
		"grown": {create: grownTables, check: "SELECT count(*) = $1 FROM orders"},
		"readwrite": {
			create: []string{
				"CREATE TABLE sbtest(id INTEGER PRIMARY KEY, k INTEGER NOT NULL, c CHAR(120) NOT NULL, pad CHAR(60) NOT NULL)",
				fill("sbtest", *accounts, fmt.Sprintf("1 + id * 7919 %% %d, %s, %s", *accounts, digitsOfID(10), digitsOfID(5))),
				"CREATE INDEX sbtest_k ON sbtest(k)",
				"ANALYZE",
			},
			// Each transaction gives one row a new pad, which may have had one already.
			check: fmt.Sprintf("SELECT count(*) = %d AND count(*) FILTER (WHERE pad <> %s) BETWEEN 1 AND $1 FROM sbtest",
				*accounts, digitsOfID(5)),
		},
	}
}

// digits returns groups of eleven random digits, with dashes between them.
func digits(groups int, random *rand.Rand) string {
	all := make([]string, groups)
	for i := range all {
		all[i] = fmt.Sprintf("%011d", random.Int63n(100_000_000_000))
	}
	return strings.Join(all, "-")
}

// digitsOfID returns an SQL expression for such groups. Their order is not that of the rows.
func digitsOfID(groups int) string {
	all := make([]string, groups)
	for i := range all {
		all[i] = fmt.Sprintf("(10000000000 + (id + %d) * 55623058987 %% 90000000000)", i)
	}
	return strings.Join(all, " || '-' || ")
}

// A statement is SQL with its arguments.
type statement struct {
	text      string
	arguments []any
}

func with(text string, arguments ...any) statement { return statement{text, arguments} }

func tpcb(random *rand.Rand) []statement {
	account, teller, branch := 1+random.Intn(*accounts), 1+random.Intn(tellers), 1+random.Intn(branches)
	delta := random.Intn(10_001) - 5_000
	return []statement{
		with("UPDATE accounts SET abalance = abalance + $1 WHERE aid = $2", delta, account),
		with("SELECT abalance FROM accounts WHERE aid = $1", account),
		with("UPDATE tellers SET tbalance = tbalance + $1 WHERE tid = $2", delta, teller),
		with("UPDATE branches SET bbalance = bbalance + $1 WHERE bid = $2", delta, branch),
		with("INSERT INTO history(tid, bid, aid, delta, mtime) VALUES ($1, $2, $3, $4, CURRENT_TIMESTAMP)",
			teller, branch, account, delta),
	}
}

func readWrite(random *rand.Rand) []statement {
	key := func() int { return 1 + random.Intn(*accounts) }
	var all []statement
	for i := 0; i < 10; i++ {
		all = append(all, with("SELECT c FROM sbtest WHERE id = $1", key()))
	}
	for _, text := range []string{
		"SELECT c FROM sbtest WHERE id BETWEEN $1 AND $2",
		"SELECT sum(k) FROM sbtest WHERE id BETWEEN $1 AND $2",
		"SELECT c FROM sbtest WHERE id BETWEEN $1 AND $2 ORDER BY c",
		"SELECT DISTINCT c FROM sbtest WHERE id BETWEEN $1 AND $2 ORDER BY c",
	} {
		first := key()
		all = append(all, with(text, first, first+rangeRows-1))
	}
	replaced := key()
	return append(all,
		with("UPDATE sbtest SET k = k + 1 WHERE id = $1", key()),
		with("UPDATE sbtest SET c = $1 WHERE id = $2", digits(10, random), key()),
		with("DELETE FROM sbtest WHERE id = $1", replaced),
		with("INSERT INTO sbtest(id, k, c, pad) VALUES ($1, $2, $3, $4)", replaced, key(), digits(10, random), digits(5, random)),
	)
}

// transactions makes a workload of the statements that draw returns.
func transactions(draw func(*rand.Rand) []statement, pause time.Duration) workload {
	return func(c client, random *rand.Rand) func() error {
		connection, hasSQL := c.(sqlClient)
		if !hasSQL {
			return func() error { return errUnsupported }
		}
		var body []request
		for _, next := range draw(random) {
			prepared := connection.prepare(next.text)
			if strings.HasPrefix(next.text, "SELECT") {
				body = append(body, readAll(prepared, next.arguments...))
			} else {
				body = append(body, execute(prepared, next.arguments...))
			}
		}
		return func() error { return connection.transaction(connection.writing, pause, body...) }
	}
}

func readAll(query *sql.Stmt, arguments ...any) request {
	return func() error {
		rows, err := query.Query(arguments...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var value string
			if err := rows.Scan(&value); err != nil {
				return err
			}
		}
		return rows.Err()
	}
}
