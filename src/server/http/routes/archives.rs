//! Continuous archives, and the keys for which the members encrypt.

use serde::Deserialize;
use serde_json::json;

use super::admin::act;
use crate::access::Need;
use crate::backup::history::requests;
use crate::member::archives;
use crate::server::http::problem::{Answer, json};
use crate::server::http::request::HttpRequest;
use quire_backup::owner::cluster_name;
use quire_base::Permission;

pub(super) async fn list(call: HttpRequest) -> Answer {
    call.client.require(Need::ADMIN).await?;
    call.at_leader(|| async {
        Ok(json(&json!({ "archives": requests::statuses(call.member()).await? })))
    })
    .await
}

pub(super) async fn turn_on(call: HttpRequest) -> Answer {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Setting {
        destination: String,
        keep_seconds: Option<u64>,
    }
    call.client.require(Need::ADMIN).await?;
    let (name, Setting { destination, keep_seconds }) = (call.database()?, call.read_json().await?);
    let add = || async {
        Ok(
            json!({ "warning": requests::turn_on(call.member(), &name, &destination, keep_seconds).await? }),
        )
    };
    let keep = keep_seconds.map(|seconds| format!(" for {seconds} s")).unwrap_or_default();
    act(&call, format!("archive {name} to {destination}{keep}"), add).await
}

pub(super) async fn turn_off(call: HttpRequest) -> Answer {
    call.client.require(Need::ADMIN).await?;
    let name = call.database()?;
    let remove =
        || async { Ok(json!({ "warning": requests::turn_off(call.member(), &name).await? })) };
    act(&call, format!("end the archive of {name}"), remove).await
}

pub(super) async fn flush(call: HttpRequest) -> Answer {
    call.client.require(Need::On(call.database_text(), Permission::Admin)).await?;
    let (name, member) = (call.database()?, call.member());
    call.at_leader(|| async {
        let destinations = requests::flush(member, &name).await?;
        Ok(json(&json!({ "destinations": destinations, "cluster": cluster_name(member.network().cluster()) })))
    })
    .await
}

pub(super) async fn describe(call: HttpRequest) -> Answer {
    call.client.require(Need::On(call.database_text(), Permission::Admin)).await?;
    let name = call.database()?;
    call.at_leader(|| async { Ok(json(&json!(requests::summary(call.member(), &name).await?))) })
        .await
}

pub(super) async fn list_keys(call: HttpRequest) -> Answer {
    call.client.require(Need::ADMIN).await?;
    call.at_leader(|| async {
        call.member().confirm_by_quorum().await?;
        Ok(json(&json!({ "recipients": archives::recipients(call.member()).await? })))
    })
    .await
}

pub(super) async fn set_keys(call: HttpRequest) -> Answer {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Keys {
        recipients: Vec<String>,
    }
    call.client.require(Need::ADMIN).await?;
    let Keys { recipients } = call.read_json().await?;
    // A wrong key may be a private one, so the log gets none.
    let line = format!("encrypt backups and archives for {} keys", recipients.len());
    act(&call, line, || requests::encrypt(call.member(), &recipients)).await
}
