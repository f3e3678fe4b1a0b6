// An application on go-dqlite's package app. It is built for dqlite's library, and knows no other.
//
// It reads a command from each line of its input, and answers with one line: "ok RESULT" or "error WHY".
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/canonical/go-dqlite"
	"github.com/canonical/go-dqlite/app"
	"github.com/canonical/go-dqlite/client"
)

var (
	dir     = flag.String("dir", "", "the node's directory")
	address = flag.String("address", "", "the node's address")
	join    = flag.String("join", "", "the address of a member")
	pem     = flag.String("tls", "", "a file with the key and the certificate of all members")

	ctx = context.Background()
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type host struct {
	app *app.App
	db  *sql.DB

	mutex        sync.Mutex
	acknowledged []int64
}

func (h *host) start() (err error) {
	options := []app.Option{
		app.WithAddress(*address),
		app.WithRolesAdjustmentFrequency(200 * time.Millisecond),
		app.WithSnapshotParams(dqlite.SnapshotParams{Threshold: 64, Trailing: 64}),
	}
	if *join != "" {
		options = append(options, app.WithCluster([]string{*join}))
	}
	if *pem != "" {
		pool := x509.NewCertPool()
		pool.AppendCertsFromPEM(must(os.ReadFile(*pem)))
		listen, dial := app.SimpleTLSConfig(must(tls.LoadX509KeyPair(*pem, *pem)), pool)
		// Go 1.19 cannot resume these sessions. go-dqlite's client may then never find the leader.
		dial.ClientSessionCache = nil
		options = append(options, app.WithTLS(listen, dial))
	}
	h.app, err = app.New(*dir, options...)
	return err
}

// write inserts rows until the program ends, and remembers those that were acknowledged.
func (h *host) write() {
	for id := time.Now().UnixNano(); ; id++ {
		if _, err := h.db.Exec("INSERT INTO written VALUES (?)", id); err == nil {
			h.mutex.Lock()
			h.acknowledged = append(h.acknowledged, id)
			h.mutex.Unlock()
		}
	}
}

// check returns the number of acknowledged rows, and fails if one is missing.
func (h *host) check() (int, error) {
	h.mutex.Lock()
	defer h.mutex.Unlock()
	var missing int
	ids := strings.ReplaceAll(fmt.Sprint(h.acknowledged), " ", ",")
	query := "SELECT count(*) FROM json_each(?) WHERE value NOT IN (SELECT id FROM written)"
	if err := h.db.QueryRow(query, ids).Scan(&missing); err != nil {
		return 0, err
	}
	if missing > 0 {
		log.Fatalf("%d acknowledged rows are lost", missing)
	}
	return len(h.acknowledged), nil
}

// members returns the leader's address, and then "ID,ADDRESS,ROLE" for each member.
func (h *host) members() (string, error) {
	leader, err := h.app.Leader(ctx)
	if err != nil {
		return "", err
	}
	defer leader.Close()
	all, err := leader.Cluster(ctx)
	if err != nil {
		return "", err
	}
	leading, err := leader.Leader(ctx)
	if err != nil {
		return "", err
	}
	line := leading.Address
	for _, member := range all {
		line += fmt.Sprintf(" %d,%s,%d", member.ID, member.Address, member.Role)
	}
	return line, nil
}

// reconfigure takes members in the form of `members`.
func reconfigure(list string) error {
	var members []client.NodeInfo
	for _, text := range strings.Fields(list) {
		var member client.NodeInfo
		must(fmt.Sscan(strings.ReplaceAll(text, ",", " "), &member.ID, &member.Address, &member.Role))
		members = append(members, member)
	}
	if err := dqlite.ReconfigureMembershipExt(*dir, members); err != nil {
		return err
	}
	return must(client.NewYamlNodeStore(*dir+"/cluster.yaml")).Set(ctx, members)
}

// transaction runs each of the scripts between BEGIN and COMMIT.
func (h *host) transaction(scripts []string) error {
	tx, err := h.db.Begin()
	if err != nil {
		return err
	}
	for _, script := range scripts {
		if _, err := tx.Exec(script); err != nil {
			_ = tx.Rollback()
			return err
		}
	}
	return tx.Commit()
}

func (h *host) run(command, argument string) (result any, err error) {
	switch command {
	case "start":
		err = h.start()
	case "open":
		if err = h.app.Ready(ctx); err == nil {
			h.db, err = h.app.Open(ctx, argument)
		}
	case "exec":
		_, err = h.db.Exec(argument)
	case "transaction":
		err = h.transaction(strings.Split(argument, "|"))
	case "query":
		err = h.db.QueryRow(argument).Scan(&result)
	case "length":
		err = h.db.QueryRow("SELECT length(?)", make([]byte, must(strconv.Atoi(argument)))).Scan(&result)
	case "write":
		go h.write()
	case "check":
		return h.check()
	case "members":
		return h.members()
	case "handover":
		err = h.app.Handover(ctx)
	case "close":
		err = h.app.Close()
	case "reconfigure":
		err = reconfigure(argument)
	default:
		log.Fatalf("unknown command %q", command)
	}
	return result, err
}

func main() {
	flag.Parse()
	var h host
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		command, argument, _ := strings.Cut(lines.Text(), " ")
		if result, err := h.run(command, argument); err != nil {
			fmt.Println("error", err)
		} else {
			fmt.Println("ok", result)
		}
	}
}
