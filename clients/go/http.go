package quire

// This file sends an HTTP request, and repeats it where that is safe.
//
// Invariant: all attempts of a write have the same Idempotency-Key and the same body.

import (
	"bytes"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

const (
	eventStream = "text/event-stream"
	// A stream has a comment every 15 s. If it is idle this long, its connection is dead.
	streamIdleMax = 45 * time.Second
	// Largest part of a refusal that the client reads.
	refusalBytesMax = 64 << 10
)

var validKey = regexp.MustCompile(`^[ -~]{1,255}$`)

// httpCall is a request with all its attempts.
type httpCall struct {
	method  string
	route   string // Below the database, such as "logs". Empty for the database itself.
	name    *string
	options url.Values
	key     string // Empty for a random key.
	body    any    // May be nil.
	follows bool
	read    func(body io.Reader) error // Takes a successful answer.

	encoded []byte
	inDoubt bool  // An attempt of this write may have been executed.
	cause   error // Failure of the last attempt.
}

// finalError ends a call with this error, without another attempt.
type finalError struct{ error }

// call runs a request within the time limit, and decodes its answer unless answer is nil.
func (e *Events) call(ctx context.Context, c httpCall, answer any) error {
	ctx, cancel := e.connector.limitTime(ctx)
	defer cancel()
	c.read = func(body io.Reader) error {
		text, err := io.ReadAll(io.LimitReader(body, bufferBytesMax))
		if err != nil || answer == nil {
			return err
		}
		if err := json.Unmarshal(text, answer); err != nil {
			return finalError{fmt.Errorf("quire: %w: %v", errMalformed, err)}
		}
		return nil
	}
	return e.repeat(ctx, &c)
}

func (c *httpCall) writes() bool { return c.method != http.MethodGet }

// prepare checks the request, and fixes its key and its body.
func (c *httpCall) prepare() error {
	// The node skips an empty part of a path, so the request would reach another route.
	if c.name != nil && *c.name == "" {
		return errors.New("quire: the name is empty")
	}
	if c.writes() && c.key == "" {
		id, err := newRequestID()
		if err != nil {
			return err
		}
		c.key = hex.EncodeToString(id.bytes[:])
	} else if c.writes() && !validKey.MatchString(c.key) {
		return errors.New("quire: the key is invalid: use 1 to 255 printable ASCII characters")
	}
	if c.body == nil {
		return nil
	}
	var err error
	c.encoded, err = encodeJSON(c.body)
	return err
}

// encodeJSON keeps <, > and &, which json.Marshal would escape in stored data.
func encodeJSON(value any) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, fmt.Errorf("quire: %w", err)
	}
	return bytes.TrimSpace(text.Bytes()), nil
}

// repeat sends the request until it has a final answer or the context ends.
func (e *Events) repeat(ctx context.Context, c *httpCall) error {
	if err := c.prepare(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	tlsFailures := map[*member]bool{}
	for pause := backoff(0); ; {
		m, err := e.members.choose(ctx)
		if err != nil && c.inDoubt {
			return newOutcomeError(ctx, ErrOutcomeUnknown, err)
		} else if err != nil {
			return explainError(ctx, err)
		}
		err = e.attempt(ctx, m, c)
		var final finalError
		var refusal *EventError
		switch {
		case err == nil:
			return nil
		case errors.As(err, &final):
			if c.writes() {
				return newOutcomeError(ctx, ErrOutcomeUnknown, final.error)
			}
			return final.error
		case errors.As(err, &refusal) && !refusal.isTemporary():
			if c.inDoubt && !refusal.followsLookup() {
				return newOutcomeError(ctx, ErrOutcomeUnknown, errors.New(refusal.Message))
			}
			return refusal
		case errors.Is(err, errTLS):
			// One node of three with a bad certificate must not end the call.
			if tlsFailures[m] = true; 2*len(tlsFailures) < len(e.members.all) {
				break
			}
			err = &Error{Code: codeAuth, Message: "check ca_file and cert_file: " + err.Error()}
			if c.inDoubt {
				return newOutcomeError(ctx, ErrOutcomeUnknown, err)
			}
			return err
		}
		// Keep the earlier cause if the context cut this attempt short.
		if ctx.Err() == nil {
			c.cause = err
			e.members.forget(m)
		} else if c.cause == nil {
			c.cause = fmt.Errorf("%s did not answer", m.address)
		}
		if pause.wait(ctx) {
			continue
		}
		cause := errors.New(strings.TrimPrefix(c.cause.Error(), "quire: "))
		if c.inDoubt {
			return newOutcomeError(ctx, ErrOutcomeUnknown, cause)
		}
		return explainError(ctx, cause)
	}
}

func (e *Events) newRequest(ctx context.Context, m *member, c *httpCall) (*http.Request, error) {
	target := m.base + "/db/" + url.PathEscape(e.connector.database)
	if c.route != "" {
		target += "/" + c.route
	}
	if c.name != nil {
		target += "/" + url.PathEscape(*c.name)
	}
	if len(c.options) > 0 {
		target += "?" + strings.ReplaceAll(c.options.Encode(), "+", "%20")
	}
	request, err := http.NewRequestWithContext(ctx, c.method, target, bytes.NewReader(c.encoded))
	if err != nil {
		return nil, err
	}
	if c.writes() {
		request.Header.Set("Idempotency-Key", c.key)
		request.Header.Set("Content-Type", "application/json")
	}
	if c.follows {
		request.Header.Set("Accept", eventStream)
	}
	if cluster := clusterID(e.members.cluster.Load()); cluster != 0 {
		request.Header.Set(clusterHeader, cluster.String())
	}
	if token := e.connector.token; token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	return request, nil
}

// attempt sends the request to one member, and records whether its outcome is in doubt.
func (e *Events) attempt(ctx context.Context, m *member, c *httpCall) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	// net/http sends a request with a key again if a pooled connection breaks. So count the sends.
	var sends atomic.Int32
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sends.Add(1) }}
	request, err := e.newRequest(httptrace.WithClientTrace(ctx, trace), m, c)
	if err != nil {
		return &EventError{Status: http.StatusBadRequest, Code: "BAD_REQUEST", Message: err.Error()}
	}
	body := &watchedBody{}
	body.beginWait()
	go func() {
		isFrozen := func() bool { return e.members.isFrozen(m) }
		if e.connector.watchdog.wait(ctx, m.address, body.silentSince, isFrozen) {
			cancel()
		}
	}()
	if c.follows {
		body.limit = time.AfterFunc(streamIdleMax, cancel)
		defer body.limit.Stop()
	}

	response, err := m.pooled.RoundTrip(request)
	refused := isAlert(err) // The last send has done nothing.
	if err == nil {
		defer response.Body.Close()
		body.reader = response.Body
		if refusal := readRefusal(response, body); refusal != nil {
			err, refused = refusal, !refusal.mayHaveRun()
		} else {
			err = c.read(body)
		}
	}
	if refused {
		sends.Add(-1)
	}
	c.inDoubt = c.inDoubt || c.writes() && sends.Load() > 0
	switch err.(type) {
	case nil, *EventError, finalError:
		return err
	}
	if errors.Is(err, errTLS) {
		return err
	} else if ctx.Err() != nil {
		return fmt.Errorf("%s did not answer", m.address)
	}
	return describeBreak(m.address, err)
}

// readRefusal returns nil for a successful answer.
func readRefusal(response *http.Response, body io.Reader) *EventError {
	code := response.Header.Get("Quire-Error")
	if response.StatusCode/100 == 2 && code == "" {
		return nil
	}
	refusal := &EventError{Status: response.StatusCode, Code: code, Message: response.Status}
	text, _ := io.ReadAll(io.LimitReader(body, refusalBytesMax))
	// A stream has the status 200 in the place of 503, and its error is in a comment.
	if response.StatusCode == http.StatusOK {
		refusal.Status = http.StatusServiceUnavailable
		_, text, _ = bytes.Cut(text, []byte("\n:"))
	}
	// The body of a proxy is no JSON. Then the status is the message.
	json.Unmarshal(text, refusal)
	return refusal
}

// watchedBody measures for how long the client has waited for the member's next bytes.
type watchedBody struct {
	reader  io.Reader
	waiting atomic.Pointer[time.Time] // nil while the caller works.
	limit   *time.Timer               // Ends an idle stream. nil for other answers.
}

func (b *watchedBody) beginWait() {
	now := time.Now()
	b.waiting.Store(&now)
}

func (b *watchedBody) silentSince() time.Time {
	if since := b.waiting.Load(); since != nil {
		return *since
	}
	return time.Now()
}

func (b *watchedBody) Read(into []byte) (int, error) {
	b.beginWait()
	defer b.waiting.Store(nil)
	if b.limit != nil {
		b.limit.Reset(streamIdleMax)
		defer b.limit.Stop()
	}
	return b.reader.Read(into)
}
