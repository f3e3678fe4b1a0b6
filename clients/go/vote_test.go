//go:build linux

package quire

// The given addresses define a client's cluster, and a token goes only where it is safe.

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"
)

// startStranger starts a cluster of one node, and waits until it leads.
func startStranger(t *testing.T) *node {
	t.Helper()
	requireCluster(t)
	free, err := findFreeAddresses(1)
	check(t, err)
	n := &node{address: free[0], dir: t.TempDir() + "/data", flags: []string{"--cluster", free[0]}}
	check(t, n.start())
	t.Cleanup(n.kill)
	mustExec(t, open(t, dsnOf(n.address)), "CREATE TABLE stranger(v)")
	return n
}

func dsnOf(addresses ...string) string {
	return fmt.Sprintf("quire://%s/votes?timeout=%v", strings.Join(addresses, ","), patience)
}

func expectMessage(t *testing.T, err error, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) {
		t.Fatalf("got %v, want %q", err, part)
	}
}

// fakeNode answers each request with the next frame, and closes the connection after the last one.
func fakeNode(t *testing.T, answers ...[]byte) (address string, kinds chan byte) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	kinds = make(chan byte, 1000)
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			io.CopyN(io.Discard, client, wordBytes)
			for next, request := 0, readRawFrame(client); request != nil; request = readRawFrame(client) {
				if kinds <- request[4]; next == len(answers) {
					break
				}
				client.Write(answers[next])
				next++
			}
			client.Close()
		}
	}()
	return listener.Addr().String(), kinds
}

func helloOf(node, cluster uint64) []byte {
	return newFrame(answerHello).putWord(extensionVersion).putWord(node).putWord(cluster).finish()
}

func TestTheMajorityDecidesAndATieIsRefused(t *testing.T) {
	stranger, ctx := startStranger(t), context.Background()
	findLeader(t)
	majority := dsnOf(stranger.address, addresses[0], addresses[1])
	mustExec(t, open(t, majority), "CREATE TABLE t(v)")
	_, err := openEvents(t, majority).CreateLog(ctx, "orders")
	check(t, err)

	tie := dsnOf(stranger.address, addresses[0])
	expectMessage(t, open(t, tie).Ping(), "belong to different clusters")
	_, err = openEvents(t, tie).CreateLog(ctx, "orders")
	expectMessage(t, err, "belong to different clusters")
	expectValue(t, open(t, dsnOf(stranger.address)), "stranger", "SELECT group_concat(name) FROM sqlite_schema")
}

// A follower is behind a forwarded port. Here, its leader's address belongs to another cluster.
func TestANamedLeaderOfAnotherClusterIsNotFollowed(t *testing.T) {
	named := newFrame(answerNode).putWord(1).putText(startStranger(t).address).finish()
	follower, _ := fakeNode(t, helloOf(2, 7), named)
	_, err := (&connector{addresses: []string{follower}}).searchLeader(context.Background())
	expectMessage(t, err, "a node of another cluster answers")
	expectMessage(t, err, "--advertise")
}

func TestAConnectionOutlivesARecovery(t *testing.T) {
	n := startStranger(t)
	db := open(t, dsnOf(n.address))
	mustExec(t, db, "CREATE TABLE t(v)")
	n.kill()
	runQuire(t, ".", "cluster recover --yes "+n.dir)
	check(t, n.start())
	mustExec(t, db, "INSERT INTO t VALUES (1)")
}

func TestAFrozenAddressDelaysNoConnection(t *testing.T) {
	leader := findLeader(t)
	frozen, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer frozen.Close()
	began, c := time.Now(), &connector{addresses: []string{frozen.Addr().String(), leader.address}}
	s, err := c.searchLeader(context.Background())
	check(t, err)
	if s.Close(); time.Since(began) > probeTimeout/2 {
		t.Fatalf("the search took %v", time.Since(began))
	}
}

func TestANodeThatRefusesPlainTextGetsNoToken(t *testing.T) {
	const refusal = "this node refuses plain text from other machines"
	file := t.TempDir() + "/token"
	check(t, os.WriteFile(file, []byte(wrongToken), 0o600))

	address, kinds := fakeNode(t, helloOf(1, 7), newFrame(answerNode).putWord(1).putText("a:1").finish(),
		newFrame(answerFailure).putWord(codeAuth).putText(refusal).finish())
	expectUnauthorized(t, open(t, dsnOf(address)+"&token_file="+file), refusal)
	for len(kinds) > 0 {
		if <-kinds == requestAuth {
			t.Fatal("the token was sent")
		}
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			t.Error("the token was sent over HTTP")
		}
		w.Header().Set("Quire-Error", "TLS_REQUIRED")
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, `{"code": "TLS_REQUIRED", "message": %q}`, refusal)
	}))
	defer server.Close()
	events := openEvents(t, dsnOf(server.Listener.Addr().String())+"&token_file="+file)
	_, err := events.CreateLog(context.Background(), "orders")
	expectMessage(t, err, refusal)
}
