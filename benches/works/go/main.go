// The Go worker of interfaces.py. workers.py describes its requests. One program of database/sql
// serves all three stores.
package main

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	// Debian's packages of the other drivers need a build without modules.
	_ "../../../clients/go"
	_ "github.com/lib/pq"
	_ "github.com/mattn/go-sqlite3"
)

type item struct {
	id       int64
	name     string
	quantity int64
	price    float64
	day      string
}

func (i *item) fields() []any {
	return []any{&i.id, &i.name, &i.quantity, &i.price, &i.day}
}

func (i *item) MarshalJSON() ([]byte, error) {
	return json.Marshal(i.fields())
}

func (i *item) UnmarshalJSON(text []byte) error {
	fields := i.fields()
	return json.Unmarshal(text, &fields)
}

type request struct {
	Work, URL, SQL string
	Keys           []int64
	Items          []item
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func open(url string) (*sql.DB, error) {
	scheme, path, _ := strings.Cut(url, ":")
	if scheme == "sqlite" {
		return sql.Open("sqlite3", path+"?_journal_mode=WAL&_synchronous=FULL")
	}
	return sql.Open(scheme, url)
}

func query(found []item, statement *sql.Stmt, values ...any) []item {
	rows := must(statement.Query(values...))
	var next item
	fields := next.fields()
	for rows.Next() {
		check(rows.Scan(fields...))
		found = append(found, next)
	}
	check(rows.Err())
	return found
}

func insert(statement *sql.Stmt, items []item) {
	for _, next := range items {
		must(statement.Exec(next.id, next.name, next.quantity, next.price, next.day))
	}
}

func run(db *sql.DB, statement *sql.Stmt, asked request) []item {
	found := []item{}
	switch asked.Work {
	case "fetch":
		found = query(found, statement)
	case "read":
		for _, key := range asked.Keys {
			found = query(found, statement, key)
		}
	case "insert":
		insert(statement, asked.Items)
	case "load":
		transaction := must(db.Begin())
		insert(transaction.Stmt(statement), asked.Items)
		check(transaction.Commit())
	default:
		check(fmt.Errorf("unknown work %q", asked.Work))
	}
	return found
}

func main() {
	for requests := json.NewDecoder(os.Stdin); requests.More(); {
		var asked request
		check(requests.Decode(&asked))
		db := must(open(asked.URL))
		statement := must(db.Prepare(asked.SQL))

		began := time.Now()
		rows := run(db, statement, asked)
		seconds := time.Since(began).Seconds()

		check(db.Close())
		check(json.NewEncoder(os.Stdout).Encode(map[string]any{"seconds": seconds, "rows": rows}))
	}
}
