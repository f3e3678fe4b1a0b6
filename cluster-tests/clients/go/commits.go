package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

// commits runs go-dqlite for ../commits/count.py, which describes the lines.
func commits() error {
	if os.Getenv("DRIVER") != "0" {
		return nil
	}
	db, err := openDatabase(os.Getenv("ADDRESS"), os.Getenv("DATABASE"))
	if err != nil {
		return err
	}
	// The pool gives the connection of a failed COMMIT to the next caller, without a ROLLBACK.
	db.SetMaxOpenConns(1)

	fmt.Println("driver go-dqlite concurrent")
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		words := strings.Split(lines.Text(), "\t")
		if err := pay(db, words[1], words[2]); err != nil {
			fmt.Println("answer error", err)
		} else {
			fmt.Println("answer ok")
		}
	}
	return nil
}

func openDatabase(address, name string) (*sql.DB, error) {
	store := client.NewInmemNodeStore()
	if err := store.Set(context.Background(), []client.NodeInfo{{Address: address}}); err != nil {
		return nil, err
	}
	dqlite, err := driver.New(store)
	if err != nil {
		return nil, err
	}
	sql.Register("commits", dqlite)
	return sql.Open("commits", name)
}

// pay first reads outside of a transaction, as the pool's next caller might.
func pay(db *sql.DB, query, insert string) error {
	var counter int
	if err := db.QueryRow(query).Scan(&counter); err != nil {
		return err
	}
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := tx.QueryRow(query).Scan(&counter); err != nil {
		return err
	}
	if _, err := tx.Exec(insert); err != nil {
		return err
	}
	return tx.Commit()
}
