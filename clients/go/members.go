package quire

// This file chooses the member that gets an HTTP request. Any member would do, but the leader saves
// a hop.

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A busy client checks at this interval that its member still leads.
	leaderCheckInterval = 2 * time.Second
	// Unused connections to one member, and the time for which they stay. The node's limit is 120 s.
	idleConnectionsMax, idleTimeMax = 128, time.Minute
)

type member struct {
	address       string
	base          string // Start of each URL.
	pooled, fresh *http.Transport
	dialTime      atomic.Int64 // That of the last connection.
}

type members struct {
	all []*member

	mutex     sync.Mutex
	current   *member // nil at the start and after a failure.
	checkedAt time.Time
	turn      int // Counts the choices that found no leader.
}

func newMember(c *connector, address string) *member {
	// The connector begins TLS, so the scheme is always http.
	m := &member{address: address, base: "http://" + address}
	if networkOf(address) == "unix" {
		m.base = "http://localhost"
	}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		s, err := c.dial(ctx, address)
		if err != nil {
			return nil, err
		}
		m.dialTime.Store(int64(s.dialTime))
		return s, nil
	}
	m.fresh = &http.Transport{DialContext: dial, DisableKeepAlives: true}
	m.pooled = &http.Transport{
		DialContext:         dial,
		DisableCompression:  true,
		MaxIdleConnsPerHost: idleConnectionsMax,
		IdleConnTimeout:     idleTimeMax,
	}
	return m
}

// get returns the status of a probe, or 0 without an answer.
func (m *member) get(ctx context.Context, through *http.Transport, path string) int {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.base+path, nil)
	if err != nil {
		return 0
	}
	response, err := through.RoundTrip(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	io.CopyN(io.Discard, response.Body, 4096)
	return response.StatusCode
}

// first asks all members at the same time. It returns the first one that passes, or nil.
func (ms *members) first(ctx context.Context, passes func(*member) bool) *member {
	results := make(chan *member, len(ms.all))
	for _, m := range ms.all {
		go func(m *member) {
			if !passes(m) {
				m = nil
			}
			results <- m
		}(m)
	}
	for range ms.all {
		select {
		case m := <-results:
			if m != nil {
				return m
			}
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

// findLeader also reports whether a member has not answered in time.
func (ms *members) findLeader(ctx context.Context) (leader *member, silent bool) {
	ctx, cancel := context.WithTimeout(ctx, headStart)
	defer cancel()
	leader = ms.first(ctx, func(m *member) bool {
		// On a slow network, a late answer still leaves a connection for the next search.
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		defer cancel()
		return m.get(ctx, m.pooled, "/readyz?leader") == http.StatusOK
	})
	return leader, ctx.Err() != nil
}

// choose returns the leader. If no address leads, the members take turns.
func (ms *members) choose(ctx context.Context) *member {
	if len(ms.all) == 1 {
		return ms.all[0]
	}
	if m := ms.takeCurrent(); m != nil {
		return m
	}
	// A silent member may be a frozen leader. Then wait for the election.
	began := time.Now()
	m, silent := ms.findLeader(ctx)
	for m == nil && silent && ctx.Err() == nil && time.Since(began) < probeTimeout {
		m, silent = ms.findLeader(ctx)
	}
	ms.mutex.Lock()
	defer ms.mutex.Unlock()
	if m != nil {
		ms.current, ms.checkedAt = m, time.Now()
	} else if ms.current == nil {
		ms.current, ms.checkedAt = ms.all[ms.turn%len(ms.all)], time.Time{}
		ms.turn++
	}
	return ms.current
}

// takeCurrent returns the last choice, or nil. It renews an old choice in the background.
func (ms *members) takeCurrent() *member {
	ms.mutex.Lock()
	defer ms.mutex.Unlock()
	if ms.current != nil && time.Since(ms.checkedAt) >= leaderCheckInterval {
		ms.checkedAt = time.Now()
		go func() {
			if leader, _ := ms.findLeader(context.Background()); leader != nil {
				ms.mutex.Lock()
				defer ms.mutex.Unlock()
				ms.current = leader
			}
		}()
	}
	return ms.current
}

func (ms *members) forget(m *member) {
	ms.mutex.Lock()
	defer ms.mutex.Unlock()
	if ms.current == m {
		ms.current = nil
	}
}

// isFrozen reports whether another member answers on a new connection, and this one does not.
// A member that is not ready while another one leads counts as frozen too. It may be cut off, and
// then holds a request for seconds while it waits for a leader.
func (ms *members) isFrozen(silent *member) bool {
	var isUnready atomic.Bool
	serves := func(ctx context.Context) bool {
		status := silent.get(ctx, silent.fresh, "/readyz")
		isUnready.Store(status == http.StatusServiceUnavailable)
		return status != 0 && !isUnready.Load()
	}
	anotherServes := func(ctx context.Context) bool {
		return nil != ms.first(ctx, func(m *member) bool {
			if m == silent {
				return false
			}
			status := m.get(ctx, m.fresh, "/readyz?leader")
			return status == http.StatusOK || status != 0 && !isUnready.Load()
		})
	}
	return isOvertaken(headStartAfter(time.Duration(silent.dialTime.Load())), serves, anotherServes)
}
