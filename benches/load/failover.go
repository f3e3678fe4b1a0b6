package main

import (
	"bufio"
	"context"
	"fmt"
	"math/rand"
	"os"
	"syscall"
	"time"
)

const failoverMax = 30 * time.Second

// Without a deadline, go-dqlite waits for a frozen leader for ever.
const writeMax = 8 * time.Second

// writeLines stores each line of the input, and answers with "ok" or the error.
func (s sqlStore) writeLines() {
	for keys := bufio.NewScanner(os.Stdin); keys.Scan(); {
		if err := s.writeKey(keys.Text()); err != nil {
			fmt.Printf("%q\n", err)
		} else {
			fmt.Println("ok")
		}
	}
}

func (s sqlStore) writeKey(key string) error {
	// The search gets no deadline, because it waits 15 s for a frozen member before it asks the next.
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	limited, cancel := context.WithTimeout(ctx, writeMax)
	defer cancel()
	_, err = conn.ExecContext(limited, "INSERT INTO written VALUES ($1)", key)
	return err
}

// failOver inserts rows, and kills the leader at a random moment. It returns the time until
// an insert is acknowledged that began after the kill. The driver finds the new leader by itself.
func (s sqlStore) failOver(leader int) (time.Duration, error) {
	killed := make(chan time.Time, 1)
	random := rand.New(rand.NewSource(int64(leader)))
	time.AfterFunc(time.Second+time.Duration(random.Int63n(int64(time.Second/2))), func() {
		at := time.Now()
		must(0, syscall.Kill(leader, syscall.SIGKILL))
		killed <- at
	})
	var killedAt time.Time
	for acknowledged := 0; ; {
		select {
		case killedAt = <-killed:
		default:
		}
		if _, err := s.db.Exec("INSERT INTO item(value) VALUES ($1)", payload); err != nil {
			if !killedAt.IsZero() && time.Since(killedAt) > failoverMax {
				return 0, err
			}
			continue
		}
		acknowledged++
		if !killedAt.IsZero() {
			gap, rows := time.Since(killedAt), 0
			must(0, s.db.QueryRow("SELECT count(*) FROM item").Scan(&rows))
			if rows < acknowledged {
				return 0, fmt.Errorf("%d rows of %d acknowledged ones", rows, acknowledged)
			}
			return gap, nil
		}
	}
}
