package quire

// This file chooses the member that gets an HTTP request. Any member would do, but the leader saves
// a hop.

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A busy client checks at this interval that its member still leads.
	leaderCheckInterval = 2 * time.Second
	// A probe's answer has the node's cluster in this header. A node refuses a request with another.
	clusterHeader = "Quire-Cluster"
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
	all     []*member
	cluster atomic.Uint64 // The clusterID that the last vote has chosen.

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
	dialForToken := func(ctx context.Context, network, address string) (net.Conn, error) {
		if c.token != "" && c.tls == nil {
			if err := m.checkTakesPlainText(ctx); err != nil {
				return nil, err
			}
		}
		return dial(ctx, network, address)
	}
	m.pooled = &http.Transport{
		DialContext:         dialForToken,
		DisableCompression:  true,
		MaxIdleConnsPerHost: idleConnectionsMax,
		IdleConnTimeout:     idleTimeMax,
	}
	return m
}

// checkTakesPlainText asks without the token, so that a node that refuses plain text never gets it.
func (m *member) checkTakesPlainText(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	response, err := m.send(ctx, m.fresh, "/version")
	if err != nil {
		return err
	}
	defer response.Body.Close()
	// A node that does not know its name refuses with 421 before it looks for TLS.
	if code := response.StatusCode; code == http.StatusForbidden || code == http.StatusMisdirectedRequest {
		return readRefusal(response, response.Body)
	}
	return nil
}

func (m *member) send(ctx context.Context, through *http.Transport, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.base+path, nil)
	if err != nil {
		return nil, err
	}
	return through.RoundTrip(request)
}

// get returns the status of a probe, or 0 without an answer, and the cluster that the node tells.
func (m *member) get(ctx context.Context, through *http.Transport, path string) (int, clusterID) {
	response, err := m.send(ctx, through, path)
	if err != nil {
		return 0, 0
	}
	defer response.Body.Close()
	io.CopyN(io.Discard, response.Body, 4096)
	cluster, _ := strconv.ParseUint(response.Header.Get(clusterHeader), 16, 64)
	return response.StatusCode, clusterID(cluster)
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

func (ms *members) newVote() *vote { return newVote(len(ms.all), &ms.cluster) }

// findLeader also reports whether a member has not answered in time. The vote may outlast it.
func (ms *members) findLeader(ctx context.Context, v *vote) (leader *member, unresponsive bool) {
	ctx, cancel := context.WithTimeout(ctx, headStart)
	defer cancel()
	leader = ms.first(ctx, func(m *member) bool {
		// On a slow network, a late answer still leaves a connection for the next search.
		ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
		defer cancel()
		status, cluster := m.get(ctx, m.pooled, "/readyz?leader")
		v.cast(m.address, cluster, status != 0)
		return v.check(ctx, m.address, cluster) == nil && status == http.StatusOK
	})
	return leader, ctx.Err() != nil
}

// choose returns the leader. If no address leads, the members take turns.
func (ms *members) choose(ctx context.Context) (*member, error) {
	if len(ms.all) == 1 {
		return ms.all[0], nil
	}
	if m := ms.takeCurrent(); m != nil {
		return m, nil
	}
	// An unresponsive member may be a frozen leader. Then wait for the election.
	began, v := time.Now(), ms.newVote()
	m, unresponsive := ms.findLeader(ctx, v)
	for m == nil && unresponsive && ctx.Err() == nil && time.Since(began) < probeTimeout {
		m, unresponsive = ms.findLeader(ctx, ms.newVote())
	}
	if m == nil {
		if _, err := v.wait(ctx); errors.Is(err, errTie) {
			return nil, err
		}
	}
	ms.mutex.Lock()
	defer ms.mutex.Unlock()
	if m != nil {
		ms.current, ms.checkedAt = m, time.Now()
	} else if ms.current == nil {
		ms.current, ms.checkedAt = ms.all[ms.turn%len(ms.all)], time.Time{}
		ms.turn++
	}
	return ms.current, nil
}

// takeCurrent returns the last choice, or nil. It renews an old choice in the background.
func (ms *members) takeCurrent() *member {
	ms.mutex.Lock()
	defer ms.mutex.Unlock()
	if ms.current != nil && time.Since(ms.checkedAt) >= leaderCheckInterval {
		ms.checkedAt = time.Now()
		go func() {
			if leader, _ := ms.findLeader(context.Background(), ms.newVote()); leader != nil {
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
func (ms *members) isFrozen(unresponsive *member) bool {
	var isUnready atomic.Bool
	serves := func(ctx context.Context) bool {
		status, _ := unresponsive.get(ctx, unresponsive.fresh, "/readyz")
		isUnready.Store(status == http.StatusServiceUnavailable)
		return status != 0 && !isUnready.Load()
	}
	anotherServes := func(ctx context.Context) bool {
		return nil != ms.first(ctx, func(m *member) bool {
			if m == unresponsive {
				return false
			}
			status, cluster := m.get(ctx, m.fresh, "/readyz?leader")
			serves := status == http.StatusOK || status != 0 && !isUnready.Load()
			return serves && clusterID(ms.cluster.Load()).admits(cluster)
		})
	}
	dialTime := time.Duration(unresponsive.dialTime.Load())
	return isOvertaken(headStartAfter(dialTime), serves, anotherServes)
}
