//! `quire database copy`: has a member copy a database to an unused name.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use bytesize::ByteSize;
use hyper::Method;
use serde_json::json;

use super::database::{describe_grants, explain, look_up_users};
use super::sets::{SetRoles, digest_if_exists};
use crate::api::Api;
use crate::api::answers::ImportSummary;
use crate::output::table::Output;
use crate::process::{note, unless_interrupted};
use quire_base::DatabaseName;
use quire_client::Client;

/// The node answers only when the copy is done. So the timeout grows by this for each page.
const PAGE_MAX: Duration = Duration::from_millis(5);

const COPY_MAX: Duration = Duration::from_secs(120);

pub(super) async fn run(
    client: &Client,
    from: &str,
    to: &str,
    output: &mut Output<'_>,
) -> Result<()> {
    DatabaseName::new(from)?;
    DatabaseName::new(to)?;
    let digest = digest_if_exists(client, from).await.map_err(explain)?;
    let pages = digest.with_context(|| format!("there is no database {from}"))?.pages;

    // On the leader, the pages need not cross the network before they enter the log.
    let addresses = vec![client.address_in_use().await?];
    let api = Api { addresses, timeout: COPY_MAX + PAGE_MAX * u32::try_from(pages)? };
    let path = format!("/db/{from}/copy");
    let copy = async { Ok(api.call_as(Method::POST, &path, json!({ "to": to })).await) };
    let ImportSummary { bytes, version, .. } = match unless_interrupted(copy).await {
        Ok(answer) => answer?,
        Err(signal) => bail!("{signal}, but the cluster may go on to make {to}"),
    };
    let version = version.context("the answer lacks the version of the source")?;

    // The copy is made, so a closed output is no failure.
    let _ = output.line(&format!("{to}: copied version {version} of {from}, {}", ByteSize(bytes)));
    let users = look_up_users(client).await;
    SetRoles::of(&users).print_gains(&[to], None);
    let granted = describe_grants(&users, to);
    if !granted.is_empty() {
        note(format_args!(
            "note: these existed for the name {to}, and reach it: {}",
            granted.join(", ")
        ));
    }
    note(format_args!("note: later deletions and erasures in {from} do not reach {to}"));
    Ok(())
}
