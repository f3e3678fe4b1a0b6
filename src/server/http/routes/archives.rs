//! Continuous archives, and the public keys that encrypt archives and backups.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::admin::run_audited;
use crate::access::AccessNeed;
use crate::backup::history::requests::{self, Details};
use crate::backup::history::settings::{self, ArchiveRequest, sets};
use crate::member::archives;
use crate::server::http::problem::{HttpResult, Problem, json};
use crate::server::http::request::HttpRequest;
use quire_backup::owner::cluster_name;
use quire_base::{DatabaseName, DatabaseSet, InvalidDatabaseSet, Permission};
use quire_cli::api::answers::{ArchiveChange, ArchiveList, ArchiveRule, Encryption};

pub(super) async fn list(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let member = call.member();
    let only = call.option("database");
    call.at_leader(|| async {
        let statuses = requests::statuses(member, only.as_deref()).await?;
        let intervals = archives::Intervals::read(member).await?;
        let mut rules = Vec::new();
        for (pattern, target) in archives::rules(member).await?.0 {
            let (destination, keep_seconds) =
                target.map(|it| (it.destination, it.keep_ms / 1000)).unzip();
            let every_seconds = intervals.of(&pattern).as_secs();
            rules.push(ArchiveRule { pattern, destination, keep_seconds, every_seconds });
        }
        Ok(json(&ArchiveList {
            archives: statuses,
            rules,
            cluster: cluster_name(member.network().cluster()),
            requests: BTreeMap::from_iter(quire_backup::bucket::requests()),
        }))
    })
    .await
}

fn audit_line(what: &str, request: &ArchiveRequest) -> String {
    let keep = request.keep_seconds.map(|seconds| format!(" for {seconds} s")).unwrap_or_default();
    let every =
        request.every_seconds.map(|seconds| format!(" every {seconds} s")).unwrap_or_default();
    format!("archive {what} to {}{keep}{every}", request.destination)
}

pub(super) async fn turn_on(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct ArchiveBody {
        destination: String,
        keep_seconds: Option<u64>,
        every_seconds: Option<u64>,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let name = call.database()?;
    let ArchiveBody { destination, keep_seconds, every_seconds } = call.read_json().await?;
    let keeps_history = call.flag("keep_history")?;
    let request = ArchiveRequest { destination, keep_seconds, every_seconds, keeps_history };
    let add = || settings::turn_on(call.member(), &name, &request);
    run_audited(&call, audit_line(name.as_str(), &request), add).await
}

/// Returns the database set of the path, such as `t_*`, if the client may manage archives. A path
/// without one stands for all databases.
async fn admit_set(call: &HttpRequest) -> Result<DatabaseSet, Problem> {
    call.client.require(AccessNeed::ADMIN).await?;
    let set = match call.variable("set") {
        "" => Ok(DatabaseSet::all()),
        text => DatabaseSet::parse(text).and_then(|set| set.ok_or(InvalidDatabaseSet)),
    };
    set.map_err(Problem::bad_request)
}

fn in_words(set: &DatabaseSet) -> String {
    if set.is_all() { "all databases".to_owned() } else { set.to_string() }
}

pub(super) async fn add_rule(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct RuleBody {
        destination: String,
        keep_seconds: Option<u64>,
        every_seconds: Option<u64>,
        #[serde(default)]
        except: Vec<String>,
    }
    let set = admit_set(&call).await?;
    let RuleBody { destination, keep_seconds, every_seconds, except } = call.read_json().await?;
    for pattern in &except {
        set.check_part(pattern).map_err(Problem::bad_request)?;
    }

    let keeps_history = call.flag("keep_history")?;
    let request = ArchiveRequest { destination, keep_seconds, every_seconds, keeps_history };
    let add = || sets::turn_on(call.member(), &set, &request, &except);
    run_audited(&call, audit_line(&in_words(&set), &request), add).await
}

pub(super) async fn turn_off(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = call.database()?;
    let remove = || async {
        Ok(ArchiveChange {
            warning: settings::turn_off(call.member(), &name).await?,
            kept_seconds: None,
        })
    };
    run_audited(&call, format!("end the archive of {name}"), remove).await
}

pub(super) async fn end_rule(call: HttpRequest) -> HttpResult {
    let set = admit_set(&call).await?;
    let remove = || async {
        Ok(ArchiveChange {
            warning: sets::turn_off(call.member(), &set).await?,
            kept_seconds: None,
        })
    };
    let line = if set.is_all() {
        "end all archives".to_owned()
    } else {
        format!("end the archives of {set}")
    };
    run_audited(&call, line, remove).await
}

/// Returns the database of the path, if the client may read its history.
async fn admit_reader(call: &HttpRequest) -> Result<DatabaseName, Problem> {
    let system = DatabaseName::system();
    if call.database_text() == system.as_str() {
        call.client.require(AccessNeed::ADMIN).await?;
        return Ok(system);
    }
    call.client.require(AccessNeed::On(call.database_text(), Permission::Admin)).await?;
    call.database()
}

pub(super) async fn flush(call: HttpRequest) -> HttpResult {
    let name = admit_reader(&call).await?;
    call.at_leader(|| async { Ok(json(&requests::flush(call.member(), &name).await?)) }).await
}

pub(super) async fn renew(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::ADMIN).await?;
    let name = admit_reader(&call).await?;
    let renew = || requests::renew(call.member(), &name);
    run_audited(&call, format!("renew the archive of {name}"), renew).await
}

pub(super) async fn flush_set(call: HttpRequest) -> HttpResult {
    let set = admit_set(&call).await?;
    call.at_leader(|| async { Ok(json(&requests::flush_set(call.member(), &set).await?)) }).await
}

pub(super) async fn describe(call: HttpRequest) -> HttpResult {
    let name = admit_reader(&call).await?;
    let details = if !call.flag("details")? {
        Details::None
    } else if call.client.has(AccessNeed::ADMIN) {
        Details::All
    } else {
        Details::OfCurrentDatabase
    };
    call.at_leader(|| async { Ok(json(&requests::describe(call.member(), &name, details).await?)) })
        .await
}

/// Whoever may back up a database needs the keys, also from a member without a leader.
pub(super) async fn list_keys(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::AnyRole).await?;
    let member = call.member();
    let keys = async || Ok(json(&Encryption { recipients: archives::recipients(member).await? }));
    if call.option("local").is_some() {
        member.try_to_catch_up().await;
        return keys().await;
    }
    call.at_leader(|| async {
        member.confirm_by_quorum().await?;
        keys().await
    })
    .await
}

pub(super) async fn set_keys(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct KeysBody {
        recipients: Vec<String>,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let KeysBody { recipients } = call.read_json().await?;
    // A wrong key may be a private one, so the log gets none.
    let line = format!("encrypt backups and archives for {} keys", recipients.len());
    run_audited(&call, line, || settings::encrypt(call.member(), &recipients)).await
}
