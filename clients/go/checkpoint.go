package quire

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"
	"unicode/utf8"
)

// Checkpoint is the stored position of a consumer.
type Checkpoint struct {
	events *Events
	name   string
	part   string
	feed   *Feed // nil if the log is in another database.
}

// Checkpoint returns the handle of a checkpoint for this log, in the log's database.
func (f *Feed) Checkpoint(name string) *Checkpoint {
	return &Checkpoint{events: f.events, name: name, feed: f}
}

// Checkpoint returns the handle of a checkpoint for a log of another database.
func (e *Events) Checkpoint(name string) *Checkpoint { return &Checkpoint{events: e, name: name} }

// Part returns one of several checkpoints that have the same name.
func (c *Checkpoint) Part(part string) *Checkpoint {
	return &Checkpoint{c.events, c.name, part, c.feed}
}

func (c *Checkpoint) newCall(method string) httpCall {
	options := url.Values{}
	if c.part != "" {
		options.Set("part", c.part)
	}
	if c.feed != nil && method != http.MethodDelete {
		options.Set("log", c.feed.name)
		options.Set("kind", c.feed.kind)
	}
	return httpCall{method: method, route: "checkpoints", name: &c.name, options: options}
}

// CheckpointInfo says how far a checkpoint is behind its log.
type CheckpointInfo struct {
	Name string `json:"name"`
	Part string `json:"part"`
	// Kind and Log are empty if the log is unknown.
	Kind     string   `json:"kind"`
	Log      string   `json:"log"`
	Position Position `json:"position"`
	Head     *uint64  `json:"head"` // May be nil.
	// Lag is the number of events after Position. It is nil unless Status is "ok".
	Lag *uint64 `json:"lag"`
	// Status is "ok", "unknown_log", "lost" or "dropped".
	Status string `json:"status"`
}

// Checkpoints lists all checkpoints. Those of Events.Checkpoint have no log, and so no lag.
func (e *Events) Checkpoints(ctx context.Context) ([]CheckpointInfo, error) {
	var all []CheckpointInfo
	c := httpCall{method: http.MethodGet, route: "checkpoints", options: url.Values{}}
	for {
		var page struct {
			Checkpoints []CheckpointInfo  `json:"checkpoints"`
			Next        map[string]string `json:"next"`
		}
		if err := e.call(ctx, c, &page); err != nil {
			return nil, err
		}
		all = append(all, page.Checkpoints...)
		if page.Next == nil {
			return all, nil
		}
		for option, value := range page.Next {
			c.options.Set(option, value)
		}
	}
}

// Saved is the content of a checkpoint.
type Saved struct {
	// Position is Start if the checkpoint is missing.
	Position Position `json:"position"`
	// State is the state if that is JSON. Otherwise StateBytes is. Both are nil without a state.
	State      json.RawMessage `json:"state"`
	StateBytes []byte          `json:"state_base64"`
}

// Load reads the checkpoint.
func (c *Checkpoint) Load(ctx context.Context) (Saved, error) {
	var saved Saved
	err := c.events.call(ctx, c.newCall(http.MethodGet), &saved)
	if string(saved.State) == "null" {
		saved.State = nil
	}
	return saved, err
}

// Move is a step of a checkpoint, with the effects of the events on the way.
type Move struct {
	// From is the position at which the checkpoint must be.
	From Position `json:"from"`
	To   Position `json:"to"`
	// State is encoded as JSON. nil erases the saved state. The fields below are optional.
	State any `json:"state,omitempty"`
	// Fence names a lease that must still be held.
	Fence Fence `json:"fence,omitempty"`
	// SQL runs in the same transaction. Then To must be after From.
	SQL []Statement `json:"sql,omitempty"`
	// Key is as in AppendOptions.
	Key string `json:"-"`
}

// Move moves the checkpoint and runs the SQL, in one transaction.
func (c *Checkpoint) Move(ctx context.Context, move Move) error {
	call := c.newCall(http.MethodPut)
	move.From, move.To = move.From.orStart(), move.To.orStart()
	call.key, call.body = move.Key, move
	return c.events.call(ctx, call, nil)
}

// Delete removes the checkpoint.
func (c *Checkpoint) Delete(ctx context.Context) error {
	return c.events.call(ctx, c.newCall(http.MethodDelete), nil)
}

// Statement is one statement of SQL.
type Statement struct {
	SQL string
	// Args are stored as by the SQL driver. They have no names.
	Args []any
	// Changes is the number of rows that the statement must change. nil allows any number.
	Changes *uint64
}

// SQL returns a statement that may change any number of rows.
func SQL(text string, args ...any) Statement { return Statement{SQL: text, Args: args} }

// MustChange returns the statement with a value for Changes.
func (s Statement) MustChange(rows uint64) Statement {
	s.Changes = &rows
	return s
}

// MarshalJSON encodes the statement for the node.
func (s Statement) MarshalJSON() ([]byte, error) {
	args := make([]any, len(s.Args))
	for i, arg := range s.Args {
		var err error
		if args[i], err = convertArgument(arg); err != nil {
			return nil, fmt.Errorf("argument %d: %w", i+1, err)
		}
	}
	return encodeJSON(struct {
		SQL     string  `json:"sql"`
		Args    []any   `json:"args,omitempty"`
		Changes *uint64 `json:"changes,omitempty"`
	}{s.SQL, args, s.Changes})
}

func convertArgument(arg any) (any, error) {
	if _, named := arg.(sql.NamedArg); named {
		return nil, errors.New("names are not supported here: use ?")
	}
	value, err := driver.DefaultParameterConverter.ConvertValue(arg)
	switch value := value.(type) {
	case float64:
		if math.IsNaN(value) {
			return nil, nil
		} else if math.IsInf(value, 0) {
			return json.Number(fmt.Sprintf("%ge999", math.Copysign(9, value))), nil
		}
		// Without an exponent, 5.0 would become an integer.
		return json.Number(strconv.FormatFloat(value, 'e', -1, 64)), nil
	case string:
		if !utf8.ValidString(value) {
			return nil, errors.New("the text is not UTF-8: pass it as []byte")
		}
	case []byte:
		if value == nil {
			return nil, nil
		}
		return map[string][]byte{"base64": value}, nil
	case time.Time:
		return value.UTC().Format(timeLayout), nil
	}
	return value, err
}
