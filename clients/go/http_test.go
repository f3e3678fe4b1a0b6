//go:build linux

package quire

// These tests give the client for events scripted members. They need no cluster.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// script answers the requests to all of its members, in order. The last step repeats.
type script struct {
	mutex  sync.Mutex
	steps  []http.HandlerFunc
	seen   []seenRequest
	frozen atomic.Value // Address of the member that answers no probe.
	cutOff atomic.Value // Address of the member that is not ready.
}

type seenRequest struct{ member, target, key, body string }

// newScript starts two members. The first one leads unless it is frozen or cut off.
func newScript(t *testing.T, steps ...http.HandlerFunc) (*script, *Events) {
	t.Helper()
	s := &script{steps: steps}
	var members []string
	for i := 0; i < 2; i++ {
		first := i == 0
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch frozen := s.frozen.Load(); {
			case frozen == r.Host:
				<-r.Context().Done()
			case s.cutOff.Load() == r.Host,
				r.RequestURI == "/readyz?leader" && !first && frozen == nil && s.cutOff.Load() == nil:
				w.WriteHeader(http.StatusServiceUnavailable)
			case strings.HasPrefix(r.URL.Path, "/db/"):
				s.takeStep(r)(w, r)
			}
		}))
		t.Cleanup(func() {
			server.CloseClientConnections()
			server.Close()
		})
		members = append(members, server.Listener.Addr().String())
	}
	dsn := fmt.Sprintf("quire://%s/shop?timeout=%v", strings.Join(members, ","), patience)
	return s, openEvents(t, dsn)
}

func (s *script) takeStep(r *http.Request) http.HandlerFunc {
	body, _ := io.ReadAll(r.Body)
	s.mutex.Lock()
	defer s.mutex.Unlock()
	key := r.Header.Get("Idempotency-Key")
	s.seen = append(s.seen, seenRequest{r.Host, r.RequestURI, key, string(body)})
	step := s.steps[0]
	if len(s.steps) > 1 {
		s.steps = s.steps[1:]
	}
	return step
}

func (s *script) requests() []seenRequest {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	return s.seen
}

func (s *script) freeze(r *http.Request) {
	s.frozen.Store(r.Host)
	<-r.Context().Done()
}

// reply makes a step. A success has no code.
func reply(status int, code, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if code != "" {
			w.Header().Set("Quire-Error", code)
		}
		w.WriteHeader(status)
		io.WriteString(w, body)
		w.(http.Flusher).Flush()
	}
}

func hangUp(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }

func sentEvent(number int) string {
	return fmt.Sprintf("id: %d-a\ndata: {\"position\":\"%[1]d-a\",\ndata: \"type\":\"A\"}\n\n", number)
}

func sentMark(name, id string) string { return "event: " + name + "\nid: " + id + "\ndata: {}\n\n" }

var (
	appended    = reply(200, "", `{"position":"4-a","version":null}`)
	unavailable = reply(503, "NOT_LEADER", `{"message":"no leader"}`)
	unknown     = reply(504, "OUTCOME_UNKNOWN", `{"message":"the leader has changed"}`)
	errEnough   = errors.New("the test has seen enough")
)

func TestAllAttemptsOfAWriteAreEqual(t *testing.T) {
	s, events := newScript(t, unavailable, hangUp, unknown, reply(502, "", "<html>"), appended)
	for i := 0; i < 2; i++ {
		last, err := events.Log("a/b c").Append(context.Background(),
			NewEvent{Type: "A", Data: "<&>"}, NewEvent{Type: "B", Bytes: []byte{}})
		check(t, err)
		expectEqual(t, last, Appended{Position: "4-a"})
	}
	seen := s.requests()
	expectEqual(t, len(seen), 6)
	expectEqual(t, seen[0].target, "/db/shop/logs/a%2Fb%20c")
	expectEqual(t, seen[0].body,
		`{"events":[{"type":"A","data":"<&>"},{"type":"B","data_base64":""}]}`)
	for i, request := range seen {
		expectEqual(t, request.key == seen[0].key, i < 5)
		expectEqual(t, request.body, seen[0].body)
	}
}

// A refusal tells the caller that nothing was written. After a lost answer, that is often untrue.
func TestOnlyAWriteInDoubtHasAnUnknownOutcome(t *testing.T) {
	var cancel atomic.Value
	giveUp := func(w http.ResponseWriter, r *http.Request) { cancel.Load().(context.CancelFunc)() }
	forbidden, gone := reply(403, "FORBIDDEN", "{}"), reply(404, "NO_DATABASE", "{}")
	conflict := reply(409, "WRONG_VERSION", `{"version":3}`)
	for name, c := range map[string]struct {
		steps []http.HandlerFunc
		want  error
	}{
		"503, 404":         {[]http.HandlerFunc{unavailable, gone}, ErrNotFound},
		"504, 404":         {[]http.HandlerFunc{unknown, gone}, ErrOutcomeUnknown},
		"504, 409":         {[]http.HandlerFunc{unknown, conflict}, ErrWrongVersion},
		"lost, 403":        {[]http.HandlerFunc{unavailable, hangUp, forbidden}, ErrOutcomeUnknown},
		"503 of a proxy":   {[]http.HandlerFunc{reply(503, "", ""), gone}, ErrOutcomeUnknown},
		"cancelled":        {[]http.HandlerFunc{giveUp}, ErrOutcomeUnknown},
		"malformed answer": {[]http.HandlerFunc{reply(200, "", "ok")}, ErrOutcomeUnknown},
	} {
		ctx, end := context.WithCancel(context.Background())
		cancel.Store(end)
		_, events := newScript(t, c.steps...)
		_, err := events.Log("orders").Append(ctx, NewEvent{Type: "A"})
		if !errors.Is(err, c.want) || IsUnauthorized(err) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		end()
	}
}

func TestCallsEndWhenNoMemberListens(t *testing.T) {
	free, err := findFreeAddresses(2)
	check(t, err)
	orders := openEvents(t, "quire://"+strings.Join(free, ",")+"/shop?timeout=50ms").Log("orders")
	_, appendErr := orders.Append(context.Background(), NewEvent{Type: "A"})
	for _, err := range []error{appendErr, orders.Follow(context.Background(), Selection{}, nil)} {
		expectError(t, err, context.DeadlineExceeded)
		expectEqual(t, errors.Is(err, ErrOutcomeUnknown), false)
	}
}

func TestFollowResumesAfterItsLastCompleteMessage(t *testing.T) {
	s, events := newScript(t,
		reply(200, "", "retry: 500\n"+sentMark("ready", "1-a")),
		reply(200, "NOT_LEADER", "retry: 1000\n: {\"message\":\"no leader\"}\n"),
		reply(200, "", sentEvent(2)+":\n\n"+sentMark("caught-up", "2-a")+sentMark("progress", "5-a")+
			strings.TrimSuffix(sentEvent(6), "\n")),
		reply(200, "", sentEvent(6)+sentMark("caught-up", "6-a")),
		reply(410, "REWOUND", `{"head":3}`))
	var got, afters []string
	err := events.Log("orders").FollowWithProgress(context.Background(), Selection{After: Now},
		func(event Event) error {
			got = append(got, fmt.Sprint(event.Position, " ", event.Type))
			return nil
		},
		func(at Position, caughtUp bool) error {
			got = append(got, fmt.Sprint(at, " ", caughtUp))
			return nil
		})
	expectError(t, err, ErrRewound)
	expectEqual(t, asRefusal(t, err).Head, 3)
	expectEqual(t, strings.Join(got, ", "), "1-a false, 2-a A, 2-a true, 5-a false, 6-a A, 6-a false")
	for _, request := range s.requests() {
		after := strings.TrimPrefix(request.target, "/db/shop/logs/orders?after=")
		afters = append(afters, strings.TrimSuffix(after, "&kind=log"))
	}
	expectEqual(t, strings.Join(afters, " "), "now 1-a 1-a 5-a 6-a")
}

func TestFollowLeavesAFrozenMember(t *testing.T) {
	t.Parallel()
	var s *script
	s, events := newScript(t, func(w http.ResponseWriter, r *http.Request) {
		reply(200, "", sentEvent(1))(w, r)
		s.freeze(r)
	}, reply(200, "", sentEvent(2)))
	began := time.Now()
	err := events.Log("orders").Follow(context.Background(), Selection{}, func(event Event) error {
		if event.Position.Number() == 2 {
			return errEnough
		}
		return nil
	})
	expectError(t, err, errEnough)
	took := time.Since(began)
	t.Logf("the second event came after %v", took)
	if took > leftWithin {
		t.Errorf("that is later than %v", leftWithin)
	}
	seen := s.requests()
	expectEqual(t, len(seen) == 2 && seen[0].member != seen[1].member, true)
}

func TestWriteWaitsForASlowMember(t *testing.T) {
	t.Parallel()
	s, events := newScript(t, func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(silenceMax + 2*headStart)
		appended(w, r)
	})
	_, err := events.Log("orders").Append(context.Background(), NewEvent{Type: "A"})
	check(t, err)
	expectEqual(t, len(s.requests()), 1)
}

// The cluster cannot be reached. Another process may take the lease, so the work must stop.
func TestWriteLeavesAMemberThatIsCutOff(t *testing.T) {
	var s *script
	s, events := newScript(t, func(_ http.ResponseWriter, r *http.Request) {
		s.cutOff.Store(r.Host)
		<-r.Context().Done()
	}, appended)
	_, err := events.Log("l").Append(context.Background(), NewEvent{Type: "A"})
	check(t, err)
	if seen := s.requests(); len(seen) != 2 || seen[0].key != seen[1].key {
		t.Fatalf("the attempts are %v", seen)
	}
}

func TestRefusalOfAProxyLeavesTheOutcomeUnknown(t *testing.T) {
	_, events := newScript(t, reply(503, "", ""), reply(400, "", ""))
	_, err := events.Log("l").Append(context.Background(), NewEvent{Type: "A"})
	if !errors.Is(err, ErrOutcomeUnknown) {
		t.Fatal(err)
	}
}

func TestWorkEndsWhenItsLeaseMayHaveExpired(t *testing.T) {
	t.Parallel()
	done := reply(200, "", "{}")
	_, events := newScript(t, reply(200, "", `{"fence":"1.00.job","number":1}`), done,
		func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				unavailable(w, r)
			}
		})
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	lease, err := events.TakeLease(ctx, "job", time.Second)
	check(t, err)
	expectError(t, lease.Hold(ctx, waitForEnd), ErrFenced)
}

func TestArgumentsKeepTheirTypes(t *testing.T) {
	noon := time.Date(2024, 2, 29, 12, 0, 0, 0, time.UTC)
	text, err := encodeJSON(
		SQL("?", 5, 5.0, math.Inf(-1), math.NaN(), []byte{255}, []byte(nil), noon).MustChange(0))
	check(t, err)
	expectEqual(t, string(text), `{"sql":"?","args":[5,5e+00,-9e999,null,{"base64":"/w=="},null,`+
		`"2024-02-29 12:00:00+00:00"],"changes":0}`)
}

func TestWrongRequestsAreNotSent(t *testing.T) {
	s, events := newScript(t, appended)
	ctx, orders, a := context.Background(), events.Log("orders"), NewEvent{Type: "A"}
	errorOf := func(_ any, err error) error { return err }
	for want, err := range map[string]error{
		"name is empty":  errorOf(events.Log("").Read(ctx, Selection{}, 0)),
		"needs a Source": errorOf(orders.AppendWith(ctx, AppendOptions{ExpectedVersion: new(uint64)}, a)),
		"key is invalid": errorOf(orders.AppendWith(ctx, AppendOptions{Key: "a\nb"}, a)),
		"is not UTF-8":   errorOf(orders.AppendTo(ctx, Source{"order", "\xff"}, 0, a)),
		"unsupported":    errorOf(orders.Append(ctx, NewEvent{Type: "A", Data: t.Name})),
		"argument 1":     events.Checkpoint("c").Move(ctx, Move{SQL: []Statement{SQL("?", "\xff")}}),
		"above 0":        errorOf(events.TakeLease(ctx, "job", 0)),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	expectEqual(t, len(s.requests()), 0)
}
