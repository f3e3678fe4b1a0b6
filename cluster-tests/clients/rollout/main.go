// Works in rounds on the database of its argument, until its input ends or a call fails.
// tests/processes/node/upgrade/rollout/clients.rs describes a round.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"log"
	"os"
	"sync/atomic"
	"time"

	"quire.invalid/quire"
)

const (
	insert   = "INSERT INTO written(round, way) VALUES (?, ?)"
	thinking = 20 * time.Millisecond
)

func check(what string, err error) {
	if err != nil {
		log.Fatalf("%s: %v", what, err)
	}
}

func work(tx *sql.Tx, round int, way string) error {
	_, err := tx.Exec(insert, round, way)
	time.Sleep(thinking)
	return err
}

func play(db *sql.DB, round int) {
	_, err := db.Exec(insert, round, "lone")
	check("a single write", err)

	tx, err := db.Begin()
	check("Begin", err)
	check("a transaction", work(tx, round, "plain"))
	check("Commit", tx.Commit())

	check("Concurrently", quire.Concurrently(context.Background(), db, func(tx *sql.Tx) error {
		return work(tx, round, "concurrent")
	}))

	var rows int
	check("a read", db.QueryRow("SELECT count(*) FROM written WHERE round = ?", round).Scan(&rows))
	if rows != 3 {
		log.Fatalf("round %d has %d rows", round, rows)
	}
}

func main() {
	db, err := sql.Open("quire", os.Args[1])
	check("Open", err)

	var stopping atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stopping.Store(true)
	}()
	for round := 0; !stopping.Load(); round++ {
		play(db, round)
		fmt.Println(round)
	}
}
