package quire

// This file reads and writes frames, and finds the leader.

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sort"
	"strings"
	"time"
)

var leaderFrame = newFrame(requestLeader).putWord(0).finish()

// socket is a connection to one node.
type socket struct {
	net.Conn
	reader     *bufio.Reader
	address    string
	node       uint64
	cluster    clusterID
	answeredAt time.Time
	dialTime   time.Duration // For TCP and TLS. It shows how far the node is.
}

// Close sends no last message of TLS. That write could wait for seconds if the node is frozen.
func (s *socket) Close() error {
	if secure, ok := s.Conn.(*tls.Conn); ok {
		return secure.NetConn().Close()
	}
	return s.Conn.Close()
}

// receive reads a frame of one of these kinds. It returns a Failure as an *Error.
func (s *socket) receive(kinds ...byte) (*frame, error) {
	var header [wordBytes]byte
	if _, err := io.ReadFull(s.reader, header[:]); err != nil {
		return nil, describeBreak(s.address, err)
	}
	length := uint64(binary.LittleEndian.Uint32(header[:])) * wordBytes
	if length == 0 {
		return nil, errMalformed
	}
	if length > frameBytesMax-wordBytes {
		return nil, fmt.Errorf("%w: %s announced a frame of %d bytes", errTooLarge, s.address, length)
	}
	answer := &frame{kind: header[4], body: make([]byte, length)}
	if _, err := io.ReadFull(s.reader, answer.body); err != nil {
		return nil, describeBreak(s.address, err)
	}
	s.answeredAt = time.Now()
	if answer.kind == answerFailure {
		refusal := &Error{Code: int(answer.takeWord()), Message: answer.takeText()}
		if answer.err == nil {
			return nil, refusal
		}
		return nil, errMalformed
	}
	for _, kind := range kinds {
		if answer.kind == kind {
			return answer, nil
		}
	}
	return nil, errMalformed
}

// call sends a request and reads the first frame of its answer.
func (s *socket) call(request []byte, kinds ...byte) (*frame, error) {
	if _, err := s.Write(request); err != nil {
		return nil, describeBreak(s.address, err)
	}
	return s.receive(kinds...)
}

// receiveRest appends the remaining frames of a result to frames, which must not be empty.
func (s *socket) receiveRest(frames []*frame) ([]*frame, error) {
	for total := 0; frames[len(frames)-1].hasSuccessor(); {
		next, err := s.receive(answerRows)
		if err != nil {
			return nil, err
		}
		if total += len(next.body); total > bufferBytesMax {
			return nil, fmt.Errorf("%w: the unread rows have more than %d bytes", errTooLarge, bufferBytesMax)
		}
		frames = append(frames, next)
	}
	return frames, nil
}

// describeBreak does not wrap the error, because io.EOF would look like the end of the rows.
func describeBreak(address string, err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("%s did not answer", address)
	}
	// In TLS 1.3 the node refuses a client certificate after the client's handshake has ended.
	if isAlert(err) {
		return fmt.Errorf("%w with %s (%v)", errTLS, address, err)
	}
	return fmt.Errorf("the connection to %s broke (%v)", address, err)
}

// watch makes reads and writes fail when the context ends, until the caller calls stop.
// With a connector they also fail when the node is frozen and another node leads.
func (s *socket) watch(ctx context.Context, c *connector) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	stopped, began := make(chan struct{}), time.Now()
	go func() {
		defer close(stopped)
		if c == nil {
			<-ctx.Done()
		} else {
			silentSince := func() time.Time { return began }
			c.watchdog.wait(ctx, s.address, silentSince, func() bool { return c.isReplaced(s) })
		}
		s.SetDeadline(time.Unix(1, 0))
	}()
	return func() {
		cancel()
		<-stopped
		s.SetDeadline(time.Time{})
	}
}

// sleep returns false if the context ends first.
func sleep(ctx context.Context, duration time.Duration) bool {
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-timer.C:
	}
	return ctx.Err() == nil
}

func networkOf(address string) string {
	if strings.HasPrefix(address, "/") || strings.HasPrefix(address, "@") {
		return "unix"
	}
	return "tcp"
}

// dial connects to a node, with TLS if that is set.
func (c *connector) dial(ctx context.Context, address string) (*socket, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	targets, err := resolveAddress(ctx, address)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	connection, err := dialAny(ctx, targets)
	if err == nil && c.tls != nil {
		connection, err = c.beginTLS(ctx, connection, address)
	}
	if err != nil {
		return nil, err
	}
	s := &socket{Conn: connection, reader: bufio.NewReader(connection), address: address}
	s.dialTime = time.Since(began)
	c.dialTime.Store(int64(s.dialTime))
	return s, nil
}

// greet connects to a node, and returns the id and the address of the leader that it names.
func (c *connector) greet(ctx context.Context, address string) (*socket, uint64, string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	s, err := c.dial(ctx, address)
	if err != nil {
		return nil, 0, "", err
	}
	leader, leaderAddress, err := s.askLeader(ctx, c)
	if err != nil {
		s.Close()
		return nil, 0, "", err
	}
	return s, leader, leaderAddress, nil
}

// probe returns a socket if the node at the address leads the cluster of the last vote.
func (c *connector) probe(ctx context.Context, address string) (*socket, error) {
	s, leader, _, err := c.greet(ctx, address)
	switch {
	case err != nil:
		return nil, err
	case !clusterID(c.cluster.Load()).admits(s.cluster):
		err = fmt.Errorf("a node of another cluster answers at %s", address)
	case leader != s.node:
		err = fmt.Errorf("%s does not lead", address)
	default:
		return s, nil
	}
	s.Close()
	return nil, err
}

// probeGiven casts the vote of a given address. If its node is of the chosen cluster, it returns a
// socket to the leader that this node is or names.
func (c *connector) probeGiven(ctx context.Context, address string, v *vote) (*socket, error) {
	s, leader, leaderAddress, err := c.greet(ctx, address)
	if err != nil {
		// The end of the search must not pass for the failure of a slow majority.
		if ctx.Err() == nil {
			v.cast(address, 0, false)
		}
		return nil, err
	}
	v.cast(address, s.cluster, true)
	if err = v.check(ctx, address, s.cluster); err == nil && leader == s.node {
		return s, nil
	}
	s.Close()
	if err != nil {
		return nil, err
	} else if leaderAddress == "" {
		return nil, fmt.Errorf("%s knows no leader", address)
	}
	if s, err = c.probe(ctx, leaderAddress); err != nil && !errors.Is(err, errTLS) && !c.isGiven(leaderAddress) {
		err = fmt.Errorf("%s names the leader %s (%v): give an address for each member, or "+
			"start the members with --advertise", address, leaderAddress, err)
	}
	return s, err
}

func (c *connector) isGiven(address string) bool {
	for _, given := range c.addresses {
		if given == address {
			return true
		}
	}
	return false
}

// askLeader begins the protocol and notes who the node is. It returns the leader's id and address.
// The node may belong to another cluster, so it gets no token yet.
func (s *socket) askLeader(ctx context.Context, c *connector) (uint64, string, error) {
	defer s.watch(ctx, nil)()
	hello := newFrame(requestHello).putWord(extensionVersion).putWord(c.helloFlags.Load()).finish()
	requests := append(append(encoder{}.putWord(protocolVersion), hello...), leaderFrame...)
	answer, err := s.call(requests, answerHello)
	if err != nil && isUnanswered(err) {
		return 0, "", err
	}
	if err != nil || answer.takeWord() < extensionVersion {
		return 0, "", fmt.Errorf("%s is not a Quire node with request ids", s.address)
	}
	if s.node = answer.takeWord(); answer.err != nil {
		return 0, "", answer.err
	}
	// Up to Quire 0.17 the answer ends here, which gives 0.
	s.cluster = clusterID(answer.takeWord())
	if answer, err = s.receive(answerNode); err != nil {
		return 0, "", err
	}
	leader, address := answer.takeWord(), answer.takeText()
	return leader, address, answer.err
}

// showToken sends the token, if there is one. A node that refuses plain text does not get it.
func (s *socket) showToken(c *connector) error {
	if c.token == "" {
		return nil
	}
	if c.tls == nil {
		_, err := s.call(newFrame(requestDescribe).putWord(0).finish(), answerMetadata)
		if err != nil && (isUnanswered(err) || strings.Contains(err.Error(), "refuses plain text")) {
			return err
		}
	}
	_, err := s.call(newFrame(requestAuth).putText(c.token).finish(), answerEmpty)
	if err != nil && !isUnanswered(err) {
		return fmt.Errorf("%s knows no tokens: it runs an earlier version", s.address)
	}
	return err
}

// searchLeader is probeAll, with short repeats while that waits for a silent node.
// The other nodes name a frozen leader, or none, until the election has ended.
func (c *connector) searchLeader(ctx context.Context) (*socket, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	later := make(chan *socket, 1)
	go func() {
		var leader *socket
		for next := time.Now().Add(headStart); leader == nil && sleep(ctx, time.Until(next)); {
			next = time.Now().Add(c.headStart())
			round, end := context.WithDeadline(ctx, next)
			leader, _ = c.probeAll(round)
			end()
		}
		later <- leader
		cancel()
	}()
	s, err := c.probeAll(ctx)
	cancel()
	if leader := <-later; leader != nil && err != nil {
		return leader, nil
	} else if leader != nil {
		leader.Close()
	}
	return s, err
}

// probeAll asks all addresses at the same time, and returns the first socket to a leader.
func (c *connector) probeAll(ctx context.Context) (*socket, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type probed struct {
		socket *socket
		err    error
	}
	results, v := make(chan probed), newVote(len(c.addresses), &c.cluster)
	for _, address := range c.addresses {
		go func(address string) {
			s, err := c.probeGiven(ctx, address, v)
			results <- probed{s, err}
		}(address)
	}
	var leader *socket
	var reasons []string
	var tie error
	tlsFailures := 0
	for range c.addresses {
		if result := <-results; result.err != nil {
			reasons = append(reasons, result.err.Error())
			if errors.Is(result.err, errTLS) {
				tlsFailures++
			} else if errors.Is(result.err, errTie) {
				tie = result.err
			}
		} else if leader != nil {
			result.socket.Close()
		} else {
			leader = result.socket
			cancel()
		}
	}
	if leader == nil && tie != nil {
		return nil, tie
	} else if leader == nil {
		sort.Strings(reasons)
		report := strings.Join(reasons, "; ")
		// One node of three with a bad certificate must not end the wait for an election.
		if 2*tlsFailures >= len(c.addresses) {
			return nil, &Error{Code: codeAuth, Message: "check ca_file and cert_file: " + report}
		}
		return nil, fmt.Errorf("no leader was found: %s", report)
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.leader = leader.address
	c.cluster.CompareAndSwap(0, uint64(leader.cluster))
	return leader, nil
}

// dialLeader tries the last known leader first.
func (c *connector) dialLeader(ctx context.Context) (*socket, error) {
	c.mutex.Lock()
	address := c.leader
	c.mutex.Unlock()
	if address != "" {
		first, cancel := context.WithTimeout(ctx, c.headStart())
		defer cancel()
		if s, err := c.probe(first, address); err == nil {
			return s, nil
		}
		c.forgetLeader(address)
	}
	return c.searchLeader(ctx)
}

func (c *connector) headStart() time.Duration {
	return headStartAfter(time.Duration(c.dialTime.Load()))
}

func (c *connector) forgetLeader(address string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.leader == address {
		c.leader = ""
	}
}

// isReplaced reports whether another node leads, and the socket's node is silent on a new socket.
func (c *connector) isReplaced(silent *socket) bool {
	answers := func(ctx context.Context) bool {
		s, err := c.dial(ctx, silent.address)
		if err != nil {
			return false
		}
		defer s.Close()
		// A refusal is an answer too.
		s.askLeader(ctx, c)
		return !s.answeredAt.IsZero()
	}
	return isOvertaken(headStartAfter(silent.dialTime), answers, func(ctx context.Context) bool {
		s, err := c.searchLeader(ctx)
		if err != nil {
			return false
		}
		defer s.Close()
		return s.node != silent.node
	})
}
