package quire

// SQL's last_insert_rowid() and changes() belong to a socket, and begin at 0 on a new one.
//
// Invariant: no statement reads that 0 in place of a value that an earlier socket had.

// counterState says where the value of one of the two functions is.
type counterState int

const (
	counterUnset counterState = iota
	counterOnSocket
	counterLost
)

// counters follows both functions over the sockets of a connection.
type counters struct {
	rowid, changes counterState
}

// counterUse is what a statement does with the two functions.
type counterUse struct {
	readsRowid, readsChanges bool
	setsRowid, setsChanges   bool
}

// countersLostError is the ErrSessionLost of a statement that needs a lost counter.
type countersLostError struct{}

func (countersLostError) Error() string {
	return "quire: the connection broke and lost last_insert_rowid() and changes(): " +
		"use LastInsertId and RowsAffected, or put both statements into one transaction"
}

func (countersLostError) Is(target error) bool { return target == ErrSessionLost }

// check fails if the statement would read a counter that is lost.
func (c *counters) check(use counterUse) error {
	if use.readsRowid && c.rowid == counterLost || use.readsChanges && c.changes == counterLost {
		return countersLostError{}
	}
	return nil
}

// follow takes a statement that has succeeded.
func (c *counters) follow(use counterUse) {
	// An upsert or an ignored row makes no rowid, so only followRowid brings a lost one back.
	if use.setsRowid && c.rowid != counterLost {
		c.rowid = counterOnSocket
	}
	if use.setsChanges {
		c.changes = counterOnSocket
	}
}

// followRowid takes the socket's rowid. It is 0 until an insert on that socket has made one.
func (c *counters) followRowid(rowid int64) {
	if rowid != 0 {
		c.rowid = counterOnSocket
	}
}

func (c *counters) loseSocket() {
	if c.rowid == counterOnSocket {
		c.rowid = counterLost
	}
	if c.changes == counterOnSocket {
		c.changes = counterLost
	}
}

func findCounterUse(tokens []string, effect effect) counterUse {
	// The calls in a trigger or a view run later.
	if isAnyAt(tokens, 0, "CREATE") && containsAny(tokens, "TRIGGER", "VIEW") {
		return counterUse{}
	}
	changesRows := effect == effectWrite &&
		isAnyAt(tokens, 0, "INSERT", "REPLACE", "UPDATE", "DELETE", "WITH")
	return counterUse{
		readsRowid:   callsBeforeFirstRow(tokens, "last_insert_rowid"),
		readsChanges: callsBeforeFirstRow(tokens, "changes"),
		setsRowid:    changesRows && containsAny(tokens, "INTO"),
		setsChanges:  changesRows,
	}
}

// callsBeforeFirstRow leaves out RETURNING and the later rows of VALUES, because a call there sees
// the statement's own rows.
func callsBeforeFirstRow(tokens []string, function string) bool {
	depth := 0
	isInValues := false
	for at, token := range tokens {
		switch {
		case isAnyAt(tokens, at+1, "(") && isAnyAt(tokens, at+2, ")") && unquoteName(token) == function:
			return true
		case isAnyAt(tokens, at, "RETURNING"), isInValues && depth == 0 && token == ",":
			return false
		case depth == 0 && isAnyAt(tokens, at, "VALUES", "ON"):
			isInValues = isAnyAt(tokens, at, "VALUES") && isAnyAt(tokens, 0, "INSERT", "REPLACE")
		case token == "(":
			depth++
		case token == ")":
			depth--
		}
	}
	return false
}
