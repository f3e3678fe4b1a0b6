package quire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// Events is the client for the event logs, checkpoints and leases of one database.
// Goroutines may share it, and all handles that it returns.
type Events struct {
	connector *connector
	members   members
}

// OpenEvents takes the connection string of sql.Open. It does not connect.
func OpenEvents(dsn string) (*Events, error) {
	c, err := newConnector(dsn)
	if err != nil {
		return nil, err
	}
	e := &Events{connector: c}
	for _, address := range c.addresses {
		e.members.all = append(e.members.all, newMember(c, address))
	}
	return e, nil
}

// Close closes the unused connections. Running calls end with their contexts.
func (e *Events) Close() error {
	for _, m := range e.members.all {
		m.pooled.CloseIdleConnections()
	}
	return nil
}

// Position is the point after an event, such as "42-9f3a61c07be2d415". Store the whole text: with
// its second part, the node notices a restore that has lost the event. The empty text means Start.
type Position string

const (
	// Start is the position before the first event.
	Start Position = "0"
	// Now makes a read or a follow begin after the log's last event.
	Now Position = "now"
)

// Number returns the event's number in its log, from 1. It is 0 for Start and for Now.
func (p Position) Number() uint64 {
	digits, _, _ := strings.Cut(string(p), "-")
	number, _ := strconv.ParseUint(digits, 10, 64)
	return number
}

func (p Position) orStart() Position {
	if p == "" {
		return Start
	}
	return p
}

// Source is the entity that has produced an event. Its events are its stream.
type Source struct {
	Type string `json:"type"`
	ID   string `json:"id"`
}

// NewEvent is an event before its append. Only Type is required.
type NewEvent struct {
	Type string `json:"type"`
	// ID is unique in the log.
	ID string `json:"id,omitempty"`
	// Data is encoded as JSON. Use json.RawMessage for JSON text.
	Data any `json:"data,omitempty"`
	// Bytes takes the place of Data for content that is no JSON.
	Bytes     []byte   `json:"-"`
	MediaType string   `json:"media_type,omitempty"`
	Tags      []string `json:"tags,omitempty"`
	// Meta is encoded as a JSON object.
	Meta any `json:"meta,omitempty"`
}

// Event is an event of a log.
type Event struct {
	Position  Position        `json:"position"`
	ID        string          `json:"id"`
	Type      string          `json:"type"`
	Source    *EventSource    `json:"source"` // May be nil.
	Tags      []string        `json:"tags"`
	Time      time.Time       `json:"time"`
	MediaType string          `json:"media_type"`
	Meta      json.RawMessage `json:"meta"`
	// Data is the content if that is JSON. Otherwise Bytes is.
	Data  json.RawMessage `json:"data"`
	Bytes []byte          `json:"data_base64"`
}

// EventSource is a source with its version after an event.
type EventSource struct {
	Source
	Version uint64 `json:"version"`
}

// Filter selects the events that match all of its fields. The zero value selects all events.
type Filter struct {
	// The event has one of these types.
	Types []string `json:"types,omitempty"`
	// The event has all of these tags.
	Tags   []string `json:"tags,omitempty"`
	Source *Source  `json:"source,omitempty"`
}

// Selection is the events after a position that match any filter. Without a filter, all match.
type Selection struct {
	After Position `json:"after"`
	Query []Filter `json:"query"`
}

// Log is a feed that takes appends.
type Log struct{ Feed }

// Log returns the handle of a log that exists. It sends no request.
func (e *Events) Log(name string) *Log { return &Log{Feed{e, "log", name}} }

// CreateLog creates the log unless it exists, and the tables for events. It also creates the
// database, unless the connection string has create=false.
func (e *Events) CreateLog(ctx context.Context, name string) (*Log, error) {
	ctx, cancel := e.connector.limitTime(ctx)
	defer cancel()
	create := httpCall{method: http.MethodPut, route: "logs", name: &name}
	err := e.call(ctx, create, nil)
	// After a lost answer, a missing database is an unknown outcome.
	mayLack := errors.Is(err, ErrNotFound) || errors.Is(err, ErrOutcomeUnknown) && ctx.Err() == nil
	if mayLack && e.connector.helloFlags.Load() != helloNoCreate {
		if err = e.call(ctx, httpCall{method: http.MethodPut}, nil); err == nil {
			err = e.call(ctx, create, nil)
		}
	}
	if err != nil {
		return nil, err
	}
	// A later call must not bring the database back after a drop.
	e.connector.helloFlags.Store(helloNoCreate)
	return e.Log(name), nil
}

// DropLog removes a log with all its events. It needs the role admin.
func (e *Events) DropLog(ctx context.Context, name string) error {
	return e.call(ctx, httpCall{method: http.MethodDelete, route: "logs", name: &name}, nil)
}

// AppendOptions has the source and the conditions of an append. Each field is optional.
type AppendOptions struct {
	// Source gives each event this source, with the next version.
	Source *Source
	// ExpectedVersion is the version that Source must have. It is 0 for a new source.
	ExpectedVersion *uint64
	// NoneSince has selections that must all be empty.
	NoneSince []Selection
	// Fence names a lease that must still be held.
	Fence Fence
	// Key replaces the random Idempotency-Key. With it, a caller can repeat the same append after
	// ErrOutcomeUnknown. Never use a key for two different writes.
	Key string
}

// Appended describes the last event of an append.
type Appended struct {
	Position Position `json:"position"`
	// Version is 0 without a source.
	Version uint64 `json:"version"`
}

// Append appends events in one transaction.
func (l *Log) Append(ctx context.Context, events ...NewEvent) (Appended, error) {
	return l.AppendWith(ctx, AppendOptions{}, events...)
}

// AppendTo appends to a source that has exactly this version. A new source has the version 0.
func (l *Log) AppendTo(
	ctx context.Context, source Source, version uint64, events ...NewEvent,
) (Appended, error) {
	return l.AppendWith(ctx, AppendOptions{Source: &source, ExpectedVersion: &version}, events...)
}

// AppendWith appends events in one transaction, if all conditions hold.
func (l *Log) AppendWith(
	ctx context.Context, options AppendOptions, events ...NewEvent,
) (Appended, error) {
	body, err := newAppendBody(options, events)
	if err != nil {
		return Appended{}, err
	}
	var last Appended
	c := httpCall{method: http.MethodPost, route: "logs", name: &l.name, key: options.Key, body: body}
	err = l.events.call(ctx, c, &last)
	return last, err
}

type appendBody struct {
	Events    []eventBody `json:"events"`
	Source    *sourceBody `json:"source,omitempty"`
	NoneSince []Selection `json:"none_since,omitempty"`
	Fence     Fence       `json:"fence,omitempty"`
}

type eventBody struct {
	NewEvent
	Base64 *[]byte `json:"data_base64,omitempty"` // A pointer, so that empty content is sent too.
}

type sourceBody struct {
	Source
	ExpectedVersion *uint64 `json:"expected_version,omitempty"`
}

func newAppendBody(options AppendOptions, events []NewEvent) (*appendBody, error) {
	body := &appendBody{Events: make([]eventBody, len(events)), Fence: options.Fence}
	var names []string
	for i, event := range events {
		if body.Events[i].NewEvent = event; event.Bytes != nil {
			body.Events[i].Base64 = &events[i].Bytes
		}
		names = append(append(names, event.Type, event.ID), event.Tags...)
	}
	if source := options.Source; source != nil {
		body.Source = &sourceBody{*source, options.ExpectedVersion}
		names = append(names, source.Type, source.ID)
	} else if options.ExpectedVersion != nil {
		return nil, errors.New("quire: ExpectedVersion needs a Source")
	}
	for _, selection := range options.NoneSince {
		if selection.After = selection.After.orStart(); len(selection.Query) == 0 {
			selection.Query = []Filter{{}}
		}
		body.NoneSince = append(body.NoneSince, selection)
	}
	// encoding/json would replace the invalid bytes, and so give two sources the same id.
	for _, name := range names {
		if !utf8.ValidString(name) {
			return nil, fmt.Errorf("quire: the name %q is not UTF-8", name)
		}
	}
	return body, nil
}
