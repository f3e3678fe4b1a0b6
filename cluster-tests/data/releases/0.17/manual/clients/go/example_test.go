package quire_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"quire.invalid/quire"
)

// This program runs against the cluster that `quire up` starts.
func Example() {
	shop, err := sql.Open("quire", "quire://127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003/teashop")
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

// This consumer takes each order from the stock once. Any number of processes may run it.
func ExampleEvents() {
	ctx := context.Background()
	events, err := quire.OpenEvents("quire://127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003/shop")
	if err != nil {
		log.Fatal(err)
	}
	defer events.Close()
	orders, err := events.CreateLog(ctx, "orders")
	if err != nil {
		log.Fatal(err)
	}
	for ; ; time.Sleep(time.Second) {
		lease, err := events.TakeLease(ctx, "stock", 10*time.Second)
		if err == nil {
			err = lease.Hold(ctx, func(ctx context.Context) error {
				return updateStock(ctx, orders, lease.Fence)
			})
		}
		if !errors.Is(err, quire.ErrLeaseHeld) {
			log.Print(err)
		}
	}
}

func updateStock(ctx context.Context, orders *quire.Log, fence quire.Fence) error {
	checkpoint := orders.Checkpoint("stock")
	saved, err := checkpoint.Load(ctx)
	if err != nil {
		return err
	}
	at := saved.Position
	placed := quire.Selection{After: at, Query: []quire.Filter{{Types: []string{"Placed"}}}}
	return orders.Follow(ctx, placed, func(event quire.Event) error {
		take := quire.SQL("UPDATE item SET stock = stock - 1 WHERE name = ? ->> 'item'",
			string(event.Data))
		move := quire.Move{From: at, To: event.Position, Fence: fence, SQL: []quire.Statement{take}}
		at = event.Position
		return checkpoint.Move(ctx, move)
	})
}
