//! `quire cluster name`: the name by which a restore tells this cluster from others in a place.

use anyhow::Result;
use hyper::Method;
use serde_json::{Value as Json, json};

use crate::api::Api;
use crate::api::answers::Identity;

const PATH: &str = "/cluster/name";

/// Sets the name if one is given. Returns the node's whole answer, which `--json` prints.
pub(super) async fn run(api: &Api, name: Option<&str>) -> Result<Json> {
    if let Some(name) = name {
        api.call(Method::PUT, PATH, json!({ "name": name })).await?;
    }
    api.get(PATH).await
}

pub(super) fn describe(answer: &Identity) -> String {
    let id = &answer.cluster;
    match &answer.name {
        Some(name) => format!("{name} (cluster {id})"),
        None => format!("the cluster {id} has no name"),
    }
}
