//! Who may do what. Every request of every protocol is decided here, by `AccessRules::check`.
//!
//! The rules are rows in the node's own database, so they are replicated like all data. Each member
//! keeps a copy in memory, and reads the changed rows when that database changes.
//!
//! | file | content |
//! |---|---|
//! | `caller` | a client's credentials; tokens |
//! | `tables` | the cache in memory, and its incremental refresh |
//! | `rules` | the decision |
//! | `manage` | on the leader: changes of users, tokens and invitations |
//! | `accounts` | on the leader: export and import of all users |
//! | `dropped` | on the leader: the roles and tokens of dropped databases |
//! | `passwords` | password hashing, and its rate limits |
//!
//! The rules for single SQL statements are in `sqlite::guard`. It gets a permission from here.
//!
//! *Invariant*: a check reads only memory. A member that cannot know the present rules lets only
//! trusted callers use data. No token or password is stored or logged.

mod accounts;
mod caller;
mod dropped;
mod manage;
mod passwords;
mod rules;
mod tables;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;

use crate::member::Member;
use crate::metrics::series;
use crate::tls::Tls;
use quire_base::{DatabaseName, Freshness, NodeId, Permission, limits};
use quire_disk::Disk;

pub(crate) use accounts::Accounts;
pub(crate) use caller::Caller;
pub(crate) use manage::{ExpectedUser, TokenScope, UserChange};
pub(crate) use rules::{AccessNeed, AccessRules, Denial};
pub(crate) use tables::ALL;

/// Longest time between two checks of the node's own database.
const CHECK_EVERY: Duration = Duration::from_millis(200);

/// Longest wait for newer rules before a token is refused. The leader may have just made the token.
const NEW_TOKEN_WAIT_MAX: Duration = Duration::from_millis(300);

/// Warning for a cluster that has access control, but accepts peers without a certificate.
pub(crate) const PEERS_UNCHECKED: &str = "without TLS between members, any node can join and act \
    as an admin: give all members a secret (docs/security.md)";

/// Limit of the peers in [`Access::peer_names`].
const PEER_NAMES_MAX: usize = 1024;

pub(crate) struct Access {
    member: Arc<Member>,
    tls: Option<Arc<Tls>>,
    /// True when a cluster without a stored setting has access control.
    is_on_by_default: bool,
    rules: watch::Sender<Arc<AccessRules>>,
    /// Number of changes of `rules`. Reading it is cheaper than reading the rules.
    generation: AtomicU64,
    /// Set once this member has caught up with the leader for the first time.
    has_caught_up: AtomicBool,
    /// The rules count as stale after this time. Contact with a leader or a quorum extends it.
    fresh_until: Mutex<Instant>,
    /// Held while the rules are read, so that older rules never replace newer ones.
    reading: tokio::sync::Mutex<()>,
    /// Held while the leader changes the rules.
    changing: tokio::sync::Mutex<()>,
    passwords: passwords::Passwords,
    /// Limits the waiting requests whose caller is not authorized yet.
    waiting: Semaphore,
    /// Name in the certificate that each peer has shown last.
    peer_names: Mutex<BTreeMap<NodeId, String>>,
}

impl Access {
    /// Reads the rules as they were at the last checkpoint.
    pub(crate) async fn open(
        member: Arc<Member>,
        tls: Option<Arc<Tls>>,
        is_on_by_default: bool,
    ) -> Arc<Access> {
        let access = Arc::new(Access {
            member,
            tls,
            is_on_by_default,
            rules: watch::Sender::new(Arc::new(AccessRules::unknown())),
            generation: AtomicU64::new(0),
            has_caught_up: AtomicBool::new(false),
            fresh_until: Mutex::new(Instant::now()),
            reading: tokio::sync::Mutex::default(),
            changing: tokio::sync::Mutex::default(),
            passwords: passwords::Passwords::default(),
            waiting: Semaphore::new(limits::UNAUTHENTICATED_MAX),
            peer_names: Mutex::default(),
        });
        access.refresh().await;
        access
    }

    pub(crate) fn rules(&self) -> Arc<AccessRules> {
        self.rules.borrow().clone()
    }

    #[inline]
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Arc<AccessRules>> {
        self.rules.subscribe()
    }

    /// Returns the caller's permission for what it needs. Waits a moment if newer rules could let
    /// the caller in.
    pub(crate) async fn admit(
        &self,
        caller: &Caller,
        need: AccessNeed<'_>,
    ) -> Result<Permission, Denial> {
        let checked = self.rules.borrow().check(caller, need);
        let patience = match checked {
            Ok(permission) => return Ok(permission),
            Err(Denial::Outdated) => limits::OPEN_WAIT_MAX,
            Err(Denial::Invalid) => NEW_TOKEN_WAIT_MAX,
            Err(_) => Duration::ZERO,
        };
        if !patience.is_zero() {
            let mut rules = self.watch();
            let admitted = rules.wait_for(|rules| rules.check(caller, need).is_ok());
            // The check below gives the reason after a timeout.
            Box::pin(self.wait_unadmitted(patience, admitted)).await;
        }
        self.check(caller, need)
    }

    /// Runs `wait` for a caller that is not admitted. Returns `None` after `limit`, or at once if
    /// too many such requests wait: each holds memory that no client is charged for.
    pub(crate) async fn wait_unadmitted<T>(
        &self,
        limit: Duration,
        wait: impl Future<Output = T>,
    ) -> Option<T> {
        let _permit = self.waiting.try_acquire().ok()?;
        tokio::time::timeout(limit, wait).await.ok()
    }

    /// True when only a node with a certificate can join. Any member can act as an admin.
    pub(crate) fn checks_peers(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.requires_peer_tls())
    }

    /// Like [`Access::admit`], without the wait.
    pub(crate) fn check(
        &self,
        caller: &Caller,
        need: AccessNeed<'_>,
    ) -> Result<Permission, Denial> {
        self.rules.borrow().check(caller, need).inspect_err(|denied| {
            series(&self.member.metrics().access_denied, &[("reason", denied.reason())]).inc();
        })
    }

    /// Logs an administrative act before it is carried out.
    pub(crate) fn audit(&self, caller: &Caller, act: impl std::fmt::Display) {
        let (rules, act) = (self.rules(), act.to_string());
        let who = rules.name_of(caller).unwrap_or("anonymous");
        let act = &act[..act.floor_char_boundary(1000)];
        tracing::info!(target: "quire::audit", who, from = %caller.from, act, "audit");
    }

    /// Checks that the peer `id` shows the certificate that it showed when it joined.
    pub(crate) fn check_peer(&self, id: NodeId, name: &str) -> Result<(), String> {
        if let Some(recorded) = self.rules().certificate_of(id).filter(|recorded| *recorded != name)
        {
            return Err(format!(
                "node {id} must show a certificate for {recorded}, not for {name}: if the new name is \
                 right, run `quire cluster rename-certificate {id} {name}`"
            ));
        }
        let mut seen = self.peer_names.lock();
        if seen.len() >= PEER_NAMES_MAX {
            seen.clear();
        }
        seen.insert(id, name.to_owned());
        Ok(())
    }

    /// True if a leader or a quorum was heard recently. The time is cached, because the status
    /// loses it at an election: a new leader has heard no quorum yet, and a former leader no
    /// successor.
    fn has_recent_contact(&self) -> bool {
        let (heard, now) = (self.member.status().heard, Instant::now());
        let mut fresh_until = self.fresh_until.lock();
        if let Some(age) = heard {
            *fresh_until = (now + limits::RULES_AGE_MAX.saturating_sub(age)).max(*fresh_until);
        }
        now < *fresh_until
    }

    /// Reads the rules again if they may have changed.
    async fn refresh(&self) {
        let _one_at_a_time = self.reading.lock().await;
        // Checked first, so the rules that are read afterwards are at least this fresh.
        let is_fresh = self.has_caught_up.load(Ordering::Acquire) && self.has_recent_contact();
        let present = self.rules();
        let tables = match present.tables().read_newer(&self.member).await {
            Ok(newer) => newer.map_or_else(|| present.tables().clone(), Arc::new),
            // The member repairs a damaged copy. Meanwhile the last good rules count.
            Err(error) => return tracing::debug!(%error, "cannot read the users"),
        };
        let next = AccessRules::new(tables, self.is_on_by_default, is_fresh);
        let has_closed = present.is_open() && !next.is_open();
        if !next.is_same(&present) {
            self.rules.send_replace(Arc::new(next));
            self.generation.fetch_add(1, Ordering::AcqRel);
        }
        // After a crash, a node starts from its last checkpoint, which must not be open to all.
        if has_closed && let Err(error) = self.member.checkpoint().await {
            tracing::debug!(%error, "cannot make a checkpoint after access control was turned on");
        }
    }

    /// Keeps the rules fresh. On the leader, also sets up a new cluster and records certificates.
    pub(crate) async fn run(self: Arc<Access>, disk: Arc<dyn Disk>) {
        let mut leadership = self.member.watch_leadership();
        let (mut first_token, mut last_leader) = (None, None);
        loop {
            let leader = leadership.borrow_and_update().leader.as_ref().map(|(id, _)| *id);
            if leader.is_some() && std::mem::replace(&mut last_leader, leader) != leader {
                self.member.metrics().leader_changes_seen.inc();
            }
            let database = self.member.find_database(&DatabaseName::system());
            let changed = database.map(|database| database.next_version());
            let is_guarded = self.is_on_by_default || !self.rules().is_open();
            if is_guarded && leader.is_some() && !self.has_caught_up.load(Ordering::Acquire) {
                let caught_up = self.member.check_level(Freshness::default()).await.is_ok();
                self.has_caught_up.store(caught_up, Ordering::Release);
            }
            self.refresh().await;
            if let Err(error) = self.run_leader_duties(&disk, &mut first_token).await {
                tracing::debug!(%error, "cannot write the rules of access now");
                tokio::time::sleep(CHECK_EVERY).await;
            }
            tokio::select! {
                biased;
                Some(()) = futures::future::OptionFuture::from(changed) => {
                    // With a damaged database the wait ends at once, so avoid a busy loop.
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
                _ = leadership.changed() => {}
                () = tokio::time::sleep(CHECK_EVERY) => {}
            }
        }
    }
}
