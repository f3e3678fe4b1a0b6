//! Members that lack SQLite's preupdate hook. As the leader, such a member refuses writes to a
//! database with change data capture.
//!
//! A member without the hook tells all others so, every few seconds. Other members send nothing,
//! unless an operator turns capture on. A member that refuses [`PeerQuestion::Build`] is ignored.
//!
//! *Invariant*: there is at most one report for each member, and each report expires.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::member::{Alarm, Failure, Shared};
use crate::raft::messages::PeerQuestion;
use crate::sqlite::preupdate;
use quire_base::{DatabaseName, MemberInfo, NodeId};

const REPORT_EVERY: Duration = Duration::from_secs(3);

/// Time after which a report that was not repeated is dropped.
const REPORT_VALID_FOR: Duration = Duration::from_secs(15);

const ANSWER_MAX: Duration = Duration::from_secs(1);

/// First byte of the report of a member without the hook.
const LACKS_HOOK: u8 = 1;

const ADVICE: &str = "build such a node with the hook, as docs/changes.md describes";

/// Encodes the report of a member without the hook. `with_capture` is a database with capture on.
fn encode(with_capture: Option<&DatabaseName>) -> Bytes {
    [&[LACKS_HOOK], with_capture.map_or("", DatabaseName::as_str).as_bytes()].concat().into()
}

/// Reports of the members without the hook, each with its time on the monotonic clock.
#[derive(Default)]
struct Reports(BTreeMap<NodeId, (Option<DatabaseName>, Duration)>);

impl Reports {
    fn record(&mut self, id: NodeId, report: &[u8], now: Duration) {
        match report.split_first() {
            Some((&LACKS_HOOK, name)) => {
                let name = str::from_utf8(name).ok().and_then(|it| DatabaseName::new(it).ok());
                self.0.insert(id, (name, now))
            }
            _ => self.0.remove(&id),
        };
    }

    fn expire(&mut self, now: Duration) {
        self.0.retain(|_, (_, at)| now.saturating_sub(*at) < REPORT_VALID_FOR);
    }

    fn alarm(&self) -> Option<String> {
        let name = self.0.values().find_map(|(name, _)| name.as_ref())?;
        let ids: Vec<_> = self.0.keys().collect();
        Some(format!(
            "the nodes {ids:?} lack SQLite's preupdate hook, and the database {name} records its \
             changes: writes to it fail while one of them leads; {ADVICE}"
        ))
    }
}

pub(crate) struct Builds {
    shared: Arc<Shared>,
    reports: Mutex<Reports>,
    /// Wakes the task that updates the alarm.
    reported: Notify,
}

impl Builds {
    pub(crate) fn new(shared: Arc<Shared>) -> Builds {
        Builds { shared, reports: Mutex::default(), reported: Notify::new() }
    }

    /// Tells all members that this one lacks the hook. `with_capture` is a database with capture
    /// on.
    pub(crate) async fn report_missing_hook(&self, with_capture: Option<&DatabaseName>) {
        self.record_report(self.shared.id, &encode(with_capture));
        self.exchange_builds().await;
    }

    /// Updates [`Alarm::Build`], and waits until the next update is due.
    pub(crate) async fn update_alarm(&self) {
        let (alarm, has_reports) = {
            let mut reports = self.reports.lock();
            reports.expire(self.shared.now());
            (reports.alarm(), !reports.0.is_empty())
        };
        if alarm != self.shared.alarms.text(Alarm::Build) {
            if let Some(text) = &alarm {
                tracing::warn!("{text}");
            }
            self.shared.alarms.report(Alarm::Build, alarm);
        }
        if has_reports || !preupdate::IS_BUILT_IN {
            tokio::time::sleep(REPORT_EVERY).await;
        } else {
            self.reported.notified().await;
        }
    }

    /// Answers [`PeerQuestion::Build`] with this member's own report.
    pub(crate) fn answer_build(&self, from: NodeId, report: &[u8]) -> Bytes {
        self.record_report(from, report);
        self.own_build()
    }

    /// Fails if a voter is known to lack the hook.
    pub(crate) async fn check_voters_have_hook(&self) -> Result<(), Failure> {
        self.record_report(self.shared.id, &self.own_build());
        self.exchange_builds().await;
        let mut ids = self.shared.voters();
        ids.retain(|id| self.reports.lock().0.contains_key(id));
        if ids.is_empty() {
            return Ok(());
        }
        Err(Failure::Refused(format!(
            "the voters {ids:?} lack SQLite's preupdate hook, so they cannot record changes when \
             they lead: {ADVICE}"
        )))
    }

    fn own_build(&self) -> Bytes {
        if preupdate::IS_BUILT_IN {
            return Bytes::new();
        }
        encode(self.reports.lock().0.get(&self.shared.id).and_then(|(name, _)| name.as_ref()))
    }

    fn record_report(&self, id: NodeId, report: &[u8]) {
        if self.shared.find_member(id).is_some() {
            self.reports.lock().record(id, report, self.shared.now());
            self.reported.notify_one();
        }
    }

    /// Sends this member's report to all others, and stores their reports.
    async fn exchange_builds(&self) {
        let exchange = |MemberInfo { id, address, .. }| async move {
            let own = self.own_build();
            let asked = self.shared.network.call_address(
                id,
                &address,
                PeerQuestion::Build,
                own,
                ANSWER_MAX,
            );
            if let Ok(report) = asked.await {
                self.record_report(id, &report);
            }
        };
        futures::future::join_all(self.shared.others().into_iter().map(exchange)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The bytes are those that docs/format.md shows.
    #[test]
    fn a_missing_hook_is_an_alarm_while_a_database_records() {
        let (mut reports, shop) = (Reports::default(), DatabaseName::new("shop").unwrap());
        assert_eq!((&encode(None)[..], &encode(Some(&shop))[..]), (&b"\x01"[..], &b"\x01shop"[..]));
        reports.record(2, b"\x01", Duration::ZERO);
        assert_eq!(reports.alarm(), None);
        reports.record(3, b"\x01shop", REPORT_EVERY);
        let text = reports.alarm().unwrap();
        assert!(text.contains("nodes [2, 3] ") && text.contains(" shop "), "{text}");
        reports.expire(REPORT_VALID_FOR);
        assert!(reports.alarm().unwrap().contains("nodes [3] "));
        reports.record(3, b"", REPORT_VALID_FOR);
        assert!(reports.0.is_empty());
    }
}
