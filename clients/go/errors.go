package quire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

var (
	// ErrOutcomeUnknown means that a write or a commit may have been executed or not.
	// It may also still arrive, so run it again only if a unique key stops a second copy. Test for
	// this error with errors.Is.
	ErrOutcomeUnknown = errors.New("quire: the outcome is unknown")
	// ErrTransactionLost means that the transaction was rolled back, and nothing of it is kept.
	// Call Rollback, and run the transaction again. Test for this error with errors.Is.
	ErrTransactionLost = errors.New("quire: the transaction was rolled back")
	// ErrSessionLost means that a sql.Conn has lost its temporary tables or attached databases.
	// The statement was not executed. Close the sql.Conn, and begin again on a new one.
	// A statement that calls a lost last_insert_rowid() or changes() gets this error too.
	ErrSessionLost = errors.New("quire: the connection broke and lost its temporary tables: " +
		"use a new connection")

	errTooLarge = errors.New("the answer is too large")
)

// Codes of Failure answers. See docs/clients.md.
const (
	codeBusy             = 5
	codeNoMemory         = 7
	codeReadOnly         = 8
	codeInterrupt        = 9
	codeIO               = 10
	codeCorrupt          = 11
	codeNotFound         = 12
	codeFull             = 13
	codeCannotOpen       = 14
	codeTooBig           = 18
	codeConstraint       = 19
	codeAuth             = 23
	codeCheck            = 275
	codeForeignKey       = 787
	codeRequestForgotten = 1101
	codeTrigger          = 1811
	codeNotLeader        = 10250
	codeTransactionEnded = 10753
	codeLeadershipLost   = 10762
)

// Error is a refusal by SQLite or by the node. A failure of TLS is an Error with the code 23.
type Error struct {
	// Code is SQLite's extended result code. Its low eight bits are the primary code.
	Code int
	// Message is the text from SQLite or the node.
	Message string
}

func (e *Error) Error() string { return fmt.Sprintf("quire: %s (code %d)", e.Message, e.Code) }

// MarshalJSON adds ExtendedCode, which is the name of Code in mattn/go-sqlite3. Up to its version
// 1.6.0, GORM's dialect reads that field from an error's JSON, to recognize a duplicate key.
func (e Error) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"Code": e.Code, "ExtendedCode": e.Code, "Message": e.Message})
}

// IsUniqueViolation reports whether a row with this primary key or unique value exists already.
func IsUniqueViolation(err error) bool {
	code := codeOf(err)
	return code == 1555 || code == 2067 || code == 2579 // PRIMARYKEY, UNIQUE, ROWID
}

// IsForeignKeyViolation reports whether a row would be left without its parent row.
func IsForeignKeyViolation(err error) bool {
	// SQLite enforces ON DELETE RESTRICT and ON UPDATE RESTRICT with a trigger, and gives its code.
	isRestricted := codeOf(err) == codeTrigger && strings.Contains(err.Error(), "FOREIGN KEY constraint failed")
	return codeOf(err) == codeForeignKey || isRestricted
}

// IsCheckViolation reports whether a row breaks a CHECK constraint.
func IsCheckViolation(err error) bool { return codeOf(err) == codeCheck }

// IsConstraint reports whether the statement broke a constraint of any kind.
func IsConstraint(err error) bool { return codeOf(err)&0xff == codeConstraint }

// IsBusy reports whether another writer blocked the statement. Nothing was executed.
func IsBusy(err error) bool { return codeOf(err)&0xff == codeBusy }

// IsUnauthorized reports whether a token or a certificate was refused, or a role is missing.
func IsUnauthorized(err error) bool { return codeOf(err) == codeAuth }

// codeOf returns -1 if the error is not an answer of the node.
func codeOf(err error) int {
	var refusal *Error
	if errors.As(err, &refusal) {
		return refusal.Code
	}
	return -1
}

// isUnanswered reports whether a sent request may have been executed despite the error.
func isUnanswered(err error) bool {
	code := codeOf(err)
	return code == -1 || code == codeLeadershipLost
}

// needsNewSocket reports whether the socket is broken, or its node has closed the database.
func needsNewSocket(err error) bool {
	var refusal *Error
	return isUnanswered(err) || errors.As(err, &refusal) && (refusal.Code == codeNotLeader ||
		refusal.Code == codeNotFound && refusal.Message == "no database opened")
}

// mayPrecedeLookup reports whether the node can send this error before it looks up the request
// id. Such an error says nothing about earlier attempts.
func mayPrecedeLookup(err error) bool {
	switch codeOf(err) & 0xff {
	case codeBusy, codeNoMemory, codeInterrupt, codeIO, codeCorrupt, codeFull:
		return true
	}
	return false
}

// outcomeError is ErrOutcomeUnknown or ErrTransactionLost with its cause. It does not wrap an
// *Error. Otherwise IsBusy could tell the caller to repeat a write that was executed.
type outcomeError struct {
	outcome    error
	cause      string
	contextErr error // Set if the context had ended.
}

func newOutcomeError(ctx context.Context, outcome, cause error) error {
	return &outcomeError{outcome, describeCause(cause), ctx.Err()}
}

func (e *outcomeError) Error() string        { return e.outcome.Error() + ": " + e.cause }
func (e *outcomeError) Is(target error) bool { return target == e.outcome }
func (e *outcomeError) Unwrap() error        { return e.contextErr }

// explainError returns a refusal unchanged. Other errors get the context's error, if it has one.
func explainError(ctx context.Context, err error) error {
	if !needsNewSocket(err) {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("quire: %w: %s", ctx.Err(), describeCause(err))
	}
	return fmt.Errorf("quire: %s", describeCause(err))
}

func describeCause(err error) string {
	var refusal *Error
	if errors.As(err, &refusal) {
		return refusal.Message
	}
	return err.Error()
}
