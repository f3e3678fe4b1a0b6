//! The SQL for one log. A check that is *unmet* fails its batch with [`DbError::Unmet`].
//!
//! *Invariant*: a page of events costs the same anywhere in the log, because it begins at a number.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::dropped;
use super::error::Error;
use super::event::{Event, Filter, NewEvent, Source};
use crate::clock::to_micros;
use crate::db::{Database, DbError, Dialect, Row, Statement};
use crate::feed::Position;
use crate::limits::{
    self, FIRST_PAGE_EVENTS, NAME_BYTES_MAX, PAGE_BYTES_MAX, PAGE_EVENTS_MAX, PAYLOAD_BYTES_MAX,
};
use crate::schema;

/// Highest number that SQL can compare.
const POSITION_MAX: u64 = i64::MAX.cast_unsigned();

/// Builds the SQL statements for one log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogTable {
    dialect: Dialect,
    id: i64,
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    /// The table of its events.
    pub(crate) events: String,
    pub(super) payload_bytes_max: usize,
}

impl LogTable {
    /// Describes a log. One that has not been looked up has the id 0.
    pub(crate) fn new(dialect: Dialect, kind: &'static str, id: i64, name: &str) -> LogTable {
        let (name, events) = (name.to_owned(), "ev_event".to_owned());
        LogTable { dialect, id, kind, name, events, payload_bytes_max: PAYLOAD_BYTES_MAX }
    }

    pub(crate) fn in_table(self, events: String) -> LogTable {
        LogTable { events, ..self }
    }

    /// Finds or creates a log. Each `kind`, such as `conductor`, has its own namespace.
    pub(crate) async fn open(
        db: &dyn Database,
        kind: &'static str,
        name: &str,
    ) -> Result<LogTable, Error> {
        limits::check_name("the log's name", name, NAME_BYTES_MAX).map_err(Error::Invalid)?;
        schema::check(db).await?;
        if let Some(log) = LogTable::find(db, kind, name).await? {
            return Ok(log);
        }
        let create = db.dialect().unless_present(schema::add_log(db.dialect()), "id");
        db.write_new(Statement::new(create).bind(kind).bind(name)).await?;
        LogTable::find(db, kind, name).await?.ok_or_else(|| Error::Gone(name.to_owned()))
    }

    pub(crate) async fn find(
        db: &dyn Database,
        kind: &'static str,
        name: &str,
    ) -> Result<Option<LogTable>, DbError> {
        let find = Statement::new("SELECT id FROM ev_log WHERE kind = ?1 AND name = ?2");
        let id = db.read_value::<i64>(find.bind(kind).bind(name)).await?;
        Ok(id.map(|id| LogTable::new(db.dialect(), kind, id, name)))
    }

    /// Returns the log's id in `ev_log` and `ev_event`.
    pub fn id(&self) -> i64 {
        self.id
    }

    /// Returns the topic that each append's batch must list, to wake the log's watches.
    pub fn topic(&self) -> String {
        format!("log:{}", self.id)
    }

    pub(crate) fn dialect(&self) -> Dialect {
        self.dialect
    }

    /// Binds the log's id and name. Both are needed: after a restore, the id may be another log's.
    fn bind_id_and_name(&self, sql: &'static str) -> Statement {
        Statement::new(sql).bind(self.id).bind(&self.name)
    }

    /// Returns a query for the head.
    pub fn select_head(&self) -> Statement {
        self.bind_id_and_name("SELECT head FROM ev_log WHERE id = ?1 AND name = ?2")
    }

    /// Returns a query for the head, and the last dropped number of the log's name.
    pub(super) fn select_head_and_last_dropped(&self) -> Statement {
        let last_dropped = dropped::LAST_NUMBER;
        let sql = format!("SELECT head, {last_dropped} FROM ev_log l WHERE id = ?1 AND name = ?2");
        Statement::new(sql).bind(self.id).bind(&self.name)
    }

    /// Decodes the result of [`LogTable::select_head`].
    pub fn head_from_row(&self, row: Option<Row>) -> Result<u64, Error> {
        Ok(row.ok_or_else(|| Error::Gone(self.name.clone()))?.take(0)?)
    }

    /// Returns a statement that locks the log and raises its head by `count`. The same transaction
    /// must insert that many events.
    pub fn raise_head(&self, count: u64) -> Statement {
        let sql = "UPDATE ev_log SET head = head + ?3 WHERE id = ?1 AND name = ?2";
        self.bind_id_and_name(sql).bind(count).expect(1)
    }

    /// Returns a statement that is unmet unless the head is `head`.
    pub(crate) fn check_head(&self, head: u64) -> Statement {
        let sql = "SELECT 1 FROM ev_log WHERE id = ?1 AND name = ?2 AND head = ?3";
        self.bind_id_and_name(sql).bind(head).expect(1)
    }

    /// Returns the statements that insert an event with the number `head - later`.
    pub fn insert(&self, event: NewEvent, events_after: u64) -> Vec<Statement> {
        const INSERT: &str = "INSERT INTO ev_event(log_id, seq, event_id, type, source_type, \
            source_id, source_no, created_at, media_type, tags, meta, payload) VALUES(?1, \
            (SELECT head FROM ev_log WHERE id = ?1) - ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)";
        let tags = self.insert_tags(&event, events_after);
        let (kind, id, version) = match event.source {
            Some(Source { kind, id, version }) => (Some(kind), Some(id), version),
            None => (None, None, None),
        };
        let insert = Statement::new(INSERT).bind(self.id).bind(events_after).bind(event.id);
        let insert = insert.bind(event.kind).bind(kind).bind(id).bind(version);
        let insert = insert.bind(to_micros(event.created_at)).bind(event.media_type);
        let insert = insert.bind(serde_json::Value::from(event.tags).to_string());
        [insert.bind(event.meta).bind(event.payload)].into_iter().chain(tags).collect()
    }

    pub(crate) fn insert_tags(&self, event: &NewEvent, events_after: u64) -> Option<Statement> {
        let tags = BTreeSet::from_iter(&event.tags);
        tags.first()?;
        let mut insert = Statement::new("").bind(self.id).bind(events_after).bind(&event.kind);
        let row = |tag| {
            let tag = insert.name_parameter(tag);
            format!("(?1, {tag}, ?3, (SELECT head FROM ev_log WHERE id = ?1) - ?2)")
        };
        let rows = tags.into_iter().map(row).collect::<Vec<_>>().join(", ");
        insert.sql = format!("INSERT INTO ev_tag(log_id, tag, type, seq) VALUES {rows}").into();
        Some(insert)
    }

    /// Makes a SELECT from the subquery `newest`, whose `source_no` is a source's latest version.
    fn query_version(&self, columns: &str, rest: &str, kind: &str, id: &str) -> Statement {
        let (table, hint) = (&self.events, self.index_hint("source"));
        let sql = format!(
            "SELECT {columns} FROM (SELECT source_no FROM {table}{hint} WHERE log_id = ?1 AND \
             source_type = ?2 AND source_id = ?3 AND source_no IS NOT NULL ORDER BY seq DESC \
             LIMIT 1) newest{rest}"
        );
        Statement::new(sql).bind(self.id).bind(kind).bind(id)
    }

    /// Returns a query for the version of a source, which is 0 without events.
    #[cfg(feature = "http")]
    pub(crate) fn select_version(&self, kind: &str, id: &str) -> Statement {
        self.query_version("COALESCE(MAX(source_no), 0)", "", kind, id)
    }

    /// Returns a statement that is unmet unless the source is at this version.
    pub(crate) fn check_version_is(&self, kind: &str, id: &str, version: u64) -> Statement {
        match version {
            0 => self.query_version("1", " WHERE source_no > 0", kind, id).expect(0),
            _ => self.query_version("1", " WHERE source_no = ?4", kind, id).bind(version).expect(1),
        }
    }

    /// Returns a statement that is unmet if the source has reached its version. With `is_next`, it
    /// is unmet unless the source is at the version before.
    pub(crate) fn check_version(&self, source: &Source, is_next: bool) -> Statement {
        let Source { kind, id, version } = source;
        match version {
            Some(version @ 1..) if is_next => self.check_version_is(kind, id, version - 1),
            _ => {
                self.query_version("1", " WHERE source_no >= ?4", kind, id).bind(*version).expect(0)
            }
        }
    }

    /// Returns a statement that is unmet if the log lacks the event at this position.
    pub(crate) fn check_position(&self, at: Position) -> Statement {
        if at.number() == 0 {
            return self.select_head().expect(1);
        }
        let mut check = Statement::new("").bind(self.id).bind(at.number()).expect(1);
        let time = at.time_bits().map(|bits| check.name_parameter(bits));
        let time = time.map(|it| format!(" AND (created_at & {}) = {it}", u32::MAX));
        let (table, time) = (&self.events, time.unwrap_or_default());
        check.sql = format!("SELECT 1 FROM {table} WHERE log_id = ?1 AND seq = ?2{time}").into();
        check
    }

    /// Returns a statement that is unmet if an event after a position matches `filter`.
    pub(crate) fn check_none(&self, filter: &Filter, after: u64) -> Statement {
        let mut check = self.bind_range(after.saturating_add(1), POSITION_MAX);
        check.sql = format!("{} LIMIT 1", self.numbers(&mut check, filter, false)).into();
        check.expect(0)
    }

    /// Returns a query for the event `after`, the next `limit` matching ones, and the log's last if
    /// `LIMIT` allows. The columns are [`Event::COLUMNS`] and the head, which is NULL if the log's
    /// id is stale. The payload of the event `after` is NULL.
    pub(crate) fn select_after(
        &self,
        after: u64,
        any_of: &[Filter],
        limit: usize,
        has_payloads: bool,
    ) -> Statement {
        let mut query = self.bind_range(after, POSITION_MAX).bind(self.kind).bind(&self.name);
        let head = "SELECT head FROM ev_log WHERE id = ?1 AND kind = ?4 AND name = ?5";
        let mut terms = "seq BETWEEN ?2 AND ?3".to_owned();
        if limit == 0 || !any_of.is_empty() {
            let mut all = format!("SELECT ?2 AS seq UNION {head}");
            for (at, filter) in any_of.iter().enumerate() {
                let numbers = self.numbers(&mut query, filter, true);
                let page = format!("{numbers} ORDER BY seq LIMIT {}", limit + 1);
                all += &format!(" UNION SELECT seq FROM ({page}) f{at}");
            }
            // `seq + 0` makes the planner look up the listed numbers, and not scan the range.
            terms = format!("seq + 0 BETWEEN ?2 AND ?3 AND {}", self.seq_in(&all));
        }
        let (columns, table) = (Event::COLUMNS.trim_end_matches("payload"), &self.events);
        let payload = if has_payloads { "CASE WHEN seq > ?2 THEN payload END" } else { "NULL" };
        let sql = format!(
            "SELECT {columns}{payload}, ({head}) FROM {table} WHERE log_id = ?1 AND {terms} \
             ORDER BY seq LIMIT {}",
            limit + 2
        );
        Statement { sql: sql.into(), bytes_max: PAGE_BYTES_MAX, ..query }
    }

    /// Returns a query for the newest `limit` matching events up to the number `last`, newest
    /// first. The columns are [`Event::COLUMNS`].
    pub(crate) fn select_backward(&self, last: u64, any_of: &[Filter], limit: usize) -> Statement {
        let mut query = self.bind_range(1, last);
        let newest = format!("ORDER BY seq DESC LIMIT {limit}");
        let mut pages = Vec::new();
        for (at, filter) in any_of.iter().enumerate() {
            let numbers = self.numbers(&mut query, filter, true);
            pages.push(format!("SELECT seq FROM ({numbers} {newest}) f{at}"));
        }
        let terms = if pages.is_empty() {
            "seq BETWEEN ?2 AND ?3".to_owned()
        } else {
            self.seq_in(&pages.join(" UNION "))
        };

        let columns = Event::COLUMNS;
        let table = &self.events;
        let sql = format!("SELECT {columns} FROM {table} WHERE log_id = ?1 AND {terms} {newest}");
        Statement { sql: sql.into(), bytes_max: PAGE_BYTES_MAX, ..query }
    }

    /// Returns a query for the position of the event with this id.
    pub fn select_position(&self, id: &str) -> Statement {
        let sql = "SELECT seq FROM ev_event WHERE log_id = ?1 AND event_id = ?2";
        Statement::new(sql).bind(self.id).bind(id)
    }

    /// Returns a query for the next page of a window. The first of `columns` must be `seq`.
    pub fn select(&self, columns: &str, filter: &Filter, window: &Window) -> Statement {
        let mut query = self.bind_range(window.first, window.last);
        let order = if window.is_backward { "ORDER BY seq DESC" } else { "ORDER BY seq" };
        let (numbers, limit) = (self.numbers(&mut query, filter, true), window.limit);
        let page = format!("{numbers} {order} LIMIT {limit}");
        // The numbers come from an index alone. Only then are the rows of the page read.
        let rest = match self.dialect {
            _ if *filter == Filter::default() => {
                format!("log_id = ?1 AND seq BETWEEN ?2 AND ?3 {order} LIMIT {limit}")
            }
            Dialect::Sqlite if is_few_types(filter) => merge_types(query.params.len() - 3, window),
            _ => format!("log_id = ?1 AND {} {order}", self.seq_in(&page)),
        };
        query.sql = format!("SELECT {columns} FROM ev_event WHERE {rest}").into();
        Statement { bytes_max: PAGE_BYTES_MAX, ..query }
    }

    /// Returns the condition that `seq` is among the results of a query.
    fn seq_in(&self, numbers: &str) -> String {
        match self.dialect {
            // An array is computed once, also if the table has no statistics yet.
            Dialect::Postgres => format!("seq = ANY(ARRAY({numbers}))"),
            _ => format!("seq IN (SELECT seq FROM ({numbers}) p)"),
        }
    }

    /// Returns the hint for the events' index `type` or `source`.
    pub(crate) fn index_hint(&self, index: &str) -> String {
        self.dialect.index_hint(&schema::index_name(&self.events, index))
    }

    /// Begins a query with the log's id as `?1`, and a range of numbers as `?2` and `?3`.
    fn bind_range(&self, first: u64, last: u64) -> Statement {
        Statement::new("").bind(self.id).bind(first.min(POSITION_MAX)).bind(last.min(POSITION_MAX))
    }

    /// Returns SQL for the numbers in the range of `query` that match `filter`.
    fn numbers(&self, query: &mut Statement, filter: &Filter, is_ordered: bool) -> String {
        let events = self.events.as_str();
        let (table, hint) = match filter {
            _ if !filter.tags.is_empty() => {
                ("ev_tag", is_ordered.then(|| self.dialect.index_hint("ev_tag_seq")))
            }
            Filter { source: Some(_), .. } => (events, Some(self.index_hint("source"))),
            _ => (events, (!filter.types.is_empty()).then(|| self.index_hint("type"))),
        };
        let hint = hint.unwrap_or_default();
        let mut terms = vec!["log_id = ?1 AND seq BETWEEN ?2 AND ?3".to_owned()];
        // OFFSET keeps PostgreSQL from making a join that reads the whole table for each row.
        let end = if self.dialect == Dialect::Postgres { " OFFSET 0" } else { "" };
        let also = |table: &str, term: &str| {
            format!(
                "EXISTS (SELECT 1 FROM {table} WHERE log_id = ?1 AND seq = n.seq AND {term}{end})"
            )
        };
        if !filter.types.is_empty() {
            let distinct = BTreeSet::from_iter(&filter.types).into_iter();
            let types: Vec<_> = distinct.map(|it| query.name_parameter(it)).collect();
            terms.push(format!("type IN ({})", types.join(", ")));
        }
        for (index, tag) in filter.tags.iter().enumerate() {
            let term = format!("tag = {}", query.name_parameter(tag));
            terms.push(if index == 0 { term } else { also("ev_tag", &term) });
        }
        if let Some((kind, id)) = &filter.source {
            let (kind, id) = (query.name_parameter(kind), query.name_parameter(id));
            let term = format!("source_type = {kind} AND source_id = {id}");
            terms.push(if filter.tags.is_empty() { term } else { also(events, &term) });
        }
        format!("SELECT seq FROM {table} n{hint} WHERE {}", terms.join(" AND "))
    }
}

/// Returns true if the filter has only types, and few enough for [`merge_types`].
fn is_few_types(filter: &Filter) -> bool {
    filter.types.len() <= 32 && filter.tags.is_empty() && filter.source.is_none()
}

/// Returns SQLite's condition for a page of the types `?4` and so on. SQLite merges their index
/// ranges, which takes half the time of sorting. Within a log, rowids have the order of the events'
/// numbers, because only whole logs are deleted.
fn merge_types(count: usize, window: &Window) -> String {
    let of_type = |number| {
        format!(
            "SELECT seq, rowid AS id FROM ev_event INDEXED BY ev_event_type \
             WHERE log_id = ?1 AND seq BETWEEN ?2 AND ?3 AND type = ?{number}"
        )
    };
    let all = (4..4 + count).map(of_type).collect::<Vec<_>>().join(" UNION ALL ");
    let (order, limit) = (if window.is_backward { "DESC" } else { "ASC" }, window.limit);
    format!(
        "rowid IN (SELECT id FROM ({all} ORDER BY seq {order} LIMIT {limit})) ORDER BY rowid {order}"
    )
}

/// The positions that a reader has still to read, and the size of its next page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Window {
    first: u64,
    last: u64,
    is_backward: bool,
    limit: usize,
}

impl Window {
    /// Makes a window that is read from its first position on, or backward from its last.
    pub fn new(positions: RangeInclusive<u64>, is_backward: bool) -> Window {
        let (first, last) = ((*positions.start()).max(1), *positions.end());
        Window { first, last, is_backward, limit: FIRST_PAGE_EVENTS }
    }

    /// Returns true when nothing is left to read.
    pub fn is_empty(&self) -> bool {
        self.first > self.last
    }

    /// Returns the end of a query for the next page: a condition, the order and the limit. Adds its
    /// parameters to `query`.
    pub fn sql(&self, query: &mut Statement) -> String {
        let [first, last] =
            [self.first, self.last].map(|it| query.name_parameter(it.min(POSITION_MAX)));
        let order = if self.is_backward { "DESC" } else { "ASC" };
        format!("seq BETWEEN {first} AND {last} ORDER BY seq {order} LIMIT {}", self.limit)
    }

    /// Limits the next page to `events`.
    pub fn limit(&mut self, events: usize) {
        self.limit = self.limit.min(events);
    }

    /// Moves past a page that [`LogTable::select`] has returned.
    pub fn advance(&mut self, page: &[Row]) -> Result<(), DbError> {
        let is_cut = page.iter().map(Row::bytes).sum::<usize>() >= PAGE_BYTES_MAX;
        let Some(row) = page.last().filter(|_| is_cut || page.len() == self.limit) else {
            (self.first, self.last) = (1, 0);
            return Ok(());
        };
        let reached = row.first_integer().and_then(|seq| u64::try_from(seq).ok());
        let reached = reached.ok_or(DbError::Refused("an event has no number".to_owned()))?;
        match self.is_backward {
            true => self.last = reached.saturating_sub(1),
            false => self.first = reached + 1,
        }
        self.limit = if is_cut { page.len() } else { (self.limit * 4).min(PAGE_EVENTS_MAX) };
        Ok(())
    }
}
