//! Alarms: lasting failures of background tasks, which an operator must know about.
//!
//! *Invariant*: an alarm shows in `quire health`, in `/cluster` and in `quire_concerns` until the
//! task that reported it withdraws it.

use std::collections::BTreeMap;

use parking_lot::Mutex;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Alarm {
    /// The cluster lacks writes that it has acknowledged.
    LostWrites,
    /// Checkpoints fail, so the log grows.
    Checkpoints,
    /// A backup schedule fails.
    Backups,
    /// A continuous archive fails, lags, or has a gap.
    Archive,
    /// All voters run on copied data directories, so no backup or archive file is deleted.
    Copied,
    /// A certificate is not valid, or its new file was refused.
    Certificates,
    /// The SQLite of a member lacks the preupdate hook.
    Build,
    /// A member runs a release that is too old.
    Release,
    /// A member does not answer the leader.
    Members,
    /// The disk of another member is stalled.
    MemberDisks,
    /// The database file of a program under `quire run` had pages that the cluster lacks.
    Supervised,
}

impl Alarm {
    pub(crate) const ALL: [Alarm; 11] = [
        Alarm::LostWrites,
        Alarm::Checkpoints,
        Alarm::Backups,
        Alarm::Archive,
        Alarm::Copied,
        Alarm::Certificates,
        Alarm::Build,
        Alarm::Release,
        Alarm::Members,
        Alarm::MemberDisks,
        Alarm::Supervised,
    ];

    /// Label in the metrics.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Alarm::LostWrites => "lost_writes",
            Alarm::Checkpoints => "checkpoints",
            Alarm::Backups => "backups",
            Alarm::Archive => "archive",
            Alarm::Copied => "copied",
            Alarm::Certificates => "certificates",
            Alarm::Build => "build",
            Alarm::Release => "release",
            Alarm::Members => "members",
            Alarm::MemberDisks => "member_disks",
            Alarm::Supervised => "supervised",
        }
    }

    /// True if the node fails its health checks. The other alarms are warnings: a bucket that is
    /// down must not make an orchestrator take every member out of service.
    fn is_unhealthy(self) -> bool {
        matches!(self, Alarm::LostWrites | Alarm::Checkpoints)
    }
}

#[derive(Debug)]
struct ActiveAlarm {
    text: String,
    is_unhealthy: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Alarms(Mutex<BTreeMap<Alarm, ActiveAlarm>>);

impl Alarms {
    /// Sets the text of an alarm: what failed, why, and what to do. `None` withdraws it.
    pub(crate) fn report(&self, alarm: Alarm, text: Option<String>) {
        let mut all = self.0.lock();
        match text {
            Some(text) => {
                all.insert(alarm, ActiveAlarm { text, is_unhealthy: alarm.is_unhealthy() })
            }
            None => all.remove(&alarm),
        };
    }

    /// Like [`Alarms::report`], but the node stays healthy, whatever the kind of alarm.
    pub(crate) fn warn(&self, alarm: Alarm, text: String) {
        self.0.lock().insert(alarm, ActiveAlarm { text, is_unhealthy: false });
    }

    pub(crate) fn has(&self, alarm: Alarm) -> bool {
        self.0.lock().contains_key(&alarm)
    }

    pub(crate) fn text(&self, alarm: Alarm) -> Option<String> {
        self.0.lock().get(&alarm).map(|it| it.text.clone())
    }

    /// Returns the gravest alarm that makes the node unhealthy.
    pub(crate) fn failure(&self) -> Option<String> {
        self.0.lock().values().find(|it| it.is_unhealthy).map(|it| it.text.clone())
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.0.lock().values().filter(|it| !it.is_unhealthy).map(|it| it.text.clone()).collect()
    }

    /// Like [`Alarms::warnings`], for a caller that may not read all databases.
    pub(crate) fn warnings_without_names(&self) -> Vec<String> {
        let all = self.0.lock();
        let warnings = all.iter().filter(|(_, it)| !it.is_unhealthy);
        let text = |(alarm, it): (&Alarm, &ActiveAlarm)| match alarm {
            Alarm::Backups => "a backup schedule fails".to_owned(),
            Alarm::Archive => "an archive fails, lags or has a gap".to_owned(),
            Alarm::Supervised => "a supervised database has an alert".to_owned(),
            _ => it.text.clone(),
        };
        warnings.map(text).collect()
    }
}
