//! Makes a supervisor the primary of its databases, extends its lease, and ends it.

use std::sync::Arc;

use rusqlite::ffi;

use super::leases::{Leases, TermLeases};
use super::setting::check_capture_off;
use super::{SupervisionChange, committed, fenced, is_primary, supervision_of};
use crate::member::databases::supervised::Supervisions;
use crate::member::rows::params;
use crate::member::{Failure, Member};
use crate::sqlite::{Cancel, SqlError};
use quire_base::{DatabaseName, millis};
use quire_client::wire::supervisor::SupervisorResponse;

/// Most characters of a machine name and of an alert that the cluster keeps.
const MACHINE_CHARS_MAX: usize = 64;
const ALERT_CHARS_MAX: usize = 500;

/// Makes `supervisor` the primary of all the databases, or of none.
pub(crate) async fn acquire(
    member: &Arc<Member>,
    supervisor: u64,
    names: &[DatabaseName],
    machine: &str,
) -> Result<SupervisorResponse, Failure> {
    let term = member.leading_term()?;
    let machine = one_line(machine, MACHINE_CHARS_MAX);

    // A standby polls often, so refuse it without taking the write slot from the primary.
    let rows = member.databases.supervisions().await?;
    if names.iter().all(|name| rows.contains_key(name.as_str())) {
        let mut leases = Leases::of(member, term)?;
        names.iter().for_each(|name| leases.record_standby(name, supervisor, &machine));
        check_free(&leases, &rows, supervisor, names)?;
    }

    // Once we hold the write slots, each commit of the old primary is applied or will be refused.
    let mut databases = Vec::new();
    for name in names {
        databases.push(member.open_existing(name).await?);
    }
    let mut by_id = databases.clone();
    by_id.sort_by_key(|database| database.store().id());
    by_id.dedup_by_key(|database| database.store().id());
    let mut slots = Vec::new();
    for database in &by_id {
        slots.push(member.databases.take_slot_and_drain(database, &Cancel::default()).await?);
        check_capture_off(member, database).await?;
    }

    let mut change = SupervisionChange::begin(member, term).await?;
    {
        let mut leases = Leases::of(member, term)?;
        check_free(&leases, &change.rows, supervisor, names)?;
        names.iter().for_each(|name| leases.extend(name, supervisor));
    }
    let since_ms = millis(member.env().clock.unix());
    for name in names {
        let set = "UPDATE supervised SET supervisor = ?, machine = ?, since_ms = ? \
                   WHERE database = ?";
        change.execute(set, params![supervisor, machine, since_ms, name]).await?;
    }
    change.commit().await?;

    names.iter().for_each(|name| tracing::info!(database = %name, machine, "a new primary"));
    let databases = databases.iter().map(|database| committed(database.store())).collect();
    Ok(SupervisorResponse { must_hand_over: false, databases })
}

fn check_free(
    leases: &TermLeases,
    rows: &Supervisions,
    supervisor: u64,
    names: &[DatabaseName],
) -> Result<(), Failure> {
    for name in names {
        let why = match &supervision_of(rows, name)?.primary {
            // This is a retry of a request that has succeeded.
            Some(primary) if primary.supervisor == supervisor => continue,
            Some(primary) if leases.is_valid(name, primary.supervisor) => {
                format!("{} has the lease of {name}", primary.machine)
            }
            _ if leases.successor(name).is_some_and(|it| it != supervisor) => {
                format!("{name} is being handed over to another machine")
            }
            _ => continue,
        };
        return Err(SqlError::new(ffi::SQLITE_BUSY, &why).into());
    }
    Ok(())
}

/// Renews the lease. A quorum confirms this leader after the request has arrived. So each later
/// leader begins its term, and with it the lease, after the supervisor has sent the request.
pub(crate) async fn renew(
    member: &Arc<Member>,
    supervisor: u64,
    names: &[DatabaseName],
) -> Result<SupervisorResponse, Failure> {
    let term = member.leading_term()?;
    member.confirm_by_quorum().await?;
    let rows = member.databases.supervisions().await?;

    let mut answer = SupervisorResponse::default();
    let mut leases = Leases::of(member, term)?;
    for name in names {
        let store = member.catalog().by_name(name);
        let store = store.ok_or_else(|| Failure::NoDatabase(name.clone()))?;
        supervision_of(&rows, name)?;
        answer.databases.push(committed(&store));
        answer.must_hand_over |= leases.successor(name).is_some();
    }
    let is_lost =
        |name: &&_| !is_primary(&rows, name, supervisor) || !leases.is_valid(name, supervisor);
    if let Some(name) = names.iter().find(is_lost) {
        return Err(fenced(&format!("this machine has lost the lease of {name}")));
    }
    names.iter().for_each(|name| leases.extend(name, supervisor));
    Ok(answer)
}

/// Lets the next supervisor take the databases at once.
pub(crate) async fn release(
    member: &Arc<Member>,
    supervisor: u64,
    names: &[DatabaseName],
    alert: &str,
) -> Result<SupervisorResponse, Failure> {
    let mut change = SupervisionChange::begin(member, member.leading_term()?).await?;
    let alert = one_line(alert, ALERT_CHARS_MAX);
    for name in names {
        let clear = "UPDATE supervised SET supervisor = NULL, machine = NULL, since_ms = NULL, \
                     alert = coalesce(nullif(?, ''), alert) WHERE database = ? AND supervisor = ?";
        change.execute(clear, params![alert, name, supervisor]).await?;
    }
    change.commit().await.map(|()| SupervisorResponse::default())
}

fn one_line(text: &str, chars_max: usize) -> String {
    text.chars().filter(|it| !it.is_control()).take(chars_max).collect()
}
