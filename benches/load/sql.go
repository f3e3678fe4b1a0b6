package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	nodes "github.com/canonical/go-dqlite/client"
	dqlite "github.com/canonical/go-dqlite/driver"
	"github.com/lib/pq"
	_ "github.com/mattn/go-sqlite3"
)

var ctx = context.Background()

// A dialect is all that differs between the SQL stores.
type dialect struct {
	generatedKey string
	serializable string
	// writing begins a transaction that will write, at the store's default isolation.
	writing    string
	isConflict func(error) bool
}

var sqliteDialect = dialect{
	generatedKey: "INTEGER PRIMARY KEY",
	serializable: "BEGIN",
	writing:      "BEGIN",
	isConflict: func(err error) bool {
		var refusal dqlite.Error
		return errors.As(err, &refusal) && refusal.Code&0xff == dqlite.ErrBusy ||
			strings.Contains(err.Error(), "database is locked")
	},
}

var postgresDialect = dialect{
	generatedKey: "BIGINT PRIMARY KEY GENERATED ALWAYS AS IDENTITY",
	serializable: "BEGIN ISOLATION LEVEL SERIALIZABLE",
	writing:      "BEGIN",
	isConflict: func(err error) bool {
		var refusal *pq.Error
		// At READ COMMITTED, two clients can delete and insert one key. sysbench tries again, too.
		return errors.As(err, &refusal) &&
			(refusal.Code.Class().Name() == "transaction_rollback" || refusal.Code.Name() == "unique_violation")
	},
}

// fileDialect is for a local file. There, a transaction that has read fails at its first write if
// another one has committed since. So programs take the lock first, as Rails does.
func fileDialect() dialect {
	ofFile := sqliteDialect
	ofFile.writing = "BEGIN IMMEDIATE"
	return ofFile
}

type sqlStore struct {
	dialect
	db *sql.DB
}

func openSQL(kind, at string) (store, error) {
	switch kind {
	case "postgres":
		db, err := sql.Open("postgres", at)
		return sqlStore{postgresDialect, db}, err
	case "sqlite":
		db, err := sql.Open("sqlite3", at+"?_journal_mode=WAL&_synchronous=FULL&_busy_timeout=5000")
		return sqlStore{fileDialect(), db}, err
	case "supervised":
		// The cluster makes the commits durable, so the file needs no sync for each.
		db, err := sql.Open("sqlite3", at+"?_journal_mode=WAL&_synchronous=NORMAL&_busy_timeout=5000")
		return sqlStore{fileDialect(), db}, err
	case "dqlite":
		var members []nodes.NodeInfo
		for _, address := range strings.Split(at, ",") {
			members = append(members, nodes.NodeInfo{Address: address})
		}
		known := nodes.NewInmemNodeStore()
		must(0, known.Set(ctx, members))
		sql.Register("dqlite", must(dqlite.New(known)))
		db, err := sql.Open("dqlite", "peers")
		return sqlStore{sqliteDialect, db}, err
	}
	return nil, fmt.Errorf("unknown store %q", kind)
}

func (s sqlStore) load() error {
	return s.run(
		"CREATE TABLE IF NOT EXISTS item(id "+s.generatedKey+", value TEXT)",
		"CREATE TABLE IF NOT EXISTS transfer(id "+s.generatedKey+", source INTEGER, target INTEGER, amount INTEGER)",
		"CREATE TABLE account(id INTEGER PRIMARY KEY, balance INTEGER NOT NULL)",
		fill("account", *accounts, fmt.Sprint(openingBalance)),
		"ANALYZE account",
	)
}

func (s sqlStore) run(statements ...string) error {
	for _, statement := range statements {
		if _, err := s.db.Exec(statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

func (s sqlStore) totals() (money, transfers int64, err error) {
	err = s.db.QueryRow("SELECT sum(balance), (SELECT count(*) FROM transfer) FROM account").Scan(&money, &transfers)
	return money, transfers, err
}

// A sqlClient has prepared its statements, so each costs one round trip.
type sqlClient struct {
	dialect
	conn                      *sql.Conn
	add, balance, pay, record *sql.Stmt
	byText                    map[string]*sql.Stmt
}

func (s sqlStore) connect() (client, error) {
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	return sqlClient{
		dialect: s.dialect,
		conn:    conn,
		byText:  map[string]*sql.Stmt{},
		add:     must(conn.PrepareContext(ctx, "INSERT INTO item(value) VALUES ($1)")),
		balance: must(conn.PrepareContext(ctx, "SELECT balance FROM account WHERE id = $1")),
		pay:     must(conn.PrepareContext(ctx, "UPDATE account SET balance = balance + $1 WHERE id = $2")),
		record:  must(conn.PrepareContext(ctx, "INSERT INTO transfer(source, target, amount) VALUES ($1, $2, $3)")),
	}, nil
}

func (c sqlClient) close() error { return c.conn.Close() }

func (c sqlClient) prepare(text string) *sql.Stmt {
	if c.byText[text] == nil {
		c.byText[text] = must(c.conn.PrepareContext(ctx, text))
	}
	return c.byText[text]
}

// A request is one round trip.
type request func() error

func execute(statement *sql.Stmt, arguments ...any) request {
	return func() error {
		_, err := statement.Exec(arguments...)
		return err
	}
}

func (c sqlClient) send(text string) request {
	return func() error {
		_, err := c.conn.ExecContext(ctx, text)
		return err
	}
}

func (c sqlClient) classify(err error) error {
	if err != nil && c.isConflict(err) {
		return errConflict
	}
	return err
}

func (c sqlClient) transaction(begin string, pause time.Duration, body ...request) error {
	for _, next := range append(append([]request{c.send(begin)}, body...), c.send("COMMIT")) {
		time.Sleep(pause)
		if err := next(); err != nil {
			// This fails if the error has ended the transaction already.
			_ = c.send("ROLLBACK")()
			return c.classify(err)
		}
	}
	return nil
}

func (c sqlClient) insert(value string) error { return c.classify(execute(c.add, value)()) }

func (c sqlClient) insertMany(rows int) error {
	inserts := make([]request, rows)
	for i := range inserts {
		inserts[i] = execute(c.add, payload)
	}
	return c.transaction(c.serializable, 0, inserts...)
}

func (c sqlClient) read(account int) error {
	var balance int64
	return c.balance.QueryRow(account).Scan(&balance)
}

func (c sqlClient) transfer(from, to int, pause time.Duration) error {
	return c.transaction(c.serializable, pause,
		func() error { return c.read(from) },
		execute(c.pay, -1, from),
		execute(c.pay, 1, to),
		execute(c.record, from, to, 1),
	)
}
