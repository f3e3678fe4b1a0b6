//! The operator's commands for supervised databases, which a program under `quire run` writes. The
//! setting is stored by name, so it survives a restore.

use std::sync::Arc;
use std::time::Duration;

use super::leases::Leases;
use super::{SupervisionChange, supervision_of};
use crate::member::database::Database;
use crate::member::rows::params;
use crate::member::{Alarm, Failure, Member, Release};
use crate::sqlite::Cancel;
use quire_base::{DatabaseName, Permission};
use quire_cli::api::answers::SupervisionInfo;

/// The first release whose leaders refuse SQL that writes to a supervised database.
const RELEASE: Release = Release { major: 0, minor: 18 };

const CHECK_ALERTS_EVERY: Duration = Duration::from_secs(1);

pub(crate) async fn show(
    member: &Arc<Member>,
    name: &DatabaseName,
) -> Result<SupervisionInfo, Failure> {
    let term = member.leading_term()?;
    member.existing(name).await?;
    let rows = member.databases.supervisions().await?;
    let Some(row) = rows.get(name.as_str()) else { return Ok(SupervisionInfo::default()) };

    let leases = Leases::of(member, term)?;
    let primary = row.primary.as_ref().filter(|it| leases.is_valid(name, it.supervisor));
    Ok(SupervisionInfo {
        is_on: true,
        primary: primary.map(|it| it.machine.clone()),
        since_ms: primary.map(|it| it.since_ms),
        standbys: leases.standbys(name).map(|it| it.machine.clone()).collect(),
        alert: row.alert.clone(),
    })
}

pub(crate) async fn turn_on(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    let term = member.leading_term()?;
    let database = member.open_existing(name).await?;
    member.check_release(RELEASE, "let SQL write to a supervised database").await?;
    let _slot = member.databases.take_slot_and_drain(&database, &Cancel::default()).await?;
    check_capture_off(member, &database).await?;

    let mut change = SupervisionChange::begin(member, term).await?;
    let add = "INSERT OR IGNORE INTO supervised(database) VALUES(?)";
    change.execute(add, params![name]).await?;
    change.commit().await
}

/// Fails if change data capture is on: the node sees only pages, so it would capture nothing.
pub(super) async fn check_capture_off(member: &Member, database: &Database) -> Result<(), Failure> {
    let account = member.memory().open_account();
    match member.databases.read_capture(database, &account).await? {
        None => Ok(()),
        Some(_) => Err(Failure::Refused(format!(
            "the database {0} records its changes, which a supervised one cannot: run `quire \
             changes off {0}` while it is not supervised",
            database.name()
        ))),
    }
}

/// Ends the supervision of a database. Its pages have passed no check, so they are checked like
/// those of an import.
pub(crate) async fn turn_off(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    let term = member.leading_term()?;
    let cancel = Cancel::default();
    let database = member.open_existing(name).await?;
    if !is_on(member, name).await? {
        return Ok(());
    }
    let _slot = member.databases.take_slot_and_drain(&database, &cancel).await?;
    let reader = database.reader(&member.memory().open_account(), Permission::Admin)?;
    let check = move || reader.connection.check_imported(false, &cancel);
    member.executor.scan(check).await.ok_or(Failure::NotLeader)??;
    remove(member, name, term).await
}

/// Before a drop: ends the setting, which a later database of this name would get.
pub(crate) async fn end(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    let term = member.leading_term()?;
    if is_on(member, name).await? { remove(member, name, term).await } else { Ok(()) }
}

async fn remove(member: &Arc<Member>, name: &DatabaseName, term: u64) -> Result<(), Failure> {
    let mut change = SupervisionChange::begin(member, term).await?;
    if let Some(primary) = change.rows.get(name.as_str()).and_then(|it| it.primary.as_ref())
        && Leases::of(member, term)?.is_valid(name, primary.supervisor)
    {
        return Err(Failure::Refused(format!(
            "{} has the lease of {name}: stop `quire run` on all machines first",
            primary.machine
        )));
    }
    change.execute("DELETE FROM supervised WHERE database = ?", params![name]).await?;
    Leases::of(member, term)?.forget(name);
    change.commit().await
}

/// Fails if the database is supervised. Its supervisors know it by its name.
pub(crate) async fn check_may_rename(member: &Member, name: &DatabaseName) -> Result<(), Failure> {
    if !is_on(member, name).await? {
        return Ok(());
    }
    let why = format!("the database {name} is supervised: run `quire supervised off {name}` first");
    Err(Failure::Refused(why))
}

async fn is_on(member: &Member, name: &DatabaseName) -> Result<bool, Failure> {
    member.confirm_by_quorum().await?;
    Ok(member.databases.supervisions().await?.contains_key(name.as_str()))
}

/// Asks the primary to end its program, and reserves the database for a standby.
pub(crate) async fn hand_over(
    member: &Arc<Member>,
    name: &DatabaseName,
    to: Option<&str>,
) -> Result<(), Failure> {
    let term = member.leading_term()?;
    member.existing(name).await?;
    supervision_of(&member.databases.supervisions().await?, name)?;
    if Leases::of(member, term)?.choose_successor(name, to) {
        return Ok(());
    }
    Err(Failure::Refused(match to {
        Some(machine) => format!("{machine} does not wait for {name}: start `quire run` there"),
        None => format!("no machine waits for {name}: start `quire run` on another one"),
    }))
}

pub(crate) async fn clear_alert(member: &Arc<Member>, name: &DatabaseName) -> Result<(), Failure> {
    let mut change = SupervisionChange::begin(member, member.leading_term()?).await?;
    supervision_of(&change.rows, name)?;
    let clear = "UPDATE supervised SET alert = NULL WHERE database = ?";
    change.execute(clear, params![name]).await?;
    change.commit().await
}

/// On each member: shows the stored alerts as an alarm.
pub(crate) async fn report_alerts(member: Arc<Member>) {
    loop {
        if let Ok(rows) = member.databases.supervisions().await {
            let first = rows.iter().find_map(|(name, row)| Some((name, row.alert.as_ref()?)));
            let text = first.map(|(name, alert)| {
                format!("{alert}. When you have looked, run `quire supervised clear-alert {name}`")
            });
            member.alarms().report(Alarm::Supervised, text);
        }
        tokio::time::sleep(CHECK_ALERTS_EVERY).await;
    }
}
