//! Reports a loss of committed writes. The leader finds a member that holds entries which the
//! cluster lacks ([`crate::raft::divergence`]). It records the loss ([`crate::member::losses`]),
//! and tells that member to stop. Each member raises an alarm for that record.
//!
//! *Invariant*: a member is stopped only by a leader that a quorum has confirmed after it compared
//! the logs. A stopped member does not start again, so its data stays as it is.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::member::{Alarm, Member, losses, tables};
use crate::raft::divergence::{Suspect, TermHistory};
use crate::raft::messages::PeerQuestion;
use quire_base::{Executor, NodeId};
use quire_disk::{self, Disk};
use quire_store::log::{Log, LogId};

use super::{checked_content, with_checksum};
use crate::node::error::{NodeError, failed};

/// File with the log's *spans*: the range of entries of each term.
const TERMS: &str = "terms";

/// Empty file that marks the directory of a stopped member.
pub(crate) const MARK: &str = "lost-writes";

const POLL_INTERVAL: Duration = Duration::from_millis(500);

const ANSWER_MAX: Duration = Duration::from_secs(2);

pub(crate) const HOLDS_LOST_WRITES: &str = "this data directory holds acknowledged writes that its cluster \
    lacks, because the other members went on from an older copy. Do not empty it: `quire salvage \
    DIR` saves its databases. Then move it away, and start the node with an empty one";

const SECOND_CLUSTER: &str = "another cluster lists this node as its member, so `bootstrap` has \
    founded a second cluster, and the first one lacks its writes: stop the node, save them with \
    `quire salvage DIR`, and start it with an empty directory and --join instead of --bootstrap";

/// Says what to do with the marked data directory of a node in libdqlite.
pub(crate) fn advice_for_host(data: &Path) -> String {
    let data = data.display();
    format!(
        "{data} may hold acknowledged writes that the other members lack. Do not empty it: `quire \
         salvage {data}` saves its databases. Then move it away, and start the program again: the \
         node gets the data of the others. If their data is the one to give up, stop them for good, \
         and remove {data}/{MARK}"
    )
}

/// Body of [`PeerQuestion::Stop`]: the member's last committed entry.
pub(crate) fn encode_stop(committed: LogId) -> Vec<u8> {
    [committed.term, committed.index].map(u64::to_le_bytes).concat()
}

pub(crate) fn mark(disk: &dyn Disk) -> io::Result<()> {
    quire_disk::replace(disk, MARK, &[])
}

/// Removes the file [`MARK`], when a recovery continues with this directory.
pub(super) fn unmark(disk: &dyn Disk) -> io::Result<()> {
    quire_disk::discard(disk, MARK)
}

pub(crate) fn refuse_marked(disk: &dyn Disk) -> Result<(), NodeError> {
    if disk.exists(MARK).map_err(failed(MARK))? {
        return Err(NodeError::Configuration(HOLDS_LOST_WRITES.to_owned()));
    }
    Ok(())
}

/// Reads the stored spans. A damaged file is ignored.
pub(crate) fn load_history(
    disk: &dyn Disk,
    log: &Log,
    executor: Executor,
) -> io::Result<Arc<TermHistory>> {
    let content = if disk.exists(TERMS)? { quire_disk::read_all(disk, TERMS)? } else { Vec::new() };
    let spans = checked_content(&content).unwrap_or_default();
    let history = TermHistory::open(log.clone(), executor, spans);
    // Rewrite the file, so that a later start does not load spans that the log no longer has.
    if history.encode() != spans && store(disk, &history).is_err() {
        disk.remove(TERMS)?;
    }
    Ok(Arc::new(history))
}

fn store(disk: &dyn Disk, history: &TermHistory) -> io::Result<()> {
    quire_disk::replace(disk, TERMS, &with_checksum(&history.encode()))
}

pub(crate) struct LossWatch {
    pub member: Arc<Member>,
    pub history: Arc<TermHistory>,
    pub disk: Arc<dyn Disk>,
    /// True if `bootstrap` is set, so that this node may have founded its cluster by mistake.
    pub may_have_founded: bool,
}

impl LossWatch {
    pub(crate) async fn run(self) {
        let (mut learned, mut read, mut recorded, mut said) = (None, None, Vec::new(), None);
        loop {
            // In libdqlite an alarm is not enough, because the host programs would keep using this
            // node.
            if self.member.config().hosted.is_some() && losses::is_second_cluster(&self.member) {
                return self.end_second_cluster().await;
            }

            let committed = self.history.committed();
            if committed != learned && self.member.leadership().members.len() > 1 {
                self.record_terms().await;
                learned = committed;
            }
            for (holder, suspect) in self.history.suspects(self.member.core().leads_in()) {
                if let Err(why) = self.stop(holder, suspect).await {
                    tracing::debug!(holder, why, "cannot stop the member with lost writes yet");
                }
            }
            let version = tables::version(&self.member);
            if version.is_some()
                && version != read
                && let Ok(holders) = losses::holders(&self.member).await
            {
                (read, recorded) = (version, holders);
            }
            let alarm = self.alarm(&recorded);
            if alarm != said {
                alarm.iter().for_each(|alarm| tracing::error!("{alarm}"));
                self.member.alarms().report(Alarm::LostWrites, alarm.clone());
                said = alarm;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Stops a node in libdqlite for good. Its directory keeps the writes that it has acknowledged.
    async fn end_second_cluster(&self) {
        let disk = self.disk.clone();
        if let Some(Err(error)) = self.member.env().executor.blocking(move || mark(&*disk)).await {
            tracing::warn!(%error, "cannot store that this node must not start again");
        }
        let advice = advice_for_host(&self.member.config().data_dir);
        let why =
            "another cluster lists this node as its member, so it has founded a second cluster";
        self.member.catalog().node_end().fail(&format!("{why}. {advice}"));
    }

    async fn record_terms(&self) {
        let (history, disk) = (self.history.clone(), self.disk.clone());
        let learn = move || if history.extend_spans()? { store(&*disk, &history) } else { Ok(()) };
        if let Some(Err(error)) = self.member.env().executor.blocking(learn).await {
            tracing::debug!(%error, "cannot record the terms of the log");
        }
    }

    /// Records the loss, and then stops the member that holds the lost writes.
    async fn stop(&self, holder: NodeId, suspect: Suspect) -> Result<(), String> {
        let member = &self.member;
        member.confirm_by_quorum().await.map_err(|failure| failure.to_string())?;
        if member.leading_term().ok() != Some(suspect.term) {
            return Err("the term has changed".to_owned());
        }
        let recorded = losses::record(member, holder, suspect.committed).await;
        recorded.map_err(|failure| failure.to_string())?;
        // If the member still runs afterwards, the next connection makes it a suspect again.
        self.history.forget_suspect(holder);
        let address = member.network().address_of(holder).ok_or("it is no member")?;
        let body = encode_stop(suspect.committed).into();
        let told =
            member.network().call_address(holder, &address, PeerQuestion::Stop, body, ANSWER_MAX);
        told.await.map(drop).map_err(|error| error.to_string())
    }

    fn alarm(&self, recorded: &[NodeId]) -> Option<String> {
        // A leader without a quorum cannot record a loss, so its suspects are reported too.
        let mut holders = recorded.to_vec();
        holders.extend(self.history.suspects(self.member.core().leads_in()).into_keys());
        holders.sort_unstable();
        holders.dedup();
        if holders.is_empty() {
            let identity = self.member.network().identity();
            let is_listed = identity.other_clusters().is_listed_outside(identity.cluster());
            return (self.may_have_founded && is_listed).then(|| SECOND_CLUSTER.to_owned());
        }
        let holders: Vec<String> = holders.iter().map(|id| format!("node {id}")).collect();
        Some(format!(
            "acknowledged writes are lost: the cluster went on from an older copy, and only the \
             data directory of {} has them. Save them there with `quire salvage DIR`, then run \
             `quire cluster clear-loss`",
            holders.join(" and ")
        ))
    }
}
