package quire_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"

	"quire.invalid/quire"
)

// This program runs against the cluster that `quire up` starts.
func Example() {
	shop, err := sql.Open("quire", "quire://127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003/shop")
	if err != nil {
		log.Fatal(err)
	}
	defer shop.Close()
	_, err = shop.Exec("CREATE TABLE IF NOT EXISTS item(name TEXT PRIMARY KEY, stock INTEGER)")
	if err != nil {
		log.Fatal(err)
	}
	_, err = shop.Exec("INSERT INTO item VALUES (?, ?)", "tea", 5)
	if quire.IsUniqueViolation(err) {
		fmt.Println("tea is there already")
	} else if err != nil {
		log.Fatal(err)
	}

	stock, err := sell(context.Background(), shop, "tea")
	// Nothing of a lost transaction is kept, so it is safe to run it again.
	for retries := 0; retries < 3 && errors.Is(err, quire.ErrTransactionLost); retries++ {
		stock, err = sell(context.Background(), shop, "tea")
	}
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("tea:", stock)
}

// sell takes one piece of an item, and returns the remaining stock.
func sell(ctx context.Context, shop *sql.DB, name string) (stock int, err error) {
	tx, err := shop.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()
	if err := tx.QueryRow("SELECT stock FROM item WHERE name = ?", name).Scan(&stock); err != nil {
		return 0, err
	}
	if stock == 0 {
		return 0, fmt.Errorf("%s is sold out", name)
	}
	_, err = tx.Exec("UPDATE item SET stock = :stock WHERE name = :name",
		sql.Named("name", name), sql.Named("stock", stock-1))
	if err != nil {
		return 0, err
	}
	return stock - 1, tx.Commit()
}
