package quire

import (
	"errors"
	"fmt"
	"net/http"
)

// Test for these errors of Events with errors.Is. Nothing of the refused write is kept.
var (
	// ErrWrongVersion means that the source has another version. See EventError.Version.
	ErrWrongVersion = errors.New("quire: the source has another version")
	// ErrConditionFailed means that an event matches NoneSince, or a Statement.Changes is unmet.
	ErrConditionFailed = errors.New("quire: a condition has failed")
	// ErrDuplicateEvent means that the log has another event with this id.
	ErrDuplicateEvent = errors.New("quire: the event's id is taken")
	// ErrRewound means that a restore or a drop has lost the position. See EventError.ResumeAfter.
	ErrRewound = errors.New("quire: the log has lost this position")
	// ErrNotFound means that the database, its tables for events, or the log is missing.
	ErrNotFound = errors.New("quire: the database or the log is missing")
	// ErrCheckpointMoved means that the checkpoint is not at Move.From.
	ErrCheckpointMoved = errors.New("quire: the checkpoint has moved")
	// ErrLeaseHeld means that another process has the lease.
	ErrLeaseHeld = errors.New("quire: the lease is held")
	// ErrFenced means that the lease of the fence is lost.
	ErrFenced = errors.New("quire: the lease is lost")
)

var errorsByCode = map[string]error{
	"WRONG_VERSION":    ErrWrongVersion,
	"CONDITION_FAILED": ErrConditionFailed,
	"DUPLICATE_EVENT":  ErrDuplicateEvent,
	"REWOUND":          ErrRewound,
	"NO_DATABASE":      ErrNotFound,
	"NO_TABLES":        ErrNotFound,
	"NO_LOG":           ErrNotFound,
	"CHECKPOINT_MOVED": ErrCheckpointMoved,
	"LEASE_HELD":       ErrLeaseHeld,
	"FENCED":           ErrFenced,
}

// EventError is a node's refusal of a request of Events. IsUnauthorized, IsConstraint and
// IsUniqueViolation also work with it.
type EventError struct {
	// Status is the status of HTTP.
	Status int `json:"-"`
	// Code is a name such as WRONG_VERSION or SQLITE_CONSTRAINT. It is empty if a proxy answered.
	Code string `json:"-"`
	// ExtendedCode is the kind of a constraint, such as SQLITE_CONSTRAINT_UNIQUE.
	ExtendedCode string `json:"extended_code"`
	Message      string `json:"message"`
	// Version is the source's present version, with ErrWrongVersion.
	Version uint64 `json:"version"`
	// Head is the number of the log's last event, with ErrRewound.
	Head uint64 `json:"head"`
	// ResumeAfter is the position from which the reader skips no event, with ErrRewound. It is
	// empty if the node has no proof: see Message.
	ResumeAfter Position `json:"resume_after"`
}

func (e *EventError) Error() string {
	if e.Code == "" {
		return "quire: " + e.Message
	}
	return fmt.Sprintf("quire: %s (%s)", e.Message, e.Code)
}

// Unwrap returns one of the errors above, an *Error, or nil.
func (e *EventError) Unwrap() error {
	switch {
	case e.Status == http.StatusUnauthorized, e.Status == http.StatusForbidden:
		return &Error{Code: codeAuth, Message: e.Message}
	case uniqueCodes[e.ExtendedCode] != 0:
		return &Error{Code: uniqueCodes[e.ExtendedCode], Message: e.Message}
	case e.Code == "SQLITE_CONSTRAINT":
		return &Error{Code: codeConstraint, Message: e.Message}
	}
	return errorsByCode[e.Code]
}

var uniqueCodes = map[string]int{
	"SQLITE_CONSTRAINT_PRIMARYKEY": 1555,
	"SQLITE_CONSTRAINT_UNIQUE":     2067,
	"SQLITE_CONSTRAINT_ROWID":      2579,
}

// mayHaveRun reports whether the request may have been executed. Even a proxy's 503 allows that.
func (e *EventError) mayHaveRun() bool {
	return e.Status == http.StatusGatewayTimeout || e.Status >= 500 && e.Code == ""
}

func (e *EventError) isTemporary() bool {
	return e.mayHaveRun() || e.Status == http.StatusServiceUnavailable ||
		e.Status == http.StatusRequestTimeout
}

// followsLookup reports whether the refusal also holds for earlier attempts. If one of those had
// been executed, the node would have found its key first. A proxy knows no keys.
func (e *EventError) followsLookup() bool {
	if e.Code == "" {
		return false
	}
	return e.Status == http.StatusConflict || e.Code == "REWOUND" ||
		e.Status == http.StatusBadRequest && e.Code != "SQLITE_INTERRUPT"
}
