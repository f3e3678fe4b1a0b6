//! `/cluster/name`: the name by which a restore tells this cluster from others.

use serde::Deserialize;
use serde_json::json;

use super::admin::act;
use crate::access::Need;
use crate::backup::history::facts;
use crate::member::naming;
use crate::server::http::problem::{Answer, json};
use crate::server::http::request::HttpRequest;
use quire_backup::owner::cluster_name;

pub(super) async fn describe(call: HttpRequest) -> Answer {
    call.client.require(Need::AnyRole).await?;
    let member = call.member();
    call.at_leader(|| async {
        member.confirm_by_quorum().await?;
        let cluster = cluster_name(member.network().cluster());
        let noted = naming::clusters(member).await?.into_iter().map(|(id, _)| id);
        let ancestors: Vec<String> = noted.filter(|id| Some(id) != cluster.as_ref()).collect();
        let name = naming::name(member).await?;
        let is_imported = match call.option("database_id").and_then(|id| id.parse().ok()) {
            Some(id) => Some(facts::is_imported(member, id).await),
            None => None,
        };
        Ok(json(&json!({
            "cluster": cluster,
            "name": name,
            "recovered_from": ancestors,
            "is_imported": is_imported,
            "has_revoked": naming::has_revoked(member).await?,
        })))
    })
    .await
}

pub(super) async fn set(call: HttpRequest) -> Answer {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Setting {
        name: String,
    }
    call.client.require(Need::ADMIN).await?;
    let Setting { name } = call.read_json().await?;
    act(&call, format!("name the cluster {name:.128?}"), || facts::set_name(call.member(), &name))
        .await
}
