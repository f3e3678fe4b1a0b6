// Runs workloads against one store, and prints a line of JSON for each.
//
//	load -store postgres -at URL -seconds 2 insert:8 transfer:32
//
// A workload is its name, its number of clients, and optionally a number of operations or a time
// of its own: insert:8:1000, or insert:8:20s. ../stores.py starts the stores.
package main

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	openingBalance = 1_000
	pageReads      = 20
	warmUp         = 300 * time.Millisecond
)

var (
	accounts = flag.Int("accounts", 100_000, "the rows of the table of accounts")
	seconds  = flag.Float64("seconds", 2, "the measured time of each workload")
	steps    = flag.Bool("steps", false, "before and after each workload, print an empty line and wait for one")
	answers  = flag.Bool("answers", false, "after each operation, write an answer before the next one")

	// Each client of each workload draws other keys.
	seeds atomic.Int64

	payload = strings.Repeat("x", 100)

	errConflict    = errors.New("conflict with another transaction")
	errUnsupported = errors.New("the store has no such operation")
)

type store interface {
	// load creates the accounts.
	load() error
	connect() (client, error)
	// totals returns the sum of all balances, and the number of recorded transfers.
	totals() (money, transfers int64, err error)
}

// A client is one connection. After errConflict, nothing of the operation is kept.
type client interface {
	insert(value string) error
	insertMany(rows int) error
	read(account int) error
	transfer(from, to int, pause time.Duration) error
	close() error
}

// A workload draws one operation. A retry repeats that same operation.
type workload func(client, *rand.Rand) func() error

var workloads = map[string]workload{
	"insert": func(c client, _ *rand.Rand) func() error {
		return func() error { return c.insert(payload) }
	},
	// 4,000 of these are a gigabyte.
	"large": func(c client, random *rand.Rand) func() error {
		value := make([]byte, 125_000)
		must(random.Read(value))
		return func() error { return c.insert(hex.EncodeToString(value)) }
	},
	"txn100": func(c client, _ *rand.Rand) func() error {
		return func() error { return c.insertMany(100) }
	},
	"read": func(c client, random *rand.Rand) func() error {
		return func() error { return c.read(1 + random.Intn(*accounts)) }
	},
	// A web page makes its queries one after the other, outside of a transaction.
	"page": func(c client, random *rand.Rand) func() error {
		return func() error {
			for i := 0; i < pageReads; i++ {
				if err := c.read(1 + random.Intn(*accounts)); err != nil {
					return err
				}
			}
			return nil
		}
	},
	"tpcb":            transactions(tpcb, 0),
	"tpcb-pause":      transactions(tpcb, time.Millisecond),
	"readwrite":       transactions(readWrite, 0),
	"readwrite-pause": transactions(readWrite, time.Millisecond/2),
	"transfer":        transfers(math.MaxInt, 0),
	"transfer-pause":  transfers(math.MaxInt, time.Millisecond),
	"transfer-hot":    transfers(10, 0),
	"interactive": onSQL(func(c sqlClient, _ *rand.Rand) request {
		return func() error { return c.transaction("BEGIN", 0, execute(c.add, payload)) }
	}),
	"whole": onSQL(func(c sqlClient, _ *rand.Rand) request {
		insert := "INSERT INTO item(value) VALUES ('" + payload + "'); "
		return c.send("BEGIN; " + insert + insert + "COMMIT")
	}),
	"grown-load":   onSQL(loadOrders),
	"grown-insert": onSQL(insertOrder),
	"grown-read":   onSQL(readOrder),
	"grown-list":   onSQL(listOrders),
	"grown-fetch":  onSQL(fetchOrders),
	"grown-scan":   onSQL(sumOrders),
	"grown-index":  onSQL(indexOrders),
	"grown-update": onSQL(updateOrder),
	"grown-large":  onSQL(insertAttachment),
}

func transfers(amongMax int, pause time.Duration) workload {
	return func(c client, random *rand.Rand) func() error {
		among := *accounts
		if among > amongMax {
			among = amongMax
		}
		from := random.Intn(among)
		to := (from + 1 + random.Intn(among-1)) % among
		return func() error { return c.transfer(1+from, 1+to, pause) }
	}
}

type result struct {
	Workload string  `json:"workload"`
	Rate     float64 `json:"rate"`
	Retries  float64 `json:"retries_per_operation"`
	// The time of an operation includes its retries.
	P99     float64 `json:"p99_ms"`
	Longest float64 `json:"longest_ms"`
	// With those before and after the measured time.
	Committed int64 `json:"committed"`
}

// backoff waits for a random time, whose limit doubles from 0.1 ms to 12.8 ms.
func backoff(attempt int, random *rand.Rand) {
	if attempt > 7 {
		attempt = 7
	}
	time.Sleep(time.Duration(random.Int63n(int64(100*time.Microsecond) << attempt)))
}

// step lets the caller read its counters while the connections are open and idle.
func step() {
	if *steps {
		fmt.Println()
		must(os.Stdin.Read(make([]byte, 1)))
	}
}

// measure counts the operations that end within the measured time, after the warm-up.
func measure(s store, draw workload, clients int, count int64, length time.Duration) (result, error) {
	var begun, committed, conflicts atomic.Int64
	var isMeasured, stopped atomic.Bool
	var running sync.WaitGroup
	failures := make(chan error, clients)
	latencies := make([][]time.Duration, clients)
	work := func(number int, c client) {
		defer running.Done()
		random := rand.New(rand.NewSource(seeds.Add(1)))
		// Go would let only one client at a time write to a shared file.
		nowhere := must(os.OpenFile(os.DevNull, os.O_WRONLY, 0))
		defer nowhere.Close()
		began := time.Now()
		for operation, attempt := draw(c, random), 0; !stopped.Load(); {
			if attempt == 0 && count > 0 && begun.Add(1) > count {
				return
			}
			switch err := operation(); {
			case err == nil:
				if *answers {
					must(nowhere.WriteString("done\n"))
				}
				committed.Add(1)
				if isMeasured.Load() {
					latencies[number] = append(latencies[number], time.Since(began))
				}
				operation, attempt, began = draw(c, random), 0, time.Now()
			case errors.Is(err, errConflict):
				conflicts.Add(1)
				backoff(attempt, random)
				attempt++
			default:
				failures <- err
				return
			}
		}
	}

	connections := make([]client, clients)
	for i := range connections {
		c, err := s.connect()
		if err != nil {
			return result{}, err
		}
		defer c.close()
		connections[i] = c
	}
	step()
	running.Add(clients)
	for i, c := range connections {
		go work(i, c)
	}
	if count == 0 {
		time.Sleep(warmUp)
	}
	isMeasured.Store(true)
	start, committedBefore, conflictsBefore := time.Now(), committed.Load(), conflicts.Load()
	if count == 0 {
		time.Sleep(length)
	} else {
		running.Wait()
	}
	elapsed := time.Since(start).Seconds()
	operations, retries := float64(committed.Load()-committedBefore), float64(conflicts.Load()-conflictsBefore)
	stopped.Store(true)
	running.Wait()
	step()

	if len(failures) > 0 {
		return result{}, <-failures
	}
	measured := result{Rate: operations / elapsed, Committed: committed.Load()}
	measured.P99, measured.Longest = slowest(latencies)
	if operations > 0 {
		measured.Retries = retries / operations
	}
	return measured, nil
}

// slowest returns the milliseconds that 99% of the operations of all clients do not exceed, and
// those of the longest one.
func slowest(ofClients [][]time.Duration) (p99, longest float64) {
	var all []time.Duration
	for _, latencies := range ofClients {
		all = append(all, latencies...)
	}
	if len(all) == 0 {
		return 0, 0
	}
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	return all[len(all)*99/100].Seconds() * 1000, all[len(all)-1].Seconds() * 1000
}

// extent reads the last part of a workload: a number of operations, or a time.
func extent(text string) (count int64, length time.Duration) {
	if strings.HasSuffix(text, "s") {
		return 0, must(time.ParseDuration(text))
	}
	return must(strconv.ParseInt(text, 10, 64)), time.Duration(*seconds * float64(time.Second))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	kind := flag.String("store", "dqlite", "dqlite (also for Quire), postgres, sqlite, supervised or etcd")
	at := flag.String("at", "", "the store's addresses, URL or file")
	leader := flag.Int("kill", 0, "instead of workloads: kill this process under writes, and time the gap")
	relayed := flag.String("relay", "", "instead of workloads: listen at this address, and pass all on to -at with a delay")
	roundTrip := flag.Duration("round-trip", time.Millisecond/2, "what -relay adds")
	lines := flag.Bool("lines", false, "instead of workloads: store each line of the input, and answer it")
	flag.Parse()
	if *relayed != "" {
		relay(*relayed, *at, *roundTrip/2)
	}

	var s store
	if *kind == "etcd" {
		s = must(openEtcd(*at))
	} else {
		s = must(openSQL(*kind, *at))
	}
	if *lines {
		s.(sqlStore).writeLines()
		return
	}
	must(0, s.load())
	if *leader != 0 {
		fmt.Println(must(s.(sqlStore).failOver(*leader)).Seconds())
	}

	// By the first word of the workloads.
	committed := map[string]int64{}
	for _, argument := range flag.Args() {
		parts := strings.Split(argument+":0", ":")
		name := parts[0]
		draw, known := workloads[name]
		if !known {
			log.Fatalf("unknown workload %q", name)
		}
		family, _, _ := strings.Cut(name, "-")
		_, hasRun := committed[family]
		if database, hasSQL := s.(sqlStore); hasSQL && !hasRun {
			must(0, database.run(fixtures()[family].create...))
		}
		count, length := extent(parts[2])
		measured, err := measure(s, draw, must(strconv.Atoi(parts[1])), count, length)
		if errors.Is(err, errUnsupported) {
			continue
		} else if err != nil {
			log.Fatalf("%s: %v", argument, err)
		}
		switch name {
		case "grown-load":
			must(0, s.(sqlStore).run("ANALYZE orders"))
			committed[family] += measured.Committed * statementRows
		case "grown-insert":
			committed[family] += measured.Committed
		default:
			if family != "grown" {
				committed[family] += measured.Committed
			}
		}
		measured.Workload = name + ":" + parts[1]
		must(0, json.NewEncoder(os.Stdout).Encode(measured))
	}
	verify(s, committed)
}

// verify ends the program unless the store did the work, because only then does a rate count.
func verify(s store, committed map[string]int64) {
	for family, tables := range fixtures() {
		if count := committed[family]; count > 0 {
			var isRight bool
			must(0, s.(sqlStore).db.QueryRow(tables.check, count).Scan(&isRight))
			if !isRight {
				log.Fatalf("the tables of %s do not show its %d transactions", family, count)
			}
		}
	}

	transferred := committed["transfer"]
	money, recorded, err := s.totals()
	must(0, err)
	opening := int64(*accounts) * openingBalance
	if money != opening || recorded != transferred {
		log.Fatalf("the accounts have %d of %d, and %d of %d transfers are recorded",
			money, opening, recorded, transferred)
	}
}
