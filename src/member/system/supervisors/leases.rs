//! A leader's state of supervisors in its term: when each primary renewed its lease, and which
//! *standbys* wait to take over. A new leader counts each lease from the start of its term.
//!
//! *Invariant*: a lease that has run out is never renewed.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use crate::member::{Failure, Member};
use quire_base::DatabaseName;
use quire_base::limits::SUPERVISOR_LEASE;

/// A standby polls several times a second. It is forgotten after this long without a request.
const STANDBY_IDLE_MAX: Duration = Duration::from_secs(2);

/// Most standbys of a database that are remembered.
const STANDBYS_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct Leases(Mutex<TermLeases>);

#[derive(Default)]
pub(super) struct TermLeases {
    term: u64,
    began: Duration,
    /// The time at which the lock was taken.
    now: Duration,
    by_database: BTreeMap<DatabaseName, PrimaryLease>,
}

#[derive(Default)]
struct PrimaryLease {
    /// The supervisor that has taken or renewed it last, and when.
    renewed: Option<(u64, Duration)>,
    standbys: Vec<StandbySupervisor>,
}

pub(super) struct StandbySupervisor {
    supervisor: u64,
    pub machine: String,
    heard: Duration,
    /// True if a handover has chosen this standby as the next primary.
    is_successor: bool,
}

impl Leases {
    /// Fails unless the member leads in `term`.
    pub(super) fn of(member: &Member, term: u64) -> Result<MutexGuard<'_, TermLeases>, Failure> {
        let mut leases = member.supervisor_leases.0.lock();
        if member.leading_term()? != term {
            return Err(Failure::NotLeader);
        }
        if leases.term != term {
            *leases =
                TermLeases { term, began: member.leader.leads_since(), ..TermLeases::default() };
        }
        leases.now = member.env().clock.monotonic();
        Ok(leases)
    }
}

impl TermLeases {
    /// True while the lease of `primary` lasts.
    pub(super) fn is_valid(&self, name: &DatabaseName, primary: u64) -> bool {
        let since = match self.by_database.get(name).and_then(|lease| lease.renewed) {
            Some((supervisor, at)) if supervisor == primary => at,
            // Another supervisor is acquiring the lease.
            Some(_) => return false,
            None => self.began,
        };
        self.now.saturating_sub(since) < SUPERVISOR_LEASE
    }

    pub(super) fn extend(&mut self, name: &DatabaseName, supervisor: u64) {
        let lease = self.by_database.entry(name.clone()).or_default();
        lease.renewed = Some((supervisor, self.now));
        lease.standbys.retain(|standby| standby.supervisor != supervisor);
    }

    /// Only for a lease that has run out.
    pub(super) fn forget(&mut self, name: &DatabaseName) {
        self.by_database.remove(name);
    }

    pub(super) fn record_standby(&mut self, name: &DatabaseName, supervisor: u64, machine: &str) {
        let now = self.now;
        let standbys = &mut self.by_database.entry(name.clone()).or_default().standbys;
        standbys.retain(|standby| standby.is_polling(now));
        if let Some(known) = standbys.iter_mut().find(|it| it.supervisor == supervisor) {
            known.heard = now;
        } else if standbys.len() < STANDBYS_MAX {
            let machine = machine.to_owned();
            standbys.push(StandbySupervisor {
                supervisor,
                machine,
                heard: now,
                is_successor: false,
            });
        }
    }

    pub(super) fn standbys(&self, name: &DatabaseName) -> impl Iterator<Item = &StandbySupervisor> {
        let standbys = self.by_database.get(name).into_iter().flat_map(|lease| &lease.standbys);
        standbys.filter(|standby| standby.is_polling(self.now))
    }

    /// Returns the supervisor that a handover has chosen, as long as it waits.
    pub(super) fn successor(&self, name: &DatabaseName) -> Option<u64> {
        self.standbys(name).find(|it| it.is_successor).map(|it| it.supervisor)
    }

    /// Chooses the standby on `machine`, or else the one that has waited longest.
    pub(super) fn choose_successor(&mut self, name: &DatabaseName, machine: Option<&str>) -> bool {
        let fits = |standby: &&StandbySupervisor| machine.is_none_or(|it| it == standby.machine);
        let Some(chosen) = self.standbys(name).find(fits).map(|it| it.supervisor) else {
            return false;
        };
        // The successor takes over all its databases, so override any earlier choice for those.
        let waits_here =
            |lease: &&mut PrimaryLease| lease.standbys.iter().any(|it| it.supervisor == chosen);
        for standby in
            self.by_database.values_mut().filter(waits_here).flat_map(|it| &mut it.standbys)
        {
            standby.is_successor = standby.supervisor == chosen;
        }
        true
    }
}

impl StandbySupervisor {
    fn is_polling(&self, now: Duration) -> bool {
        now.saturating_sub(self.heard) < STANDBY_IDLE_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_lease_counts_from_the_term_or_its_renewal_and_ends_when_another_one_takes() {
        let shop = DatabaseName::new("shop").unwrap();
        let mut leases =
            TermLeases { began: 100 * SECOND, now: 109 * SECOND, ..TermLeases::default() };
        assert!(leases.is_valid(&shop, 1));
        leases.now = 110 * SECOND;
        assert!(!leases.is_valid(&shop, 1));

        // Until this Take is applied, the rows still name supervisor 1.
        leases.extend(&shop, 2);
        leases.now = 119 * SECOND;
        assert_eq!([leases.is_valid(&shop, 1), leases.is_valid(&shop, 2)], [false, true]);
    }

    #[test]
    fn a_successor_that_stops_asking_keeps_nobody_out() {
        let shop = DatabaseName::new("shop").unwrap();
        let mut leases = TermLeases::default();
        leases.record_standby(&shop, 2, "b");
        leases.record_standby(&shop, 3, "c");
        assert!(!leases.choose_successor(&shop, Some("d")));
        assert!(leases.choose_successor(&shop, Some("c")));
        assert_eq!(leases.successor(&shop), Some(3));
        leases.now = STANDBY_IDLE_MAX;
        assert_eq!(leases.successor(&shop), None);
    }
}
