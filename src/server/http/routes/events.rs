//! Event logs, their consumers' checkpoints, and applications' leases: `/db/NAME/logs`,
//! `checkpoints` and `leases`. [`quire_events::http`] has their JSON and SQL.
//!
//! The leader answers. But any member serves a client that tails a log, from its own replica.
//!
//! *Invariant*: all events of one stream come from one database. After a restore the stream ends,
//! and the client's next request finds out if events were lost.

use std::sync::Arc;
use std::time::Duration;

use axum::response::IntoResponse as _;
use bytes::Bytes;
use hyper::http::StatusCode;
use quire_cli::api::answers::{RestoredLog, RestoredLogs};
use quire_events::http::{self, Call, Follower, Refusal};
use tokio::time::{Instant, sleep, timeout};

use crate::access::AccessNeed;
use crate::member::events::restores::ResumeRecords;
use crate::member::{Failure, Member};
use crate::server::admin::AdminAction;
use crate::server::client::memory::charge_result;
use crate::server::client::records::SessionRecord;
use crate::server::client::{ReplicaChoice, SessionOptions};
use crate::server::http::database::SessionDatabase;
use crate::server::http::once::RequestKey;
use crate::server::http::options::check_no_body;
use crate::server::http::output::{Output, PIECE_BYTES, respond};
use crate::server::http::problem::{EVENTS, HttpResult, JSON, Problem, json, typed};
use crate::server::http::request::{HttpRequest, QUICK_JSON_BYTES_MAX};
use quire_base::memory::Reservation;
use quire_base::{DatabaseId, DatabaseName, Permission, ReadLevel};

use super::changes::{KEEP_ALIVE_EVERY, READ_PAUSE, for_event_source, wants_events};

/// Interval of a stream's checks that this member has a leader. All streams share these checks.
const LEADER_CHECK_EVERY: Duration = Duration::from_millis(400);

/// Time limits of such a check: without contact to a leader, and with it. A distant leader needs
/// several round trips.
const LEADERLESS_MAX: Duration = Duration::from_millis(1200);
const LEADER_CHECK_MAX: Duration = Duration::from_secs(5);

/// Parses a request. It gets the name of its log, checkpoint or lease, its query and its body.
type Parse = fn(&str, &str, &[u8]) -> Result<Call, Refusal>;

pub(super) async fn list_logs(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Read, |_, _, _| Ok(Call::list_logs())).await
}

pub(super) async fn read_log(call: HttpRequest) -> HttpResult {
    if wants_events(&call) {
        return for_event_source(&call, Box::pin(open_stream(&call)).await);
    }
    serve(call, Permission::Read, |id, query, _| Call::read_log(id, query)).await
}

pub(super) async fn create_log(call: HttpRequest) -> HttpResult {
    change_without_body(call, |id, query, _| Call::create_log(id, query)).await
}

pub(super) async fn append(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Write, Call::append).await
}

pub(super) async fn drop_log(call: HttpRequest) -> HttpResult {
    let id = call.variable("id");
    let name = call.database()?;
    let what = format!("drop the event log {id:?} of");
    let act = AdminAction::on_database(name.as_str(), Permission::Admin, &what);
    call.client.require(act.need).await?;
    call.take_permit()?;
    if call.is_local() {
        return Err(Problem::local_write());
    }

    let key = RequestKey::of(&call)?;
    check_no_body(&call.head, call.read_body().await?)?;
    call.at_leader(|| async {
        call.catch_up().await?;
        let last_lost = match ResumeRecords::of(call.member(), &name) {
            Some(records) => {
                Box::pin(records.highest_earlier_number(id)).await.map_err(records_unavailable)?
            }
            None => 0,
        };
        let parsed =
            Call::drop_log(id, call.query(), last_lost).map_err(|refusal| problem(&refusal))?;
        call.client.audit(&act);
        Box::pin(answer(&call, &name, key.as_ref(), parsed)).await
    })
    .await
}

fn records_unavailable(error: anyhow::Error) -> Problem {
    Problem::unavailable("UNAVAILABLE", error)
}

/// Lists the logs that the database had when it was restored or imported.
pub(super) async fn list_restored_logs(call: HttpRequest) -> HttpResult {
    let name = call.admit_here().await?;
    let records = ResumeRecords::of(call.member(), &name).ok_or(Failure::NoDatabase(name))?;

    let mut logs = Vec::new();
    for log in records.imported_logs().await.map_err(records_unavailable)? {
        // The log may have been dropped since.
        let shared = Box::pin(records.shared_with_replaced(&log)).await.unwrap_or_default();
        logs.push(RestoredLog {
            kind: log.kind.to_string(),
            name: log.name,
            restored_head: log.head.to_string(),
            resume_after: shared.map(|position| position.to_string()),
        });
    }
    Ok(json(&RestoredLogs { logs }))
}

pub(super) async fn list_checkpoints(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Read, |_, query, _| Call::list_checkpoints(query)).await
}

pub(super) async fn load_checkpoint(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Read, |id, query, _| Call::load_checkpoint(id, query)).await
}

pub(super) async fn save_checkpoint(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Write, Call::save_checkpoint).await
}

pub(super) async fn remove_checkpoint(call: HttpRequest) -> HttpResult {
    change_without_body(call, |id, query, _| Call::remove_checkpoint(id, query)).await
}

pub(super) async fn list_leases(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Read, |_, _, _| Ok(Call::list_leases())).await
}

pub(super) async fn take_lease(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Write, |id, _, body| Call::take_lease(id, body)).await
}

pub(super) async fn renew_lease(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Write, |id, _, body| Call::renew_lease(id, body)).await
}

pub(super) async fn release_lease(call: HttpRequest) -> HttpResult {
    serve(call, Permission::Write, |id, _, body| Call::release_lease(id, body)).await
}

/// Like [`serve`], for a write that has all its arguments in the URL.
async fn change_without_body(call: HttpRequest, parse: Parse) -> HttpResult {
    call.require_role(Permission::Write).await?;
    call.take_permit()?;
    check_no_body(&call.head, call.read_body().await?)?;
    serve(call, Permission::Write, parse).await
}

/// Admits a caller with `role`, reads the body, and has the right member answer.
async fn serve(call: HttpRequest, role: Permission, parse: Parse) -> HttpResult {
    let name = call.require_role(role).await?;
    call.take_permit()?;
    if call.is_local() && role != Permission::Read {
        return Err(Problem::local_write());
    }

    let key = RequestKey::of(&call)?;
    let body = call.read_body().await?;
    let body = call.check_json(&*call.decode_if_bom(body).await?)?;
    let here = || async {
        let parsed = parse_request(&call, body.clone(), parse).await?;
        Box::pin(answer(&call, &name, key.as_ref(), parsed)).await
    };
    if call.is_local() { here().await } else { call.at_leader(here).await }
}

/// A large body is parsed on another thread, so that it holds up no socket.
async fn parse_request(call: &HttpRequest, body: Bytes, parse: Parse) -> Result<Call, Problem> {
    let is_quick = body.len() <= QUICK_JSON_BYTES_MAX;
    let request = call.clone();
    let parse = move || parse(request.variable("id"), request.query(), &body);

    let parsed = if is_quick {
        parse()
    } else {
        call.member().env().executor.blocking(parse).await.ok_or_else(Problem::not_leader)?
    };
    parsed.map_err(|refusal| problem(&refusal))
}

async fn answer(
    call: &HttpRequest,
    name: &DatabaseName,
    key: Option<&RequestKey>,
    parsed: Call,
) -> HttpResult {
    let db = SessionDatabase::open(call, name, call.session_options(), key).await?;
    let (status, mut json) = match parsed.answer(db.clone(), db.write_id()).await {
        Ok(answer) => answer,
        Err(refusal) => return refuse(call, &db, refusal).await,
    };
    json.push('\n');
    if json.len() > PIECE_BYTES {
        return EventSender::start(call, db, json, None).await;
    }
    Ok((StatusCode::from_u16(status).unwrap_or_default(), typed(JSON, json)).into_response())
}

fn problem(refusal: &Refusal) -> Problem {
    let status = StatusCode::from_u16(refusal.status).unwrap_or(StatusCode::BAD_REQUEST);
    Problem::new(status, refusal.code, &refusal.message)
}

async fn refuse(call: &HttpRequest, db: &SessionDatabase, mut refusal: Refusal) -> HttpResult {
    if let Some(problem) = db.problem_of(&refusal) {
        return Err(problem);
    }
    if let Some(lost) = &mut refusal.lost
        && let Some(records) = ResumeRecords::of(call.member(), &call.database()?)
        && let Ok(resume) = Box::pin(records.resume(lost)).await
    {
        lost.resume = resume;
    }

    // A refusal can have more fields than a problem.
    let mut response = problem(&refusal).into_response();
    *response.body_mut() = (refusal.json() + "\n").into();
    Ok(response)
}

async fn open_stream(call: &HttpRequest) -> HttpResult {
    let name = call.admit_here().await?;
    call.remove_from_session_list();
    let level = Some(ReadLevel::Local.into());
    let options =
        SessionOptions { replica: ReplicaChoice::Any, level, ..SessionOptions::default() };
    let db = SessionDatabase::open(call, &name, options, None).await?;
    let database = db.state.lock().await.json.session.database_id();

    let log = call.variable("id");
    let opened = http::follow(db.clone(), log, call.query(), call.header("last-event-id"));
    let mut follower = match opened.await {
        Ok(follower) => follower,
        Err(refusal) => return refuse(call, &db, refusal).await,
    };
    let first = follower.read().await;
    match first {
        Ok(text) => EventSender::start(call, db, text, Some((follower, database))).await,
        Err(refusal) => refuse(call, &db, refusal).await,
    }
}

/// Sends a long answer or a stream. Until the end, the request keeps its permit and its session.
struct EventSender {
    call: HttpRequest,
    db: Arc<SessionDatabase>,
    record: Arc<SessionRecord>,
    /// Memory of the text that is being sent.
    held: Reservation,
    out: Output,
}

impl EventSender {
    /// Answers with `text`. With a `follower`, then tails the log until the database is replaced.
    async fn start(
        call: &HttpRequest,
        db: Arc<SessionDatabase>,
        text: String,
        follower: Option<(Follower, DatabaseId)>,
    ) -> HttpResult {
        let (call, record) = (call.clone(), db.state.lock().await.json.session.record.clone());
        let content_type = if follower.is_some() { EVENTS } else { JSON };
        let held = record.account().empty_reservation();
        respond(content_type, move |out| {
            EventSender { call, db, record, held, out }.run(text, follower)
        })
        .await
    }

    async fn run(
        mut self,
        text: String,
        follower: Option<(Follower, DatabaseId)>,
    ) -> Result<Output, Problem> {
        let (call, record) = (self.call.clone(), self.record.clone());
        tokio::select! {
            biased;
            () = record.asked_to_end() => return Err(Problem::ended_by_operator()),
            sent = self.send(text) => sent?,
        }
        let Some((follower, database)) = follower else { return Ok(self.out) };
        // The end is no error for the client: it connects again, and is then told any reason.
        tokio::select! {
            biased;
            () = call.stopped() => {}
            () = record.asked_to_end() => {}
            () = leader_lost(call.member()) => {}
            _ = self.follow(follower, database) => {}
        }
        Ok(self.out)
    }

    async fn send(&mut self, text: String) -> Result<(), Problem> {
        self.record.begin(&format!("GET {}", self.call.head.uri.path()));
        charge_result(&mut self.held, text.capacity())?;
        self.out.bytes = text.into_bytes();
        self.out.flush().await?;
        Ok(self.held.resize(0)?)
    }

    /// Sends events until the stream must end.
    async fn follow(&mut self, mut follower: Follower, database: DatabaseId) -> Option<()> {
        let (call, db) = (self.call.clone(), self.db.clone());
        let (name, mut rules) = (call.database().ok()?, call.context().access.watch());
        let mut comments =
            tokio::time::interval_at(Instant::now() + KEEP_ALIVE_EVERY, KEEP_ALIVE_EVERY);
        loop {
            call.client.check(AccessNeed::On(name.as_str(), Permission::Read)).ok()?;
            let next_version = db.state.lock().await.json.session.watched().ok()?.next_version();
            let (began, text) = (Instant::now(), follower.read().await.ok()?);
            // After a restore, the session has switched to the new database of that name.
            if db.state.lock().await.json.session.database_id() != database {
                return None;
            }
            self.send(text).await.ok()?;
            tokio::select! {
                biased;
                () = self.out.closed() => return None,
                _ = comments.tick() => self.send(":\n\n".to_owned()).await.ok()?,
                _ = rules.changed() => {}
                () = async {}, if !follower.is_at_head() => {}
                () = next_version => {
                    if let Some(rest) = READ_PAUSE.checked_sub(began.elapsed()) {
                        sleep(rest).await;
                    }
                }
            }
        }
    }
}

/// Returns when this member no longer gets new commits. The client must then try another member.
async fn leader_lost(member: &Member) {
    loop {
        sleep(LEADER_CHECK_EVERY).await;
        let check = member.confirm_local(Some(LEADER_CHECK_EVERY));
        let is_confirmed = tokio::select! {
            biased;
            checked = timeout(LEADER_CHECK_MAX, check) => matches!(checked, Ok(Ok(()))),
            () = member.wait_without_leader(LEADERLESS_MAX) => false,
        };
        if !is_confirmed {
            return;
        }
    }
}
