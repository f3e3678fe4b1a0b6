package quire

import (
	"context"
	"database/sql/driver"
	"errors"
	"io"
	"strings"
)

// conn is a connection of the pool. It replaces its socket when the leader changes.
type conn struct {
	connector *connector
	socket    *socket             // nil before the first request and after a failure.
	tx        *transaction        // nil outside of a transaction.
	streaming *rows               // Result that has more frames on the socket, or nil.
	pragmas   map[string][]string // Last statements for each setting, to run on a new socket.

	hasTemporary  bool // The caller has made a temporary object, or attached a database.
	lostTemporary bool // The socket that had these objects was closed.
	counters      counters
}

// boundStatement is a statement with its encoded request.
type boundStatement struct {
	statement
	frame []byte
}

func (c *conn) Close() error {
	c.closeSocket()
	return nil
}

// ResetSession runs before the pool gives the connection to its next caller. It removes temporary
// objects. Otherwise a temporary table could hide a real table, and take that caller's writes.
func (c *conn) ResetSession(context.Context) error {
	if c.hasTemporary {
		c.closeSocket()
	}
	c.hasTemporary, c.lostTemporary = false, false
	return nil
}

// IsValid makes database/sql keep the connection and its settings after a cancelled transaction.
func (c *conn) IsValid() bool { return true }

// Ping succeeds when a leader answers a read.
func (c *conn) Ping(ctx context.Context) error {
	_, err := c.ExecContext(ctx, "SELECT 1", nil)
	return err
}

// bind checks and encodes all statements of a text, before the first one runs.
func (c *conn) bind(
	ctx context.Context, text string, args []driver.NamedValue, query bool,
) ([]boundStatement, error) {
	if strings.IndexByte(text, 0) >= 0 {
		return nil, errors.New("quire: the SQL text contains a NUL: pass such a value as an argument")
	}
	statements := splitStatements(text)
	if query && len(statements) != 1 {
		return nil, errors.New("quire: Query takes exactly one statement: use Exec for several")
	}
	if err := checkTransactions(statements, c.tx != nil); err != nil {
		return nil, err
	}
	values, err := bindArguments(statements, args)
	bound := make([]boundStatement, len(statements))
	for i := 0; i < len(statements) && err == nil; i++ {
		var kind byte = requestExec
		if query || statements[i].yieldsRows {
			kind = requestQuery
		}
		bound[i].statement = statements[i]
		if err = c.connector.convertTimes(ctx, values[i]); err == nil {
			bound[i].frame, err = encodeSQL(kind, statements[i].text, values[i])
		}
	}
	return bound, err
}

func (c *conn) QueryContext(
	ctx context.Context, text string, args []driver.NamedValue,
) (driver.Rows, error) {
	bound, err := c.bind(ctx, text, args, true)
	if err != nil {
		return nil, err
	}
	frames, err := c.runStatement(ctx, bound[0])
	if err != nil {
		return nil, err
	}
	return c.newRows(ctx, frames), nil
}

// ExecContext sends each statement alone, so that each write has its own request id.
func (c *conn) ExecContext(
	ctx context.Context, text string, args []driver.NamedValue,
) (driver.Result, error) {
	bound, err := c.bind(ctx, text, args, false)
	if err != nil {
		return nil, err
	}
	var last result
	var begun *transaction // Transaction that the text has begun.
	kept := false          // The text has committed a write.
	for i := 0; i < len(bound) && err == nil; i++ {
		switch s := bound[i]; s.effect {
		case effectBegin:
			begun, err = c.begin(ctx, s.frame, false)
		case effectCommit:
			err = begun.Commit()
			kept = kept || err == nil
		case effectRollback:
			err = begun.Rollback()
		default:
			last, err = c.execStatement(ctx, s)
			kept = kept || err == nil && c.tx == nil && s.effect == effectWrite
		}
	}
	if begun != nil && c.tx == begun {
		begun.Rollback()
	}
	// These errors would tell the caller that it is safe to run the whole text again.
	if kept && err != nil && (IsConflict(err) || codeOf(err) == -1) {
		cause := "earlier statements are kept, but a later one failed: " + err.Error()
		err = &outcomeError{ErrOutcomeUnknown, cause, errors.Unwrap(err)}
	}
	return last, err
}

func (c *conn) execStatement(ctx context.Context, s boundStatement) (result, error) {
	// The time limit includes the rows that this function skips.
	ctx, cancel := c.connector.limitTime(ctx)
	defer cancel()
	frames, err := c.runStatement(ctx, s)
	if err != nil {
		return result{}, err
	}
	if answer := frames[0]; !s.yieldsRows {
		done := result{lastInsertID: int64(answer.takeWord()), affected: int64(answer.takeWord())}
		c.counters.followRowid(done.lastInsertID)
		return done, nil
	}
	rows := c.newRows(ctx, frames)
	defer rows.Close()
	done := result{returning: s.returning}
	for row := make([]driver.Value, len(rows.columns)); ; {
		if err := rows.Next(row); err == io.EOF {
			return done, nil
		} else if err != nil {
			return result{}, err
		}
		if s.returning {
			done.affected++
		}
	}
}

// runStatement runs a statement that neither begins nor ends a transaction.
func (c *conn) runStatement(ctx context.Context, s boundStatement) (frames []*frame, err error) {
	ctx, cancel := c.connector.limitTime(ctx)
	defer cancel()
	c.bufferRows(ctx)
	r := request{frame: s.frame, writes: s.effect == effectWrite || s.effect == effectWriteWithoutID}
	r.counters = s.counters
	if c.tx == nil && s.effect == effectWrite {
		return c.sendWrite(ctx, s.statement, r)
	}
	if c.tx != nil {
		frames, err = c.tx.send(ctx, r)
	} else {
		frames, err = c.sendUntilAnswered(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	// SQLite ignores foreign_keys within a transaction.
	if s.setting != "" && (c.tx == nil || s.setting != "foreign_keys") {
		var kept []string
		// To a node, foreign keys that are on again differ from ones that were chosen.
		if last := c.pragmas[s.setting]; s.setting == "foreign_keys" && len(last) > 0 {
			kept = []string{last[len(last)-1]}
		}
		c.pragmas[s.setting] = append(kept, s.text)
	}
	c.hasTemporary = c.hasTemporary || s.temporary
	c.counters.follow(s.counters)
	return frames, nil
}

type result struct {
	lastInsertID, affected int64
	returning              bool
}

func (r result) RowsAffected() (int64, error) { return r.affected, nil }

func (r result) LastInsertId() (int64, error) {
	if r.returning {
		return 0, errors.New("quire: a statement with RETURNING has no LastInsertId: use QueryRow")
	}
	return r.lastInsertID, nil
}

// Prepare sends nothing, so the statement works on every later leader.
func (c *conn) Prepare(text string) (driver.Stmt, error) { return prepared{c, text}, nil }

type prepared struct {
	conn *conn
	text string
}

func (p prepared) Close() error  { return nil }
func (p prepared) NumInput() int { return -1 }

func (p prepared) ExecContext(
	ctx context.Context, args []driver.NamedValue,
) (driver.Result, error) {
	return p.conn.ExecContext(ctx, p.text, args)
}

func (p prepared) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	return p.conn.QueryContext(ctx, p.text, args)
}

func (p prepared) Exec(values []driver.Value) (driver.Result, error) {
	return p.ExecContext(context.Background(), numberValues(values))
}

func (p prepared) Query(values []driver.Value) (driver.Rows, error) {
	return p.QueryContext(context.Background(), numberValues(values))
}

func numberValues(values []driver.Value) (args []driver.NamedValue) {
	for i, value := range values {
		args = append(args, driver.NamedValue{Ordinal: i + 1, Value: value})
	}
	return args
}
