//! `DELETE /db/DB/logs/NAME`. `log::dropped` describes the rows that it leaves.
//!
//! *Invariant*: a drop is one transaction. A reader sees all events of the log, or none.

use super::refusal::Refusal;
use crate::db::{Database, DbError, Done, Statement, WriteId};
use crate::log::dropped::{KIND, NUMBERS};
use crate::schema;

/// The condition for the log's row in `ev_log`.
const IS_LOG: &str = "kind = 'log' AND name = ?1";

const APPEND_ONLY_TRIGGER: &str = "CREATE TRIGGER ev_event_keep BEFORE DELETE ON ev_event
  BEGIN SELECT RAISE(ABORT, 'events are append-only'); END";

/// Makes a recreated log continue after the numbers of the dropped one. As a trigger, this also
/// holds for programs and leaders of earlier releases. An empty log keeps the head 0.
const CONTINUE_NUMBERS: &str = "CREATE TRIGGER IF NOT EXISTS ev_log_continue
  AFTER UPDATE OF head ON ev_log WHEN OLD.head = 0 AND NEW.head > 0 AND NEW.kind = 'log'
  BEGIN UPDATE ev_log SET head = head + coalesce((SELECT head FROM ev_log
    WHERE kind = 'dropped numbers' AND name = NEW.name), 0) WHERE id = NEW.id; END";

pub(super) async fn run(
    db: &dyn Database,
    name: &str,
    last_lost: u64,
    id: &WriteId,
) -> Result<String, Refusal> {
    let missing = || Refusal {
        message: format!("there is no log {name} of the kind log, and nothing was dropped"),
        ..Refusal::no_log(name)
    };
    if schema::version(db).await? == 0 {
        return Err(missing());
    }
    let done = match db.write(id, statements(name, last_lost).into()).await {
        Err(DbError::Unmet { .. }) => return Err(missing()),
        done => done?,
    };
    Ok(serde_json::json!({ "dropped_events": Done::number(&done, 0)? }).to_string())
}

/// The first statement counts the events. None contains the log's id, so a retry is the same batch
/// even if the log was created again meanwhile.
fn statements(name: &str, last_lost: u64) -> Vec<Statement> {
    let of_log = |sql: String| Statement::new(sql).bind(name);
    let id = format!("(SELECT id FROM ev_log WHERE {IS_LOG})");
    let count = "SELECT count(*) FROM ev_event WHERE log_id = id";
    vec![
        of_log(format!("SELECT ({count}) FROM ev_log WHERE {IS_LOG}")).expect(1),
        Statement::new("DROP TRIGGER IF EXISTS ev_event_keep"),
        of_log(format!("DELETE FROM ev_event WHERE log_id = {id}")),
        Statement::new(APPEND_ONLY_TRIGGER),
        of_log(format!("DELETE FROM ev_tag WHERE log_id = {id}")),
        // Only snapshots go. A consumer without its checkpoint would silently start the new log.
        of_log(format!(
            "DELETE FROM ev_checkpoint \
             WHERE name >= 'snapshot:' || {id} || ':' AND name < 'snapshot:' || {id} || ';'"
        )),
        of_log(format!(
            "INSERT INTO ev_log(kind, name, head) SELECT '{NUMBERS}', name, max(head, ?2) \
             FROM ev_log WHERE {IS_LOG} \
             ON CONFLICT(kind, name) DO UPDATE SET head = max(head, excluded.head)"
        ))
        .bind(last_lost),
        Statement::new(CONTINUE_NUMBERS),
        // Renaming fails the appends of open handles. The head 0 stops older releases' projectors.
        of_log(format!(
            "UPDATE ev_log SET kind = '{KIND}', name = 'dropped ' || id || ': ' || name, head = 0 \
             WHERE {IS_LOG}"
        )),
    ]
}
