//! Handles that every part of a member needs, and the operations that need nothing else.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::description::MemberDescription;
use super::{Alarms, Archiving, DiskWatch, Failure};
use crate::metrics::Metrics;
use crate::raft::Core;
use crate::raft::calls::CallError;
use crate::raft::config::{RaftTimeouts, without_drift};
use crate::raft::machine::{block_on_log, log_written};
use crate::raft::messages::PeerQuestion;
use crate::raft::network::Network;
use crate::raft::trust::LogProgress;
use quire_base::wake_pipe::woken_by_pipe;
use quire_base::{Env, MemberInfo, Memory, NodeId};
use quire_config::Config;
use quire_store::log::Log;
use quire_store::pages::{Catalog, Resolution, Store, VersionWait};

/// Time limit of a member's answer to `PeerQuestion::Describe` or `PeerQuestion::Ping`.
pub(super) const ANSWER_MAX: Duration = Duration::from_millis(500);

pub(crate) struct Shared {
    pub id: NodeId,
    pub env: Env,
    pub core: Core,
    pub log: Log,
    pub network: Network,
    pub catalog: Arc<Catalog>,
    pub config: Config,
    pub metrics: Metrics,
    pub memory: Arc<Memory>,
    pub alarms: Alarms,
    pub archiving: Archiving,
    pub disk_watch: DiskWatch,
}

impl Shared {
    /// Reads the monotonic clock.
    pub(crate) fn now(&self) -> Duration {
        self.env.clock.monotonic()
    }

    /// Length of this leader's lease after a quorum's last answer, minus the allowed clock drift.
    pub(crate) fn lease(&self) -> Duration {
        without_drift(RaftTimeouts::from(&self.config.timeouts).lease())
    }

    /// Finds a member in the newest membership, which may not be committed yet.
    pub(crate) fn find_member(&self, id: NodeId) -> Option<MemberInfo> {
        self.core.view().members.into_iter().find(|member| member.id == id)
    }

    pub(crate) fn others(&self) -> Vec<MemberInfo> {
        self.core.view().members.into_iter().filter(|member| member.id != self.id).collect()
    }

    pub(crate) fn voters(&self) -> Vec<NodeId> {
        self.core.view().members.iter().filter(|it| it.votes()).map(|it| it.id).collect()
    }

    /// Asks a member a question that has no body.
    pub(crate) async fn ask(
        &self,
        id: NodeId,
        address: &str,
        question: PeerQuestion,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        self.network.call(id, address, question, Bytes::new(), limit).await
    }

    /// Asks a member for its description. The result is `None` if it does not answer.
    pub(crate) async fn describe(&self, id: NodeId) -> (NodeId, Option<MemberDescription>) {
        let Some(listed) = self.find_member(id) else { return (id, None) };
        (id, self.describe_at(id, &listed.address).await)
    }

    pub(crate) async fn describe_at(&self, id: NodeId, address: &str) -> Option<MemberDescription> {
        let asked = self.ask(id, address, PeerQuestion::Describe, ANSWER_MAX);
        MemberDescription::decode(&asked.await.ok()?).ok()
    }

    /// Like [`Shared::describe`], but the member must accept a new connection. Behind a relay, an
    /// open one counts: go-dqlite dials one member at a time, and waits 5 s for a dead machine.
    pub(crate) async fn describe_anew(&self, id: NodeId) -> Option<MemberDescription> {
        if self.network.dialer().has_relay() {
            return self.describe(id).await.1;
        }
        let at = self.network.present_address(id, &self.find_member(id)?.address);
        let asked =
            self.network.call_address(id, &at, PeerQuestion::Describe, Bytes::new(), ANSWER_MAX);
        MemberDescription::decode(&asked.await.ok()?).ok()
    }

    /// Pings the member `id` on a new connection to `address`. Its answer identifies its process.
    pub(crate) async fn ping(
        &self,
        id: NodeId,
        address: &str,
        limit: Duration,
    ) -> Result<Bytes, CallError> {
        self.network.call_address(id, address, PeerQuestion::Ping, Bytes::new(), limit).await
    }

    /// Returns the state of this member's log. `None` when consensus has ended.
    pub(crate) async fn progress(&self) -> Option<LogProgress> {
        let state = self.log.state();
        let (term, committed) = (state.vote.map_or(0, |vote| vote.term), state.committed);
        let members = self.core.newest_members().await?;
        Some(LogProgress { node: self.id, term, last: state.last, committed, members })
    }

    /// Copies all applied pages into the base files. Returns the index of the last log entry that
    /// the checkpoint includes.
    pub(crate) async fn checkpoint(&self) -> Result<Option<u64>, Failure> {
        // Wait first, so that a stalled log blocks no thread. `wait_durable` reports errors.
        log_written(&self.log).await;

        let (catalog, log) = (self.catalog.clone(), self.log.clone());
        let checkpoint = move || catalog.checkpoint_after_log_sync(&|| wait_durable(&log));
        let began = self.now();
        let done = self.env.executor.blocking(checkpoint).await;
        let took = self.now().saturating_sub(began);
        self.metrics.checkpoint_duration_seconds.observe(took.as_secs_f64());
        let covered = done.ok_or_else(|| Failure::Stopped("the node is stopping".to_owned()))??;
        let index = covered.last.map(|last| last.index);
        self.log.set_purge_limit(index);
        self.core.report_checkpoint().await;
        Ok(index)
    }
}

/// Waits until everything appended so far is durable. The log finishes appends in order, so it is
/// enough to wait for an empty append.
pub(crate) fn wait_durable(log: &Log) -> std::io::Result<()> {
    block_on_log(log, |done| log.append(Vec::new(), done))
}

/// Waits until the version is applied or dropped. Returns `None` if nothing was applied to the
/// database for `limit`. A large transaction is replicated in parts, and each applied part counts
/// as progress. So the whole wait may be longer than `limit`.
pub(super) async fn resolve(
    store: &Store,
    waiting: VersionWait,
    limit: Duration,
) -> Option<Resolution> {
    if let VersionWait::Now(resolution) = waiting {
        return Some(resolution);
    }
    let mut resolved = std::pin::pin!(waiting.resolved());
    loop {
        let progress = store.progress();
        match woken_by_pipe(tokio::time::timeout(limit, &mut resolved)).await {
            Ok(resolution) => return Some(resolution),
            Err(_) if store.progress() != progress => {}
            Err(_) => return None,
        }
    }
}
