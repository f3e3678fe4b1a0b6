package quire

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Feed reads the events of one log.
type Feed struct {
	events     *Events
	kind, name string
}

// Feed returns a handle for reading a log that a Rust program writes. The kind is "log",
// "conductor", "persistence" or "stream". It sends no request.
func (e *Events) Feed(kind, name string) *Feed { return &Feed{e, kind, name} }

// Page is the result of one read.
type Page struct {
	Events []Event `json:"events"`
	// Next is the position for the next read.
	Next Position `json:"next"`
	// Head is the number of the log's last event.
	Head uint64 `json:"head"`
}

// Complete reports whether the read has reached the end of the log. A short page does not say that.
func (p Page) Complete() bool { return p.Next.Number() >= p.Head }

func (f *Feed) newRead(selection Selection) httpCall {
	options := url.Values{"kind": {f.kind}, "after": {string(selection.After.orStart())}}
	if len(selection.Query) > 0 {
		query, _ := json.Marshal(selection.Query) // Filters have only texts.
		options.Set("query", string(query))
	}
	return httpCall{method: http.MethodGet, route: "logs", name: &f.name, options: options}
}

// Read returns up to limit events. The limit is at most 1000, and 0 means 100.
func (f *Feed) Read(ctx context.Context, selection Selection, limit int) (Page, error) {
	c := f.newRead(selection)
	if limit != 0 {
		c.options.Set("limit", strconv.Itoa(limit))
	}
	var page Page
	err := f.events.call(ctx, c, &page)
	return page, err
}

// BackwardPage is the result of ReadBackward.
type BackwardPage struct {
	// Events has the newest event first.
	Events []Event `json:"events"`
	// Next is the position for the next ReadBackward. It is empty if no older event matches.
	Next Position `json:"next"`
	// Head is the number of the log's last event.
	Head uint64 `json:"head"`
}

// ReadBackward returns up to limit events before a position that match any filter, newest first.
// Pass Now to begin with the last event. The limit is as in Read.
func (f *Feed) ReadBackward(
	ctx context.Context, before Position, limit int, query ...Filter,
) (BackwardPage, error) {
	c := f.newRead(Selection{Query: query})
	c.options.Del("after")
	c.options.Set("order", "desc")
	c.options.Set("before", string(before.orStart()))
	if limit != 0 {
		c.options.Set("limit", strconv.Itoa(limit))
	}
	var page BackwardPage
	err := f.events.call(ctx, c, &page)
	return page, err
}

// Follow calls handle for each selected event, once and in order, and waits for new events.
// It returns when the context ends, when handle fails, or at a refusal such as ErrRewound.
//
// The setting timeout limits only the first connection. After that, Follow outlasts outages.
func (f *Feed) Follow(ctx context.Context, selection Selection, handle func(Event) error) error {
	return f.FollowWithProgress(ctx, selection, handle, func(Position, bool) error { return nil })
}

// FollowWithProgress is Follow, and also reports positions that come without an event: at each
// connection, and after events that do not match. caughtUp is true once, at the log's end.
func (f *Feed) FollowWithProgress(
	parent context.Context, selection Selection,
	handle func(Event) error, progress func(at Position, caughtUp bool) error,
) error {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	firstAnswer := time.AfterFunc(f.events.connector.timeout, cancel)
	defer firstAnswer.Stop()
	c, caughtUp := f.newRead(selection), false
	deliver := func(m message) (err error) {
		firstAnswer.Stop()
		switch m.name {
		case "", "message":
			var event Event
			if err := json.Unmarshal(m.data, &event); err != nil {
				return fmt.Errorf("quire: %w: %v", errMalformed, err)
			}
			err = handle(event)
		case "ready", "progress":
			err = progress(m.id, false)
		case "caught-up":
			err, caughtUp = progress(m.id, !caughtUp), true
		}
		c.options.Set("after", string(m.id))
		// Each log has the position Start. There, only this number lets the node notice a drop.
		var ready struct{ Dropped uint64 }
		if m.name == "ready" && m.id == Start && json.Unmarshal(m.data, &ready) == nil {
			c.options.Set("dropped", strconv.FormatUint(ready.Dropped, 10))
		}
		return err
	}
	c.follows, c.read = true, func(body io.Reader) error { return readStream(ctx, body, deliver) }
	err := f.events.repeat(ctx, &c)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil && parent.Err() == nil {
		return fmt.Errorf("quire: %w: %v", context.DeadlineExceeded, c.cause)
	}
	return err
}

// message is a server-sent event.
type message struct {
	name string
	id   Position
	data []byte
}

// readStream delivers each complete message. It always fails, because a stream has no last message.
func readStream(ctx context.Context, body io.Reader, deliver func(message) error) error {
	lines := bufio.NewScanner(body)
	lines.Buffer(nil, bufferBytesMax)
	var next message
	for lines.Scan() && ctx.Err() == nil {
		field, value, _ := strings.Cut(lines.Text(), ":")
		switch value = strings.TrimPrefix(value, " "); {
		case field == "event":
			next.name = value
		case field == "id":
			next.id = Position(value)
		case field == "data":
			if next.data = append(append(next.data, value...), '\n'); len(next.data) > bufferBytesMax {
				return finalError{fmt.Errorf("quire: %w", errTooLarge)}
			}
		case len(lines.Bytes()) == 0:
			if next.id != "" {
				if err := deliver(next); err != nil {
					return finalError{err}
				}
			}
			next = message{}
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return finalError{fmt.Errorf("quire: %w", errTooLarge)}
	} else if lines.Err() != nil {
		return lines.Err()
	}
	return io.EOF
}
