//go:build linux

package quire

// This file has the three node processes that all tests share, and a proxy that loses frames.

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Time limit of every wait. Only a failing test reaches it.
const patience = time.Minute

type node struct {
	address, dir string
	flags        []string // Further arguments of "quire serve".
	process      *exec.Cmd
}

var (
	nodes     []*node
	addresses []string
	databases int // Number of databases that tests have made.
)

func TestMain(m *testing.M) {
	code, err := runWithCluster(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "the cluster did not start:", err)
	}
	os.Exit(code)
}

func runWithCluster(m *testing.M) (code int, err error) {
	if os.Getenv("QUIRE_BIN") == "" {
		fmt.Println("QUIRE_BIN is not set: tests that need nodes are skipped")
		return m.Run(), nil
	}
	dir, err := os.MkdirTemp("", "quire-go-")
	if err != nil {
		return 1, err
	}
	defer func() {
		for _, n := range nodes {
			n.kill()
		}
		if code == 0 {
			os.RemoveAll(dir)
		} else {
			fmt.Println("the nodes' logs are in", dir)
		}
	}()
	if addresses, err = findFreeAddresses(3); err != nil {
		return 1, err
	}
	for i, address := range addresses {
		flags := []string{"--cluster", strings.Join(addresses, ",")}
		nodes = append(nodes, &node{address, filepath.Join(dir, fmt.Sprint(i+1)), flags, nil})
		if err := nodes[i].start(); err != nil {
			return 1, err
		}
	}
	return m.Run(), nil
}

func findFreeAddresses(count int) (free []string, err error) {
	for len(free) < count {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		defer listener.Close()
		free = append(free, listener.Addr().String())
	}
	return free, nil
}

func (n *node) start() error {
	log, err := os.OpenFile(n.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	arguments := append([]string{"serve", "--dir", n.dir, "--address", n.address}, n.flags...)
	process := exec.Command(os.Getenv("QUIRE_BIN"), arguments...)
	// None of the caller's QUIRE_ variables. With long timeouts, a busy machine causes no election.
	process.Env = []string{"QUIRE_TIMEOUTS__ELECTION_MIN=1s", "QUIRE_TIMEOUTS__ELECTION_MAX=1500ms"}
	process.Stderr = log
	// A panic skips the cleanup. Then the kernel ends the node.
	process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := process.Start(); err != nil {
		return err
	}
	n.process = process
	return nil
}

// kill sends SIGKILL.
func (n *node) kill() {
	if n.process != nil {
		n.process.Process.Kill()
		n.process.Wait()
		n.process = nil
	}
}

func requireCluster(t *testing.T) {
	t.Helper()
	if nodes == nil {
		t.Skip("set QUIRE_BIN to the path of the quire program")
	}
}

func findLeader(t *testing.T) *node {
	t.Helper()
	return findLeaderExcept(t, nil)
}

func findLeaderExcept(t *testing.T, skipped *node) *node {
	t.Helper()
	requireCluster(t)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for pause := backoff(0); pause.wait(ctx); {
		for _, n := range nodes {
			if n == skipped {
				continue
			}
			if s, err := new(connector).probe(ctx, n.address); err == nil {
				s.Close()
				return n
			}
		}
	}
	t.Fatal("no node leads")
	return nil
}

func restartLeader(t *testing.T) {
	t.Helper()
	leader := findLeader(t)
	leader.kill()
	check(t, leader.start())
}

// newDatabase opens an empty database with the table t(v), which has no unique key.
func newDatabase(t *testing.T, through ...string) *sql.DB {
	t.Helper()
	requireCluster(t)
	if through == nil {
		through = addresses
	}
	databases++
	db := open(t, fmt.Sprintf("quire://%s/test%d?timeout=%v",
		strings.Join(through, ","), databases, patience))
	mustExec(t, db, "CREATE TABLE t(v)")
	return db
}

func open(t *testing.T, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open("quire", dsn)
	check(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// session is a sql.DB, a sql.Conn or a sql.Tx.
type session interface {
	ExecContext(context.Context, string, ...any) (sql.Result, error)
	QueryRowContext(context.Context, string, ...any) *sql.Row
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustExec(t *testing.T, s session, text string, args ...any) sql.Result {
	t.Helper()
	result, err := s.ExecContext(context.Background(), text, args...)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return result
}

func expectValue(t *testing.T, s session, want, query string, args ...any) {
	t.Helper()
	var got sql.NullString
	check(t, s.QueryRowContext(context.Background(), query, args...).Scan(&got))
	if got.String != want {
		t.Fatalf("%s: got %q, want %q", query, got.String, want)
	}
}

func expectTable(t *testing.T, s session, want string) {
	t.Helper()
	expectValue(t, s, want, "SELECT group_concat(v) FROM t")
}

// fault cuts the client's connection at the next request that contains a text.
type fault struct {
	text     string
	executed bool   // The node gets the request, and only the answer is lost.
	answer   []byte // Replaces the node's answer and the cut. May be nil.
	then     func() // Runs before the cut. May be nil.
}

// proxy forwards to the leader.
type proxy struct {
	address string
	mutex   sync.Mutex
	faults  []fault
}

func newProxy(t *testing.T) *proxy {
	t.Helper()
	requireCluster(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	p := &proxy{address: listener.Addr().String()}
	t.Cleanup(func() {
		listener.Close()
		if p.mutex.Lock(); len(p.faults) > 0 {
			t.Errorf("no request met the fault %q", p.faults[0].text)
		}
		p.mutex.Unlock()
	})
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.forward(client)
		}
	}()
	return p
}

func (p *proxy) plan(faults ...fault) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	p.faults = append(p.faults, faults...)
}

func (p *proxy) takeFault(request []byte) (next fault, found bool) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	if found = len(p.faults) > 0 && bytes.Contains(request, []byte(p.faults[0].text)); found {
		next, p.faults = p.faults[0], p.faults[1:]
	}
	return next, found
}

// forward passes one request and its whole answer at a time. So results must have an end.
func (p *proxy) forward(client net.Conn) {
	defer client.Close()
	leader, err := (&connector{addresses: addresses}).searchLeader(context.Background())
	if err != nil {
		return
	}
	defer leader.Close()
	if _, err := io.CopyN(io.Discard, client, wordBytes); err != nil {
		return
	}
	for request := readRawFrame(client); request != nil; request = readRawFrame(client) {
		fault, cut := p.takeFault(request)
		var answer []byte
		if !cut || fault.executed {
			leader.Write(request)
			answer = readRawAnswer(leader)
		}
		if fault.then != nil {
			fault.then()
		}
		if cut {
			answer = fault.answer
		}
		if answer == nil {
			return
		}
		client.Write(answer)
	}
}

// readRawAnswer returns all frames of an answer, or nil after an error.
func readRawAnswer(from io.Reader) (answer []byte) {
	for raw := readRawFrame(from); raw != nil; raw = readRawFrame(from) {
		answer = append(answer, raw...)
		if last := (&frame{kind: raw[4], body: raw[wordBytes:]}); !last.hasSuccessor() {
			return answer
		}
	}
	return nil
}

// readRawFrame returns nil after an error.
func readRawFrame(from io.Reader) []byte {
	raw := make([]byte, wordBytes)
	if _, err := io.ReadFull(from, raw); err != nil {
		return nil
	}
	raw = append(raw, make([]byte, binary.LittleEndian.Uint32(raw)*wordBytes)...)
	if _, err := io.ReadFull(from, raw[wordBytes:]); err != nil {
		return nil
	}
	return raw
}
