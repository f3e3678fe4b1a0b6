//go:build linux

package quire

// These tests run the client for events against the cluster.

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func expectEqual[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func asRefusal(t *testing.T, err error) (refusal *EventError) {
	t.Helper()
	if !errors.As(err, &refusal) {
		t.Fatalf("got %v, want a refusal", err)
	}
	return refusal
}

func openEvents(t *testing.T, dsn string) *Events {
	t.Helper()
	events, err := OpenEvents(dsn)
	check(t, err)
	t.Cleanup(func() { events.Close() })
	return events
}

// newLog creates a log in a new database. It also returns that database's connection string.
func newLog(t *testing.T) (ctx context.Context, orders *Log, dsn string) {
	t.Helper()
	requireCluster(t)
	databases++
	dsn = fmt.Sprintf("quire://%s/test%d?timeout=%v",
		strings.Join(addresses, ","), databases, patience)
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	t.Cleanup(cancel)
	_, err := openEvents(t, dsn+"&create=false").CreateLog(ctx, "orders")
	expectError(t, err, ErrNotFound)
	orders, err = openEvents(t, dsn).CreateLog(ctx, "orders of a/b+c")
	check(t, err)
	return ctx, orders, dsn
}

func waitForEnd(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// expectTypes reads one event a page.
func expectTypes(ctx context.Context, t *testing.T, log *Log, want string, query ...Filter) {
	t.Helper()
	got, selection := "", Selection{Query: query}
	for complete := false; !complete; {
		page, err := log.Read(ctx, selection, 1)
		check(t, err)
		for _, event := range page.Events {
			got += event.Type
		}
		selection.After, complete = page.Next, page.Complete()
	}
	expectEqual(t, got, want)
}

func TestEventsComeBackUnchanged(t *testing.T) {
	ctx, orders, _ := newLog(t)
	order := Source{"order", "7 ä"}
	last, err := orders.AppendTo(ctx, order, 0,
		NewEvent{Type: "A", ID: "a", Data: []any{"<tea>", uint64(1<<64 - 1)}, Tags: []string{"x y&z"},
			Meta: map[string]int{"by": 1}},
		NewEvent{Type: "B", Bytes: []byte{0, 255}, MediaType: "image/png"})
	check(t, err)
	expectEqual(t, last.Version, 2)
	_, err = orders.Append(ctx, NewEvent{Type: "C"})
	check(t, err)

	page, err := orders.Read(ctx, Selection{}, 0)
	check(t, err)
	expectEqual(t, len(page.Events), 3)
	a, b, c := page.Events[0], page.Events[1], page.Events[2]
	expectEqual(t, fmt.Sprintf("%s %s %s %s", a.ID, a.Data, a.Tags, a.Meta),
		`a ["<tea>",18446744073709551615] [x y&z] {"by":1}`)
	expectEqual(t, time.Since(a.Time).Abs() < patience, true)
	expectEqual(t, string(b.Bytes)+b.MediaType, "\x00\xffimage/png")
	expectEqual(t, *b.Source, EventSource{order, 2})
	expectEqual(t, b.Position, last.Position)
	expectEqual(t, c.Source, nil)
	expectTypes(ctx, t, orders, "AB", Filter{Source: &order})
	expectTypes(ctx, t, orders, "AC", Filter{Tags: a.Tags}, Filter{Types: []string{"C"}})
}

func TestRefusedAppendsSayWhy(t *testing.T) {
	ctx, orders, _ := newLog(t)
	order, b := Source{"order", "7"}, NewEvent{Type: "B"}
	first, err := orders.AppendTo(ctx, order, 0, NewEvent{Type: "A", ID: "a"})
	check(t, err)
	for _, version := range []uint64{0, 2} {
		_, err = orders.AppendTo(ctx, order, version, b)
		expectError(t, err, ErrWrongVersion)
		expectEqual(t, asRefusal(t, err).Version, 1)
	}
	_, err = orders.Append(ctx, NewEvent{Type: "B", ID: "a"})
	expectError(t, err, ErrDuplicateEvent)
	_, err = orders.AppendWith(ctx, AppendOptions{NoneSince: []Selection{{After: Start}}}, b)
	expectError(t, err, ErrConditionFailed)
	_, err = orders.events.Log("missing").Append(ctx, b)
	expectError(t, err, ErrNotFound)

	// The repeat gets the first answer, although its condition has become false.
	once := AppendOptions{NoneSince: []Selection{{After: first.Position}}, Key: "once"}
	for i := 0; i < 2; i++ {
		last, err := orders.AppendWith(ctx, once, b)
		check(t, err)
		expectEqual(t, last.Position.Number(), 2)
	}
	expectTypes(ctx, t, orders, "AB")

	// After a restore, another event has the number of this position.
	lost := Selection{After: "1-0123456789abcdef"}
	_, err = orders.Read(ctx, lost, 0)
	expectError(t, err, ErrRewound)
	expectEqual(t, asRefusal(t, err).Head, 2)
	expectError(t, orders.Follow(ctx, lost, func(Event) error { return errEnough }), ErrRewound)
}

func TestCheckpointMovesWithItsEffectsOrNotAtAll(t *testing.T) {
	ctx, orders, dsn := newLog(t)
	db := open(t, dsn)
	mustExec(t, db, "CREATE TABLE t(v UNIQUE)")
	last, err := orders.Append(ctx, NewEvent{Type: "A"})
	check(t, err)
	checkpoint, insert := orders.Checkpoint("a/b"), SQL("INSERT INTO t VALUES (?)", 5.0)
	move := func(effects ...Statement) error {
		return checkpoint.Move(ctx, Move{To: last.Position, State: []int{1}, SQL: effects})
	}
	expectSaved := func(checkpoint *Checkpoint, position Position, state string) {
		t.Helper()
		saved, err := checkpoint.Load(ctx)
		check(t, err)
		expectEqual(t, saved.Position, position)
		expectEqual(t, string(saved.State), state)
	}
	expectError(t, move(insert.MustChange(2)), ErrConditionFailed)
	if err := move(insert, insert); !IsUniqueViolation(err) {
		t.Fatalf("got %v", err)
	}
	expectSaved(checkpoint, Start, "")
	check(t, move(insert.MustChange(1)))
	expectError(t, move(SQL("INSERT INTO t VALUES (6)")), ErrCheckpointMoved)
	expectTable(t, db, "5.0")
	expectSaved(checkpoint, last.Position, "[1]")
	expectSaved(checkpoint.Part("other"), Start, "")
	check(t, checkpoint.Delete(ctx))
	expectSaved(checkpoint, Start, "")
}

func TestLostLeaseStopsItsWorkAndItsWrites(t *testing.T) {
	ctx, orders, _ := newLog(t)
	events, a := orders.events, NewEvent{Type: "A"}
	first, err := events.TakeLease(ctx, "job", patience)
	check(t, err)
	_, err = events.TakeLease(ctx, "job", patience)
	expectError(t, err, ErrLeaseHeld)
	check(t, first.Hold(ctx, func(ctx context.Context) error {
		_, err := orders.AppendWith(ctx, AppendOptions{Fence: first.Fence}, a)
		return err
	}))

	second, err := events.TakeLease(ctx, "job", 2*time.Second)
	check(t, err)
	expectEqual(t, second.Number > first.Number, true)
	expectError(t, first.Renew(ctx), ErrFenced)
	_, err = orders.AppendWith(ctx, AppendOptions{Fence: first.Fence}, a)
	expectError(t, err, ErrFenced)
	expectError(t, orders.Checkpoint("c").Move(ctx, Move{To: "1", Fence: first.Fence}), ErrFenced)
	expectError(t, second.Hold(ctx, func(work context.Context) error {
		check(t, second.Release(ctx))
		return waitForEnd(work)
	}), ErrFenced)
	expectTypes(ctx, t, orders, "A")
}

func TestAppendAndFollowOutlastAFrozenAndAKilledLeader(t *testing.T) {
	ctx, orders, dsn := newLog(t)
	appendAt := func(version uint64) error {
		_, err := orders.AppendTo(ctx, Source{"order", "7"}, version,
			NewEvent{Type: "Skipped"}, NewEvent{Type: "A"})
		return err
	}
	numbers, ended := make(chan uint64, 100), make(chan error, 1)
	followed := openEvents(t, dsn).Log(orders.name)
	go func() {
		ended <- followed.Follow(ctx, Selection{Query: []Filter{{Types: []string{"A"}}}},
			func(event Event) error {
				numbers <- event.Position.Number()
				return nil
			})
	}()
	expectNext := func(want uint64) {
		t.Helper()
		select {
		case got := <-numbers:
			expectEqual(t, got, want)
		case err := <-ended:
			t.Fatal(err)
		}
	}
	check(t, appendAt(0))
	expectNext(2)
	expectWritesLeaveAFrozenLeader(t, func() error { return appendAt(2) })
	expectNext(4)
	restartLeader(t)
	check(t, appendAt(4))
	expectNext(6)
}

func TestALogIsReadBackward(t *testing.T) {
	ctx, orders, _ := newLog(t)
	_, err := orders.Append(ctx, NewEvent{Type: "A"}, NewEvent{Type: "B"}, NewEvent{Type: "C"})
	check(t, err)
	got := ""
	for before := Now; before != ""; {
		page, err := orders.ReadBackward(ctx, before, 1, Filter{Types: []string{"A", "C"}})
		check(t, err)
		got += page.Events[0].Type
		before = page.Next
	}
	expectEqual(t, got, "CA")
}

func TestAConsumerHasALagAndNoticesTheDropOfItsLog(t *testing.T) {
	ctx, orders, dsn := newLog(t)
	events := openEvents(t, dsn)
	same := []NewEvent{{Type: "A", ID: "a"}, {Type: "B", ID: "b"}, {Type: "C", ID: "c"}}
	last, err := orders.Append(ctx, same...)
	check(t, err)
	check(t, orders.Checkpoint("mailer").Move(ctx, Move{To: "1"}))
	listed, err := events.Checkpoints(ctx)
	check(t, err)
	expectEqual(t, *listed[0].Lag, 2)

	check(t, events.DropLog(ctx, orders.name))
	_, err = events.CreateLog(ctx, orders.name)
	check(t, err)
	_, err = orders.Append(ctx, same...)
	check(t, err)
	for _, old := range []Position{"1", last.Position} {
		err = orders.Follow(ctx, Selection{After: old}, func(Event) error { return nil })
		expectError(t, err, ErrRewound)
		expectEqual(t, asRefusal(t, err).ResumeAfter, Start)
	}
	listed, err = events.Checkpoints(ctx)
	check(t, err)
	expectEqual(t, listed[0].Status, "dropped")
	expectTypes(ctx, t, orders, "ABC")
}

func TestAFollowerWithoutAnEventNoticesADrop(t *testing.T) {
	ctx, orders, dsn := newLog(t)
	events := openEvents(t, dsn)
	dropTwice := func(_ Position, caughtUp bool) error {
		for round := 0; caughtUp && round < 2; round++ {
			check(t, events.DropLog(ctx, orders.name))
			_, err := events.CreateLog(ctx, orders.name)
			check(t, err)
			_, err = orders.Append(ctx, NewEvent{Type: "A"})
			check(t, err)
		}
		return nil
	}
	err := orders.FollowWithProgress(ctx, Selection{}, func(Event) error { return nil }, dropTwice)
	expectError(t, err, ErrRewound)
}
