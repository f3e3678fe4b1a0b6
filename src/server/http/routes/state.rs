//! The state of this node: health, members, metrics and slow statements.
//!
//! *Invariant*: without `?leader`, every answer is this node's own, and needs no leader.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use axum::Extension;
use axum::response::Response;
use hyper::http::{HeaderValue, StatusCode, Uri};
use serde_json::json;

use crate::access::{ALL, AccessNeed};
use crate::backup::{history, schedule};
use crate::member::{Alarm, Member};
use crate::metrics::{Gauge, Series, series};
use crate::server::client::Client;
use crate::server::context::ConnectionContext;
use crate::server::http::options;
use crate::server::http::problem::{HttpResult, JSON, json, typed};
use crate::server::http::relay::forward;
use crate::server::http::request::{HttpRequest, RequestSource};
use crate::server::net::accepted::CallerOrigin;
use quire_base::{DatabaseName, NodeId, Permission, ReadLevel, address};
use quire_cli::api::answers::{self, ClusterState, RoleTargets, SlowStatements};
use quire_client::wire::CLUSTER_HEADER;

pub(super) const VERSION: &str = env!("CARGO_PKG_VERSION");

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Number of databases that have a series of their own. The others share [`OTHER`].
const DATABASE_SERIES_MAX: usize = 100;

/// Label of the series that has the worst value of all databases without one of their own.
const OTHER: &str = "other";

/// Returns the label of a database for `client`, who learns only the names that it may read.
pub(super) fn label_of<'a>(client: &Client, database: &'a str) -> &'a str {
    let is_own = database == DatabaseName::system().as_str();
    if is_own || client.has(AccessNeed::On(database, Permission::Read)) { database } else { OTHER }
}

pub(super) async fn ok() -> HttpResult {
    Ok(typed("text/plain", "ok\n"))
}

/// Answers a probe. A member that asks also learns that this node honours its request ids.
pub(super) async fn live(Extension(arrival): Extension<RequestSource>) -> HttpResult {
    let mut response = with_cluster(&arrival.connection.services.context, ok().await?);
    if arrival.connection.origin == CallerOrigin::Member {
        response.headers_mut().insert(forward::HONOURS_IDS_HEADER, 1.into());
        response.headers_mut().insert(forward::HRANA_KEYS_HEADER, 1.into());
    }
    Ok(response)
}

/// Answers a probe. It is no [`HttpRequest`], because a probe may use any host name and plain text.
pub(super) async fn ready(Extension(arrival): Extension<RequestSource>, uri: Uri) -> HttpResult {
    let context = &*arrival.connection.services.context;
    let must_lead = options::flag(&uri, "leader")?;
    // Some proxies cannot retry a request that hangs at a frozen leader, but a follower can.
    let must_follow = options::flag(&uri, "follower")?;
    let wrong_role = || match context.member.leading_term() {
        Ok(_) => must_follow.then(|| "this node leads".into()),
        Err(_) => must_lead.then(|| "this node does not lead".into()),
    };
    let why = if options::flag(&uri, "rollout")? {
        why_no_rollout(context, options::flag(&uri, "own")?).await
    } else {
        why_not_ready(context)
    };
    let Some(why) = why.or_else(wrong_role) else { return Ok(with_cluster(context, ok().await?)) };
    let mut response = typed("text/plain", format!("unavailable: {why}\n"));
    *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    Ok(with_cluster(context, response))
}

/// Adds the cluster's id, so that a client can check it before it sends a token or a request.
fn with_cluster(context: &ConnectionContext, mut response: Response) -> Response {
    let name = quire_backup::owner::cluster_name(context.member.network().cluster());
    if let Some(Ok(name)) = name.map(HeaderValue::try_from) {
        response.headers_mut().insert(CLUSTER_HEADER, name);
    }
    response
}

/// Returns why the next member must not be restarted yet.
async fn why_no_rollout(context: &ConnectionContext, is_own: bool) -> Option<String> {
    let outage = context.member.outage();
    if outage.as_ref().is_some_and(|outage| outage.needs_restarts()) {
        return None;
    }
    // A probe that also routes clients must not fail on all nodes because one disk has stalled.
    let of_others = || context.member.why_no_restarts().filter(|_| !is_own);
    let why = context.member.why_not_rolled_out().await;
    let why = why.or_else(|| why_no_rules(context)).or_else(of_others)?;
    Some(why + &outage.and_then(|outage| outage.advice_for_kubernetes()).unwrap_or_default())
}

fn why_not_ready(context: &ConnectionContext) -> Option<String> {
    let status = context.member.status();
    let no_leader =
        || context.member.leadership().leader.is_none().then(|| "it knows no leader".into());
    let own = || context.member.why_out_of_service();
    status.why.or_else(own).or_else(no_leader).or_else(|| why_no_rules(context))
}

/// Returns the leader that this node names, unless it knows that this leader has no quorum.
fn known_leader(member: &Member) -> Option<NodeId> {
    let (leader, _) = member.leadership().leader?;
    member.status().why.is_none().then_some(leader)
}

fn why_no_rules(context: &ConnectionContext) -> Option<String> {
    context.access.rules().is_outdated().then(|| "it does not know the users yet".into())
}

pub(super) async fn openapi() -> HttpResult {
    Ok(typed(JSON, include_str!("../openapi.json")))
}

pub(super) async fn version(call: HttpRequest) -> HttpResult {
    call.client.require_before_token().await?;
    Ok(json(&json!({ "quire": VERSION, "sqlite": rusqlite::version(), "hrana": [1, 2, 3] })))
}

/// Answers with `here`: on this node, or with `?leader` on the leader.
pub(super) async fn here_or_at_leader<F: Future<Output = HttpResult>>(
    call: &HttpRequest,
    here: impl Fn() -> F,
) -> HttpResult {
    call.client.require(AccessNeed::AnyRole).await?;
    if call.flag("leader")? { call.at_leader(here).await } else { here().await }
}

pub(super) async fn cluster(call: HttpRequest) -> HttpResult {
    here_or_at_leader(&call, || async { Ok(json(&describe_cluster(&call.client))) }).await
}

fn describe_cluster(client: &Client) -> ClusterState {
    let context = &*client.context;
    let sees_all = client.has(AccessNeed::On(ALL, Permission::Read));
    let alarms = context.member.alarms();
    let warnings = if sees_all { alarms.warnings() } else { alarms.warnings_without_names() };

    let (status, leads) = (context.member.status(), context.member.leading_term().is_ok());
    let answer_ages = context.member.core().answer_ages();
    let member = |it: &crate::member::diagnosis::MemberStatus| {
        let silent_for =
            answer_ages.iter().find(|(id, _)| leads && **id == it.id).and_then(|it| *it.1);
        answers::MemberSummary {
            id: it.id,
            address: address::for_clients(&it.address).to_owned(),
            role: it.role.to_string(),
            lag_entries: it.behind,
            answered_seconds: silent_for.map(|silent_for| silent_for.as_secs_f64()),
        }
    };
    let roles = &context.member.config().roles;
    let secret = context.tls.as_ref().and_then(|tls| tls.secret());
    ClusterState {
        node: context.member.id(),
        cluster: quire_backup::owner::cluster_name(context.member.network().cluster()),
        term: status.term,
        leader: known_leader(&context.member),
        members: status.members.iter().map(member).collect(),
        trouble: why_not_ready(context).or(status.wrong.clone()),
        warnings,
        unreachable: alarms.text(Alarm::Members),
        roles: RoleTargets {
            automatic: roles.automatic,
            voters: roles.voters as usize,
            standbys: roles.standbys as usize,
        },
        access: context.access.rules().access(),
        authorities: secret.map(|secret| secret.fingerprints()).unwrap_or_default(),
        disk_free_bytes: context.member.catalog().room().bytes_above_reserve(),
    }
}

pub(super) async fn slow(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let timing = &call.context().sessions.timing;
    let here = || async { Ok(json(&SlowStatements { statements: timing.slow() })) };
    here_or_at_leader(&call, here).await
}

pub(super) async fn metrics(call: HttpRequest) -> HttpResult {
    here_or_at_leader(&call, || scrape(&call)).await
}

async fn scrape(call: &HttpRequest) -> HttpResult {
    let client = &call.client;
    let context = &*client.context;

    // Without a leader, a node that has just started cannot read. The other metrics must not wait.
    let backups = tokio::time::timeout(std::time::Duration::from_secs(1), last_backups(client));
    let backups = backups.await.unwrap_or_default();
    let lags = call.services().event_lags.lock().await.refresh(&context.member).await;
    // One scrape at a time: each clears and fills the series of gauges.
    static SCRAPING: parking_lot::Mutex<()> = parking_lot::Mutex::new(());
    let _scraping = SCRAPING.lock();
    let metrics = context.member.metrics();
    let successes = backups.iter().map(|(database, times)| (database, times.succeeded));
    set_all(&metrics.backup_last_success_timestamp_seconds, "database", successes);
    let due = backups.iter().map(|(database, times)| (database, times.due));
    set_all(&metrics.backup_due_timestamp_seconds, "database", due);
    set_consensus(context);
    set_node(context);
    set_archives(client);
    super::event_metrics::set(client, &lags);
    Ok(typed(OPENMETRICS, metrics.text()))
}

/// Replaces all series of a gauge with one label.
fn set_all<L: ToString>(
    gauges: &Series<Gauge>,
    label: &'static str,
    all: impl IntoIterator<Item = (L, f64)>,
) {
    gauges.clear();
    for (value, number) in all {
        series(gauges, &[(label, &value.to_string())]).set(number);
    }
}

fn set_consensus(context: &ConnectionContext) {
    let (member, metrics) = (&context.member, context.member.metrics());
    let (core, entries) = (member.core(), |last: Option<u64>| last.map_or(0, |index| index + 1));
    let applied = entries(core.applied_index());
    let committed = entries(core.committed_index()).max(applied);
    metrics.proposals_applied.inner().store(applied, Ordering::Relaxed);
    metrics.proposals_committed.inner().store(committed, Ordering::Relaxed);
    metrics.proposals_pending.set(entries(core.progress().0).saturating_sub(committed) as f64);
    metrics.apply_lag_entries.set((committed - applied) as f64);

    let leader = known_leader(member);
    metrics.is_leader.set(f64::from(leader == Some(member.id())));
    metrics.has_leader.set(f64::from(leader.is_some()));
    metrics.writes_blocked.set(f64::from(member.are_writes_blocked()));

    // A leader without a quorum still reports who is missing. A stalled one may have handed over.
    let is_elected = core.leads_in().is_some() && member.own_stall().is_none();
    let leads = is_elected || member.leading_term().is_ok();
    let lags = core.lags().into_iter().filter(|_| leads);
    set_all(&metrics.member_lag_entries, "node", lags.map(|(id, lag)| (id, lag as f64)));
    let answer_ages = core.answer_ages().into_iter().filter(|(id, _)| leads && *id != member.id());
    let seconds = |(id, time): (_, Option<std::time::Duration>)| {
        (id, time.map_or(f64::MAX, |it| it.as_secs_f64()))
    };
    set_all(&metrics.member_answered_seconds, "node", answer_ages.map(seconds));
}

fn set_node(context: &ConnectionContext) {
    let (member, metrics) = (&context.member, context.member.metrics());
    set_all(&metrics.build_info, "version", [(VERSION, 1.0)]);
    metrics.ready.set(f64::from(why_not_ready(context).is_none()));
    let alarms = Alarm::ALL.map(|it| (it.name(), f64::from(member.alarms().has(it))));
    set_all(&metrics.concerns, "kind", alarms);
    let (in_memory, in_files) = member.catalog().overlay_usage();
    metrics.pages_overlay_bytes.set((in_memory + in_files) as f64);
    metrics.disk_free_bytes.set(member.catalog().room().bytes_above_reserve() as f64);
    metrics.disk_stalled.set(f64::from(member.own_stall().is_some()));
    let memory = [("used", member.memory().used_bytes()), ("limit", member.memory().bytes_max())];
    set_all(&metrics.memory_bytes, "account", memory.map(|(name, bytes)| (name, bytes as f64)));
    let (sessions, transactions) = context.sessions.counts();
    metrics.sessions.set(sessions as f64);
    metrics.transactions_open.set(transactions as f64);
    let expiries = context.tls.iter().flat_map(|tls| tls.expiries());
    let expiries = expiries.map(|(name, end)| (name, end as f64));
    set_all(&metrics.tls_certificate_expiry_seconds, "use", expiries);
}

fn set_archives(client: &Client) {
    let member = client.member();
    let mut archives = history::status::all(member);
    archives.retain(|it| !it.is_dropped);

    // A database may have several archives. A healthy one must not hide one that lags.
    let mut lags = BTreeMap::<&str, f64>::new();
    let mut gaps = BTreeMap::<&str, f64>::new();
    for archive in &archives {
        let label = label_of(client, &archive.database);
        let lag = lags.entry(label).or_default();
        *lag = lag.max(history::status::unexpected_lag_seconds(archive));
        *gaps.entry(label).or_default() += archive.gaps.len() as f64;
    }
    set_all(&member.metrics().archive_lag_seconds, "database", lags);
    set_all(&member.metrics().archive_gaps, "database", gaps);
}

/// Unix times of a database's last and next backup: the earliest, if it has several schedules.
struct BackupTimes {
    succeeded: f64,
    due: f64,
}

async fn last_backups(client: &Client) -> BTreeMap<String, BackupTimes> {
    let mut all = BTreeMap::new();
    for status in schedule::read(client.member(), ReadLevel::Local).await.unwrap_or_default() {
        if schedule::lacks_database(client.member(), &status.schedule) {
            continue;
        }
        let name = status.schedule.database.to_string();
        let name = label_of(client, &name);
        let has_room = all.len() < DATABASE_SERIES_MAX || all.contains_key(name);
        let label = if has_room { name } else { OTHER }.to_owned();

        let succeeded = status.succeeded_ms as f64 / 1000.0;
        let due = succeeded + status.schedule.every_ms as f64 / 1000.0;
        let times = all.entry(label).or_insert(BackupTimes { succeeded, due });
        times.succeeded = times.succeeded.min(succeeded);
        times.due = times.due.min(due);
    }
    all
}
