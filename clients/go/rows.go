package quire

import (
	"context"
	"database/sql/driver"
	"io"
)

var interruptFrame = newFrame(requestInterrupt).putWord(0).finish()

// rows reads a result frame by frame. A query is never repeated after its first frame.
type rows struct {
	conn    *conn
	ctx     context.Context
	columns []string
	current *frame
	queued  []*frame // Frames after current that were read ahead.
	err     error    // Returned after the last frame. io.EOF if the result is complete.
}

func (c *conn) newRows(ctx context.Context, frames []*frame) *rows {
	r := &rows{conn: c, ctx: ctx, current: frames[0], queued: frames[1:], err: io.EOF}
	if frames[len(frames)-1].hasSuccessor() {
		c.streaming = r
	}
	r.columns = r.current.takeColumns()
	return r
}

func (r *rows) Columns() []string { return r.columns }

func (r *rows) Next(row []driver.Value) error {
	for r.current == nil || !r.current.takeRow(row) {
		if r.current != nil && r.current.err != nil {
			return explainError(r.ctx, r.current.err)
		}
		r.current = nil
		if len(r.queued) == 0 && r.conn.streaming == r {
			ctx, cancel := r.conn.connector.limitTime(r.ctx)
			r.fetchFrames(ctx, false)
			cancel()
		}
		if len(r.queued) == 0 {
			return r.err
		}
		r.current, r.queued = r.queued[0], r.queued[1:]
		if len(r.current.takeColumns()) != len(r.columns) {
			r.current.err = errMalformed
		}
	}
	if location := r.conn.connector.location; location != nil {
		moveTimes(row, location)
	} else if r.conn.connector.times == timesUTC {
		return r.conn.connector.convertTimes(r.ctx, row)
	}
	return nil
}

// fetchFrames queues the next frame from the socket, or all remaining frames.
func (r *rows) fetchFrames(ctx context.Context, all bool) {
	var frames []*frame
	err := r.conn.useSocket(ctx, func(s *socket) error {
		next, err := s.receive(answerRows)
		if frames = []*frame{next}; err == nil && all {
			frames, err = s.receiveRest(frames)
		}
		return err
	})
	if err != nil {
		r.fail(ctx, err)
		return
	}
	r.queued = append(r.queued, frames...)
	if !frames[len(frames)-1].hasSuccessor() {
		r.conn.streaming = nil
	}
}

// fail ends the result with an error.
func (r *rows) fail(ctx context.Context, err error) {
	r.conn.streaming, r.err = nil, explainError(ctx, err)
	if t := r.conn.tx; t != nil {
		r.err = t.noteFailure(ctx, err)
	}
}

// bufferRows frees the socket for another request. A sql.Tx or sql.Conn may have open rows.
func (c *conn) bufferRows(ctx context.Context) {
	if c.streaming != nil {
		c.streaming.fetchFrames(ctx, true)
	}
}

// Close stops the query on the node, if the query has more rows.
func (r *rows) Close() error {
	r.current, r.queued = nil, nil
	if r.conn.streaming != r {
		return nil
	}
	r.conn.streaming = nil
	// The query's context may have ended, but the transaction can continue.
	timeout := interruptTimeout
	if r.conn.tx != nil || r.conn.hasTemporary {
		timeout = r.conn.connector.timeout
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := r.conn.useSocket(ctx, interruptQuery); err != nil {
		r.fail(context.Background(), err)
	}
	return nil
}

// interruptQuery skips the rest of the query's answer, until the Empty that answers Interrupt.
func interruptQuery(s *socket) error {
	answer, err := s.call(interruptFrame, answerRows, answerEmpty)
	for err == nil && answer.kind == answerRows || err != nil && !needsNewSocket(err) {
		answer, err = s.receive(answerRows, answerEmpty)
	}
	return err
}
