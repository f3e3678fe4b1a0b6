package quire

// SQLite compares times as texts, so a parameter must have the form of the stored times.
// mattn/go-sqlite3 stores each time with its own offset. This driver stores UTC by default.
//
// Invariant: unless the connection string chooses, no time loses its offset while the database is
// known to hold offsets.

import (
	"context"
	"database/sql/driver"
	"fmt"
	"io"
	"strings"
	"time"
)

// timeForm is the value of the setting times.
type timeForm int

const (
	timesUnchosen timeForm = iota
	timesUTC
	timesOffset
)

const (
	// The stored times are looked at again after this time.
	timesCheckInterval = time.Minute
	// Number of rows that are looked at, at each end of a table: in a column that is declared for
	// times, and in one for any text.
	timesSampleRows = 1000
	textsSampleRows = 16
	// Number of columns that one query looks at. SQLite joins at most 500 queries.
	timesColumnsMax = 200

	findTimeColumns = `SELECT t.name, c.name, t.wr, c.type LIKE '%DATE%' OR c.type LIKE '%TIME%' AS is_time
		FROM (SELECT name, wr FROM pragma_table_list WHERE schema = 'main' AND type = 'table'
			AND name NOT GLOB '_quire_*' LIMIT -1) t, pragma_table_info(t.name, 'main') c
		WHERE is_time OR c.type LIKE '%TEXT%' OR c.type LIKE '%CHAR%' OR c.type = ''`
	// Matches the layouts of mattn/go-sqlite3 and of Time.String, in any zone but UTC.
	hasOffset = `v GLOB '????-??-?? ??:??:*' AND (
		v GLOB '*[0-9][+-][0-9][0-9]:[0-9][0-9]' AND v NOT GLOB '*[+-]00:00' AND length(v) <= 35 OR
		v GLOB '* [+-][0-9][0-9][0-9][0-9] *' AND v NOT GLOB '* +0000 *' AND length(v) <= 64)`
)

// convertTimes gives the times among values the zone in which they are stored.
func (c *connector) convertTimes(ctx context.Context, values []driver.Value) error {
	for i, value := range values {
		moment, isTime := value.(time.Time)
		if !isTime || c.times == timesOffset {
			continue
		}
		if _, offset := moment.Zone(); offset != 0 && c.times == timesUnchosen {
			if err := c.checkStoredTimes(ctx); err != nil {
				return err
			}
		}
		values[i] = moment.UTC()
	}
	return nil
}

// moveTimes gives the times among values another zone. They stay the same moments.
func moveTimes(values []driver.Value, location *time.Location) {
	for i, value := range values {
		if moment, isTime := value.(time.Time); isTime {
			values[i] = moment.In(location)
		}
	}
}

// checkStoredTimes fails if a column of times holds offsets.
func (c *connector) checkStoredTimes(ctx context.Context) error {
	if checked := c.timesChecked.Load(); checked != nil && time.Since(*checked) < timesCheckInterval {
		return nil
	}
	// These queries must not become a part of the caller's transaction.
	other := c.newConn()
	defer other.Close()
	columns, err := other.queryAll(ctx, findTimeColumns)
	for len(columns) > 0 && err == nil {
		var samples []string
		for ; len(columns) > 0 && len(samples) < timesColumnsMax; columns = columns[1:] {
			samples = append(samples, sampleOffsets(columns[0]))
		}
		var found [][]driver.Value
		if found, err = other.queryAll(ctx, strings.Join(samples, " UNION ALL ")); len(found) > 0 {
			return fmt.Errorf("quire: the column %v holds times with an offset, such as %q, which "+
				"a time in UTC would compare wrongly with: if only mattn/go-sqlite3 has written to "+
				"the database, add times=offset to the connection string; otherwise convert those "+
				"times, as the driver's README shows, or add times=utc if no query compares them",
				found[0][0], found[0][1])
		}
	}
	if now := time.Now(); err == nil {
		c.timesChecked.Store(&now)
	}
	return err
}

// sampleOffsets returns a query for the offsets in the newest and oldest rows of a column.
func sampleOffsets(column []driver.Value) string {
	quote := func(text any, sign string) string {
		return sign + strings.ReplaceAll(fmt.Sprint(text), sign, sign+sign) + sign
	}
	count := textsSampleRows
	if column[3] == int64(1) {
		count = timesSampleRows
	}
	sample := func(order string) string {
		return fmt.Sprintf("SELECT v FROM (SELECT +%s AS v FROM main.%s %s LIMIT %d)",
			quote(column[1], `"`), quote(column[0], `"`), order, count)
	}
	rows := sample("")
	if column[2] == int64(0) {
		rows = sample("ORDER BY _rowid_ DESC") + " UNION ALL " + sample("ORDER BY _rowid_")
	}
	name := quote(fmt.Sprint(column[0], ".", column[1]), "'")
	return fmt.Sprintf("SELECT %s, v FROM (%s) WHERE %s", name, rows, hasOffset)
}

func (c *conn) queryAll(ctx context.Context, text string) (all [][]driver.Value, _ error) {
	rows, err := c.QueryContext(ctx, text, nil)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for {
		row := make([]driver.Value, len(rows.Columns()))
		if err := rows.Next(row); err == io.EOF {
			return all, nil
		} else if err != nil {
			return nil, err
		}
		all = append(all, row)
	}
}
