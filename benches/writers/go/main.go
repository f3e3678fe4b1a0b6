// The Go clients of failover.py: writer sql|new|events URL. It stores each line of its input, and
// answers with "ok" or the error.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"

	"quire.invalid/quire"
)

const insert = "INSERT INTO written VALUES (?)"

func open(kind, url string) (func(key string) error, error) {
	switch kind {
	case "sql":
		db, err := sql.Open("quire", url)
		return func(key string) error {
			_, err := db.Exec(insert, key)
			return err
		}, err
	case "new":
		return func(key string) error {
			db, err := sql.Open("quire", url)
			if err != nil {
				return err
			}
			defer db.Close()
			_, err = db.Exec(insert, key)
			return err
		}, nil
	case "events":
		events, err := quire.OpenEvents(url)
		return func(key string) error {
			_, err := events.Log("written").Append(context.Background(), quire.NewEvent{Type: key})
			return err
		}, err
	}
	return nil, fmt.Errorf("unknown kind %q", kind)
}

func main() {
	write, err := open(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	for keys := bufio.NewScanner(os.Stdin); keys.Scan(); {
		if err := write(keys.Text()); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}
