// Our Go driver for ../count.py, which describes the lines.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"

	"quire.invalid/quire"
)

func main() {
	db, err := sql.Open("quire", os.ExpandEnv("quire://$ADDRESS/$DATABASE?timeout=50s"))
	if err != nil {
		log.Fatal(err)
	}

	// database/sql itself refuses each call on a Tx after its Commit.
	var run func(query, insert string) error
	switch os.Getenv("DRIVER") {
	case "0":
		fmt.Println("driver go/transaction immediate settles")
		run = func(query, insert string) error {
			tx, err := db.Begin()
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if err := pay(tx, query, insert); err != nil {
				return err
			}
			return tx.Commit()
		}
	case "1":
		fmt.Println("driver go/concurrently concurrent settles repeats")
		run = func(query, insert string) error {
			work := func(tx *sql.Tx) error { return pay(tx, query, insert) }
			return quire.Concurrently(context.Background(), db, work)
		}
	case "2":
		fmt.Println("driver go/script concurrent settles")
		run = func(query, insert string) error {
			_, err := db.Exec(fmt.Sprintf("BEGIN; %s; %s; COMMIT", query, insert))
			return err
		}
	case "3":
		fmt.Println("driver go/write statement settles")
		run = func(_, insert string) error {
			_, err := db.Exec(insert)
			return err
		}
	default:
		return
	}

	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Split(lines.Text(), "\t")
		switch err := run(words[1], words[2]); {
		case err == nil:
			fmt.Println("answer ok")
		case errors.Is(err, quire.ErrOutcomeUnknown):
			fmt.Println("answer unknown", err)
		default:
			fmt.Println("answer failed", err)
		}
	}
}

func pay(tx *sql.Tx, query, insert string) error {
	var counter int
	if err := tx.QueryRow(query).Scan(&counter); err != nil {
		return err
	}
	_, err := tx.Exec(insert)
	return err
}
