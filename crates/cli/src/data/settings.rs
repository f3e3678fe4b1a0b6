//! The settings of databases: `quire database settings`, and what the commands that change one
//! share.

use anyhow::Result;
use hyper::Method;
use serde_json::Value as Json;

use super::sets::{self, Selector, TenantRun};
use crate::api::Api;
use crate::api::answers::SettingsInfo;
use crate::output::table::Output;
use quire_client::Value;

/// The names of the settings. Each is also the command that changes that setting.
const NAMES: [&str; 4] = ["concurrent", "changes", "reads", "replicas"];

impl SettingsInfo {
    pub(crate) async fn read(api: &Api, database: &str) -> Result<SettingsInfo> {
        api.get_as(&format!("/db/{database}/settings")).await
    }

    /// Returns the values in the order of [`NAMES`], as their commands write them.
    fn values(&self) -> [&str; 4] {
        let switch = |is_on| if is_on { "on" } else { "off" };
        [switch(self.concurrent), switch(self.changes), &self.reads, switch(self.replicas)]
    }

    /// Names each setting that differs from `before`, with its value before and now.
    pub(crate) fn changes_since(
        &self,
        before: &SettingsInfo,
    ) -> Vec<(&'static str, String, String)> {
        let values = before.values().into_iter().zip(self.values());
        let changed = NAMES.into_iter().zip(values).filter(|(_, (old, new))| old != new);
        changed.map(|(name, (old, new))| (name, old.to_owned(), new.to_owned())).collect()
    }
}

pub(super) async fn show(api: &Api, selector: &Selector, output: &mut Output<'_>) -> Result<()> {
    let mut rows = Vec::new();
    let add_row = |name: &str, settings: SettingsInfo| {
        let [concurrent, changes, reads, replicas] = settings.values();
        rows.push([name, concurrent, changes, reads, replicas].map(Value::from));
    };
    let read =
        for_each(api, selector, async |name| SettingsInfo::read(api, name).await, add_row).await;

    if !rows.is_empty() {
        let [concurrent, changes, reads, replicas] = NAMES;
        output.table(&["database", concurrent, changes, reads, replicas], &rows)?;
    }
    read.map(drop)
}

/// Sends one request to `/db/NAME/route` of each database. Returns the description from
/// [`for_each`], and the last answer.
pub(crate) async fn change(
    api: &Api,
    selector: &Selector,
    (method, route): (Method, &str),
    body: Json,
) -> Result<(String, Json)> {
    let send = async |name: &str| {
        api.call(method.clone(), &format!("/db/{name}/{route}"), body.clone()).await
    };
    let mut last = Json::Null;
    let databases = for_each(api, selector, send, |_, answer| last = answer).await?;
    Ok((databases, last))
}

/// Turns the setting `route` on or off. Returns the description from [`for_each`].
pub(super) async fn switch(api: &Api, on: &Selector, route: &str, is_on: bool) -> Result<String> {
    let method = if is_on { Method::PUT } else { Method::DELETE };
    Ok(change(api, on, (method, route), Json::Null).await?.0)
}

/// Runs `work` for the databases that exist now. Returns their description for a message, such as
/// `shop` or `t_* (3 databases now)`.
pub(crate) async fn for_each<T>(
    api: &Api,
    selector: &Selector,
    work: impl AsyncFn(&str) -> Result<T>,
    mut report: impl FnMut(&str, T),
) -> Result<String> {
    let set = match selector {
        Selector::One(name) => {
            report(name.as_str(), work(name.as_str()).await?);
            return Ok(name.to_string());
        }
        Selector::Set(set) => set,
    };
    let tenants = sets::list(api, set).await?;
    let names: Vec<&str> = tenants.iter().map(|it| it.name.as_str()).collect();
    if names.is_empty() {
        return Err(sets::no_match(set));
    }

    let mut round = TenantRun::new(Some(api));
    round.run(&names, work, report).await?;
    round.finish(&format!("{set}: the other databases are done"))?;
    Ok(format!("{set} ({} now)", sets::count(names.len())))
}
