// Prints the linearizable reads per second that 64 goroutines get through go-dqlite.
//
//	reads ADDRESSES SECONDS
//
// It reads the table that `quire bench` leaves.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"math/rand"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/canonical/go-dqlite/client"
	"github.com/canonical/go-dqlite/driver"
)

const clients, rows = 64, 10_000

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	var nodes []client.NodeInfo
	for _, address := range strings.Split(os.Args[1], ",") {
		nodes = append(nodes, client.NodeInfo{Address: address})
	}
	store := client.NewInmemNodeStore()
	must(0, store.Set(context.Background(), nodes))
	sql.Register("quire", must(driver.New(store)))
	db := must(sql.Open("quire", "quire_bench"))
	db.SetMaxIdleConns(clients)
	statement := must(db.Prepare("SELECT v FROM bench WHERE id = ?"))

	run := func(length time.Duration) float64 {
		var reads atomic.Int64
		var running sync.WaitGroup
		start := time.Now()
		for seed := int64(0); seed < clients; seed++ {
			running.Add(1)
			go func(keys *rand.Rand) {
				defer running.Done()
				for text := ""; time.Since(start) < length; reads.Add(1) {
					must(0, statement.QueryRow(1+keys.Intn(rows)).Scan(&text))
				}
			}(rand.New(rand.NewSource(seed)))
		}
		running.Wait()
		return float64(reads.Load()) / time.Since(start).Seconds()
	}
	// The first run opens the connections.
	run(200 * time.Millisecond)
	fmt.Println(run(must(time.ParseDuration(os.Args[2] + "s"))))
}
