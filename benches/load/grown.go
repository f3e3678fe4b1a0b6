// A table as applications have it after some years: a random text key, three more indexes, and
// 350 bytes of JSON in each row. The workload grown-load fills it, and must come first.

package main

import (
	"database/sql"
	"flag"
	"fmt"
	"math/rand"
	"strings"
	"sync/atomic"
)

const (
	statementRows   = 1_000
	rowsPerCustomer = 100
	listedRows      = 50
	fetchedRows     = 10_000
	detailsBytes    = 350
	attachmentBytes = 200 << 10
	orderColumns    = "id, customer, email, created, amount, details"
)

var (
	loadedRows = flag.Int("rows", 100_000, "the rows that grown-load stores, 1,000 in each operation")

	// Orders are numbered as they are drawn, from 0.
	drawnOrders atomic.Int64
	// Each round of grown-index makes another one.
	drawnIndexes atomic.Int64

	grownTables = []string{
		`CREATE TABLE orders(id TEXT PRIMARY KEY, customer INTEGER NOT NULL, email TEXT NOT NULL,
			created BIGINT NOT NULL, amount INTEGER NOT NULL, details TEXT NOT NULL)`,
		"CREATE INDEX orders_customer ON orders(customer, created)",
		"CREATE INDEX orders_email ON orders(email)",
		"CREATE INDEX orders_created ON orders(created)",
	}
)

// scramble is SplitMix64's output function. With it, a row follows from its number.
func scramble(number uint64) uint64 {
	number += 0x9e3779b97f4a7c15
	number = (number ^ number>>30) * 0xbf58476d1ce4e5b9
	number = (number ^ number>>27) * 0x94d049bb133111eb
	return number ^ number>>31
}

func keyOf(number int64) string {
	digits := fmt.Sprintf("%016x%016x", scramble(uint64(number)), scramble(^uint64(number)))
	return strings.Join([]string{digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]}, "-")
}

func customers() int { return *loadedRows / rowsPerCustomer }

// nextOrder returns the values of a new row. Its number stands for its time.
func nextOrder() []any {
	number := drawnOrders.Add(1) - 1
	chance := scramble(scramble(uint64(number)))
	details := fmt.Sprintf(`{"order":%d,"items":[`, number)
	for item := chance; len(details) < detailsBytes-50; item = scramble(item) {
		details += fmt.Sprintf(`{"sku":"%016x","count":%d,"gift":false},`, item, 1+item%9)
	}
	details = strings.TrimSuffix(details, ",") + "]}"
	email := fmt.Sprintf("user%010d@example.com", chance>>32)
	return []any{keyOf(number), int64(chance % uint64(customers())), email, number, int64(chance >> 50), details}
}

// onSQL makes a workload for the stores that have SQL.
func onSQL(draw func(sqlClient, *rand.Rand) request) workload {
	return func(c client, random *rand.Rand) func() error {
		connection, hasSQL := c.(sqlClient)
		if !hasSQL {
			return func() error { return errUnsupported }
		}
		next := draw(connection, random)
		return func() error { return connection.classify(next()) }
	}
}

func loadOrders(c sqlClient, _ *rand.Rand) request {
	rows := make([]string, statementRows)
	for i := range rows {
		rows[i] = fmt.Sprintf("('%s', %d, '%s', %d, %d, '%s')", nextOrder()...)
	}
	return c.send("INSERT INTO orders VALUES " + strings.Join(rows, ", "))
}

func insertOrder(c sqlClient, _ *rand.Rand) request {
	return execute(c.prepare("INSERT INTO orders VALUES ($1, $2, $3, $4, $5, $6)"), nextOrder()...)
}

func updateOrder(c sqlClient, random *rand.Rand) request {
	key := keyOf(random.Int63n(int64(*loadedRows)))
	return execute(c.prepare("UPDATE orders SET amount = amount + 1 WHERE id = $1"), key)
}

func insertAttachment(c sqlClient, random *rand.Rand) request {
	content := make([]byte, attachmentBytes/2)
	must(random.Read(content))
	return execute(c.add, fmt.Sprintf("%x", content))
}

func readOrder(c sqlClient, random *rand.Rand) request {
	query := c.prepare("SELECT " + orderColumns + " FROM orders WHERE id = $1")
	return readOrders(query, 1, keyOf(random.Int63n(int64(*loadedRows))))
}

func listOrders(c sqlClient, random *rand.Rand) request {
	text := "SELECT %s FROM orders WHERE customer = $1 ORDER BY created DESC LIMIT %d"
	return readOrders(c.prepare(fmt.Sprintf(text, orderColumns, listedRows)), listedRows, random.Intn(customers()))
}

func fetchOrders(c sqlClient, random *rand.Rand) request {
	query := c.prepare("SELECT " + orderColumns + " FROM orders WHERE created >= $1 AND created < $2")
	first := random.Intn(*loadedRows - fetchedRows + 1)
	return readOrders(query, fetchedRows, first, first+fetchedRows)
}

func sumOrders(c sqlClient, _ *rand.Rand) request {
	return readAll(c.prepare("SELECT sum(amount) FROM orders"))
}

func indexOrders(c sqlClient, _ *rand.Rand) request {
	return c.send(fmt.Sprintf("CREATE INDEX orders_amount_%d ON orders(amount, created)", drawnIndexes.Add(1)))
}

// readOrders fails unless the query returns that many rows.
func readOrders(query *sql.Stmt, expected int, arguments ...any) request {
	return func() error {
		rows, err := query.Query(arguments...)
		if err != nil {
			return err
		}
		defer rows.Close()

		count := 0
		for ; rows.Next(); count++ {
			var id, email, details string
			var customer, created, amount int64
			if err := rows.Scan(&id, &customer, &email, &created, &amount, &details); err != nil {
				return err
			}
		}
		if rows.Err() == nil && count != expected {
			return fmt.Errorf("%d rows instead of %d", count, expected)
		}
		return rows.Err()
	}
}
