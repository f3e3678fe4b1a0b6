package quire

// This file sends a request outside of a transaction, and repeats it where that is safe.
//
// Invariant: a write that may have been executed is sent again only with the same request id.

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"
)

type requestID struct {
	bytes     [16]byte
	firstSent time.Time
}

func newRequestID() (*requestID, error) {
	id := &requestID{}
	if _, err := rand.Read(id.bytes[:]); err != nil {
		return nil, fmt.Errorf("quire: no random bytes for a request id: %w", err)
	}
	return id, nil
}

// encode builds the RequestId frame. The node needs the age to refuse an id that it has forgotten.
func (id *requestID) encode() []byte {
	var ageMillis uint64
	if id.firstSent.IsZero() {
		id.firstSent = time.Now()
	} else {
		ageMillis = uint64(time.Since(id.firstSent).Milliseconds()) + 1
	}
	return append(newFrame(requestSetID).putWord(0), id.bytes[:]...).putWord(ageMillis).finish()
}

type request struct {
	frame  []byte
	id     *requestID // May be nil.
	writes bool
	checks bool // Asks for the outcome of a COMMIT, so it needs no temporary objects.

	counters counterUse
}

// backoff is the last pause between two attempts.
type backoff time.Duration

// wait returns false if the context ends first.
func (b *backoff) wait(ctx context.Context) bool {
	pause := 2*time.Duration(*b) + pauseMin
	if pause > pauseMax {
		pause = pauseMax
	}
	*b = backoff(pause)
	// The clock's low digits spread the retries of many clients.
	return sleep(ctx, pause/2+time.Duration(time.Now().UnixNano())%(pause/2))
}

// sendUntilAnswered repeats the request until the leader answers it or the context ends.
func (c *conn) sendUntilAnswered(ctx context.Context, r request) ([]*frame, error) {
	var pause backoff
	var cause error
	inDoubt := false  // An attempt may have been executed.
	isStored := false // The node has stored the answer of an attempt.
	for {
		if lost := c.checkSession(r); lost != nil {
			if inDoubt {
				return nil, newOutcomeError(ctx, ErrOutcomeUnknown, cause)
			}
			return nil, lost
		}
		sent := false
		var frames []*frame
		err := c.ensureSocket(ctx, r)
		if err == nil {
			sent = true
			if frames, err = c.exchange(ctx, r); err == nil {
				// The database exists, and a later socket must not bring it back after a drop.
				// Open alone does not show that: it also succeeds on a node that does not lead.
				c.connector.helloFlags.Store(helloNoCreate)
				return frames, nil
			}
		}
		inDoubt = inDoubt || r.writes && sent && isUnanswered(err)
		switch {
		case r.writes && codeOf(err) == codeRequestForgotten, inDoubt && r.id == nil:
			return nil, newOutcomeError(ctx, ErrOutcomeUnknown, err)
		case inDoubt && sent && codeOf(err) == codeCannotOpen:
			// The database was renamed or dropped, and the ids with it.
			return nil, newOutcomeError(ctx, ErrOutcomeUnknown, err)
		case inDoubt && IsUnauthorized(err):
			// The node checks access before it looks up the id.
			return nil, newOutcomeError(ctx, ErrOutcomeUnknown, err)
		case !inDoubt && (errors.Is(err, errTooLarge) || errors.Is(err, errTie)):
			return nil, explainError(ctx, err)
		case needsNewSocket(err), inDoubt && (!sent || mayPrecedeLookup(err)):
			// The request has no final answer yet.
		case inDoubt && !isStored:
			// This attempt has failed, but an earlier one may still arrive and succeed.
			var unknown error
			if isStored, unknown = c.settle(ctx, r.id, err); unknown != nil {
				return nil, unknown
			} else if !isStored {
				return nil, err
			}
		default:
			return nil, err
		}
		// Keep the earlier cause if the context cut this attempt short.
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		if pause.wait(ctx) {
			continue
		}
		if inDoubt {
			return nil, newOutcomeError(ctx, ErrOutcomeUnknown, cause)
		}
		return nil, explainError(ctx, cause)
	}
}

// checkSession fails if the request needs something that an earlier socket had.
func (c *conn) checkSession(r request) error {
	// Without its temporary table, a statement could change a real table of the same name.
	if c.lostTemporary && !r.checks {
		return ErrSessionLost
	}
	return c.counters.check(r.counters)
}

// ensureSocket makes the connection ready for the request. It sends nothing of the request.
func (c *conn) ensureSocket(ctx context.Context, r request) (err error) {
	if err := ctx.Err(); err != nil {
		return err
	}
	if c.socket == nil {
		if c.socket, err = c.connector.dialLeader(ctx); err == nil {
			err = c.useSocket(ctx, c.openDatabase)
		}
	} else if (r.writes || r.id != nil) && time.Since(c.socket.answeredAt) > idleBeforeWriteMax {
		err = c.useSocket(ctx, func(s *socket) error {
			_, err := s.call(leaderFrame, answerNode)
			return err
		})
	}
	if err != nil {
		c.closeSocket()
	}
	return err
}

// openDatabase also restores the settings that the connection had on its previous socket.
func (c *conn) openDatabase(s *socket) (err error) {
	if err := s.showToken(c.connector); err != nil {
		return err
	}
	if level := c.connector.readLevel; level != nil {
		request := newFrame(requestReadLevel).putWord(*level).putWord(0).finish()
		if _, err := s.call(request, answerEmpty); err != nil {
			return err
		}
	}
	open := newFrame(requestOpen).putText(c.connector.database).putWord(0).putText("").finish()
	_, err = s.call(open, answerDatabase)
	for _, pragmas := range c.pragmas {
		for i := 0; i < len(pragmas) && err == nil; i++ {
			_, err = s.call(encodeExec(pragmas[i]), answerResult)
		}
	}
	return err
}

// exchange sends the request once. It returns all frames of a write, and the first one of a read.
func (c *conn) exchange(ctx context.Context, r request) (frames []*frame, err error) {
	err = c.useSocket(ctx, func(s *socket) (err error) {
		kinds := []byte{answerResult, answerAlreadyExecuted}
		if r.frame[4] == requestQuery {
			kinds = []byte{answerRows}
		}
		var first *frame
		if r.id == nil {
			first, err = s.call(r.frame, kinds...)
		} else if _, err = s.call(append(r.id.encode(), r.frame...), answerEmpty); err == nil {
			first, err = s.receive(kinds...)
		} else {
			// This error is not the statement's answer, so it must not keep its code.
			err = errors.New(describeCause(err))
		}
		if frames = []*frame{first}; err == nil && r.writes {
			frames, err = s.receiveRest(frames)
		}
		return err
	})
	return frames, err
}

// useSocket runs work under the context. It closes the socket if an error makes that necessary.
func (c *conn) useSocket(ctx context.Context, work func(*socket) error) error {
	stop := c.socket.watch(ctx, c.connector)
	err := work(c.socket)
	stop()
	if err != nil && needsNewSocket(err) {
		c.connector.forgetLeader(c.socket.address)
		c.closeSocket()
	}
	return err
}

// closeSocket makes the node stop the running statement and roll the transaction back.
func (c *conn) closeSocket() {
	if c.socket != nil {
		c.socket.Close()
		c.socket, c.lostTemporary = nil, c.hasTemporary
		c.counters.loseSocket()
	}
}
