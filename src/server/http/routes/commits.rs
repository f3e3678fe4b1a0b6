//! `/db/NAME/commits`: the archived commits of a database, and the rows that they have changed.

use crate::backup::history::commits::{self, ChangeKind, CommitFilter, CommitQuery};
use crate::server::http::problem::{HttpResult, Problem, json};
use crate::server::http::request::HttpRequest;
use quire_base::{DatabaseName, Permission};

pub(super) async fn list(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    let wanted = match (call.option("until"), call.option("around_ms")) {
        (None, None) => CommitQuery::Until(u64::MAX),
        (Some(version), None) => CommitQuery::Until(number("until", &version)?),
        (None, Some(time)) => CommitQuery::Around { ms: number("around_ms", &time)? },
        _ => return Err(Problem::bad_request("give either until or around_ms")),
    };
    answer(&call, &name, wanted, filter_of(&call)?.as_ref()).await
}

fn filter_of(call: &HttpRequest) -> Result<Option<CommitFilter>, Problem> {
    let bad = |why| Err(Problem::bad_request(why));
    let rows_min = call.option("rows").map(|rows| number("rows", &rows)).transpose()?;
    let change = match call.option("change").as_deref() {
        None => None,
        Some("inserted") => Some(ChangeKind::Inserted),
        Some("updated") => Some(ChangeKind::Updated),
        Some("deleted") => Some(ChangeKind::Deleted),
        Some(_) => return bad("change must be inserted, updated or deleted"),
    };
    let Some(table) = call.option("table") else {
        let is_narrowed = rows_min.is_some() || change.is_some();
        return if is_narrowed { bad("rows and change need a table") } else { Ok(None) };
    };
    Ok(Some(CommitFilter { table: table.to_string(), change, rows_min: rows_min.unwrap_or(1) }))
}

pub(super) async fn show(call: HttpRequest) -> HttpResult {
    let name = call.require_role(Permission::Admin).await?;
    answer(&call, &name, CommitQuery::RowsOf(number("a version", call.variable("id"))?), None).await
}

fn number(what: &str, text: &str) -> Result<u64, Problem> {
    text.parse().map_err(|_| Problem::bad_request(format!("{what} must be a whole number")))
}

async fn answer(
    call: &HttpRequest,
    name: &DatabaseName,
    wanted: CommitQuery,
    filter: Option<&CommitFilter>,
) -> HttpResult {
    let list = || async { Ok(json(&commits::list(call.member(), name, wanted, filter).await?)) };
    call.at_leader(list).await
}
