//go:build linux

package quire

import (
	"context"
	"errors"
	"net"
	"testing"
)

// The name server answers late, then fails, then names another address. Only the first connection
// may wait for it, and a member that has moved must be found.
func TestSlowNameServerDelaysOnlyTheFirstConnection(t *testing.T) {
	server := make(chan resolved)
	defer close(server)
	slow := &names{resolver: func(context.Context, string) ([]string, error) {
		answer := <-server
		return answer.ips, answer.err
	}}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if _, err := slow.resolve(ended, "a"); err == nil {
		t.Fatal("an address before the first answer")
	}

	expectAfter := func(answer resolved, want string) {
		running := slow.joinOrStart("a")
		server <- answer
		<-running.done
		if ips, err := slow.resolve(context.Background(), "a"); err != nil || ips[0] != want {
			t.Fatalf("got %v and %v, want %s", ips, err, want)
		}
	}
	expectAfter(resolved{ips: []string{"127.0.0.1"}}, "127.0.0.1")
	expectAfter(resolved{err: errors.New("down")}, "127.0.0.1")
	expectAfter(resolved{ips: []string{"127.0.0.2"}}, "127.0.0.2")
}

// A name such as localhost has several addresses, and the node listens at one of them.
func TestEachAddressOfANameIsTried(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer listener.Close()
	open, closed := listener.Addr().String(), t.TempDir()+"/missing"
	for _, targets := range [][]string{{open, closed}, {closed, closed, open}, {open, open}} {
		connection, err := dialAny(context.Background(), targets)
		check(t, err)
		connection.Close()
	}
	if _, err := dialAny(context.Background(), []string{closed, closed}); err == nil {
		t.Fatal("a connection without a listener")
	}
}
