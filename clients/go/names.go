package quire

// This file looks up names, so that a slow name server delays only the first connection to each.
//
// Each connection asks the name server. If that does not answer soon, the connection takes the last
// answer. The lookup goes on, and serves later connections.

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	// Time for which a lookup delays connections that could use an earlier answer. It is below
	// headStart, so that a slow lookup does not make a node look frozen.
	lookupPatience = 250 * time.Millisecond
	lookupTimeout  = 30 * time.Second
	namesMax       = 1024
	// Time that one address of a name has before the next one is dialled too, as in net.Dialer.
	fallbackDelay = 300 * time.Millisecond
)

// All clients of a process share the answers, as they share the name server.
var systemNames = &names{resolver: func(ctx context.Context, host string) ([]string, error) {
	return net.DefaultResolver.LookupHost(ctx, host)
}}

type names struct {
	resolver func(ctx context.Context, host string) ([]string, error)
	mutex    sync.Mutex
	lookups  map[string]*lookup // The newest one of each name.
}

type lookup struct {
	began   time.Time
	earlier *resolved // nil for a name's first lookup.
	done    chan struct{}
	answer  resolved // Valid when done is closed.
}

type resolved struct {
	ips []string
	err error
}

func (n *names) resolve(ctx context.Context, host string) ([]string, error) {
	if host == "" || net.ParseIP(host) != nil {
		return []string{host}, nil
	}
	running := n.joinOrStart(host)
	var late <-chan time.Time
	if running.earlier != nil {
		late = time.After(lookupPatience - time.Since(running.began))
	}
	select {
	case <-running.done:
		return running.answer.ips, running.answer.err
	case <-late:
		return running.earlier.ips, running.earlier.err
	case <-ctx.Done():
		return nil, fmt.Errorf("the lookup of %s has not ended", host)
	}
}

func (n *names) joinOrStart(host string) *lookup {
	n.mutex.Lock()
	defer n.mutex.Unlock()
	next := &lookup{began: time.Now(), done: make(chan struct{})}
	if last := n.lookups[host]; last != nil {
		select {
		case <-last.done:
			next.earlier = last.bestAnswer()
		default:
			return last
		}
	} else if n.lookups == nil || len(n.lookups) >= namesMax {
		n.lookups = map[string]*lookup{}
	}
	n.lookups[host] = next

	go func() {
		defer close(next.done)
		ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
		defer cancel()
		next.answer.ips, next.answer.err = n.resolver(ctx, host)
	}()
	return next
}

// bestAnswer lets no failure replace addresses: the name server may be down, and the member up.
func (l *lookup) bestAnswer() *resolved {
	if l.answer.err != nil && l.earlier != nil && l.earlier.err == nil {
		return l.earlier
	}
	// A pointer into the lookup would keep all earlier ones in memory.
	answer := l.answer
	return &answer
}

// resolveAddress returns the addresses to dial. None of them has a name.
func resolveAddress(ctx context.Context, address string) (targets []string, err error) {
	if networkOf(address) == "unix" {
		return []string{address}, nil
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips, err := systemNames.resolve(ctx, host)
	if err == nil && len(ips) == 0 {
		return nil, fmt.Errorf("%s has no address", host)
	}
	for _, ip := range ips {
		targets = append(targets, net.JoinHostPort(ip, port))
	}
	return targets, err
}

// dialAny tries the targets in their order, but does not wait for an unresponsive one.
func dialAny(ctx context.Context, targets []string) (net.Conn, error) {
	if len(targets) == 1 {
		return new(net.Dialer).DialContext(ctx, networkOf(targets[0]), targets[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	delay, endDelay := context.WithTimeout(ctx, fallbackDelay)
	fallback := make(chan net.Conn)
	go func() {
		<-delay.Done()
		other, err := dialAny(ctx, targets[1:])
		if err == nil {
			cancel()
		}
		fallback <- other
	}()

	first, err := dialAny(ctx, targets[:1])
	if err == nil {
		cancel()
	}
	endDelay()
	if other := <-fallback; other != nil && err != nil {
		return other, nil
	} else if other != nil {
		other.Close()
	}
	return first, err
}
