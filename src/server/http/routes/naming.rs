//! `/cluster/name` and `/cluster/predecessors`: how a restore tells this cluster from others.

use serde::Deserialize;

use super::admin::run_audited;
use crate::access::AccessNeed;
use crate::backup::history::manifest;
use crate::backup::history::origin::Provenance;
use crate::member::cluster_info;
use crate::server::http::problem::{HttpResult, json};
use crate::server::http::request::HttpRequest;
use quire_backup::history::Predecessor;
use quire_backup::owner::cluster_name;
use quire_cli::api::answers::ClusterIdentity;

pub(super) async fn describe(call: HttpRequest) -> HttpResult {
    call.client.require(AccessNeed::AnyRole).await?;
    let member = call.member();
    call.at_leader(|| async {
        member.confirm_by_quorum().await?;
        let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
        let name = cluster_info::name(member).await?;
        let provenance = match call.option("database_id").and_then(|id| id.parse().ok()) {
            Some(id) => Some(Provenance::of(member, id).await?),
            None => None,
        };
        Ok(json(&ClusterIdentity {
            cluster,
            name,
            recovered_from: cluster_info::recovered_from(member).await?,
            restored_from: cluster_info::predecessors(member).await?,
            is_imported: provenance.as_ref().map(Provenance::is_imported),
            lineage: provenance.and_then(|it| it.lineage),
            has_revoked: cluster_info::has_revoked(member).await?,
        }))
    })
    .await
}

pub(super) async fn set(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct NameBody {
        name: String,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let NameBody { name } = call.read_json().await?;
    run_audited(&call, format!("name the cluster {name:.128?}"), || {
        manifest::set_name(call.member(), &name)
    })
    .await
}

pub(super) async fn add_predecessors(call: HttpRequest) -> HttpResult {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct PredecessorsBody {
        predecessors: Vec<Predecessor>,
    }
    call.client.require(AccessNeed::ADMIN).await?;
    let PredecessorsBody { predecessors } = call.read_json().await?;
    let line = "note the clusters that this one was restored from".to_owned();
    run_audited(&call, line, || manifest::record_predecessors(call.member(), &predecessors)).await
}
