//! What the node's own database stores about the cluster itself: its name, its leaders, the
//! clusters that it was restored from (its *predecessors*), and those that it was recovered from. A
//! recovery (`quire cluster recover`) keeps the node's own database, and gives the cluster a new
//! id.
//!
//! *Invariant*: a cluster is recorded once, after all that it was recovered from.

use std::sync::Arc;

use crate::member::rows::{FromRow, params};
use crate::member::{Failure, Member};
use crate::raft::clusters::Fingerprint;
use crate::sqlite::Value;
use quire_backup::history::{LeaderRecord, Predecessor};
use quire_backup::owner::cluster_name;
use quire_base::millis;

use super::tables::{self, CLUSTER_NAME, CLUSTERS, LEADERS, PREDECESSORS, REPLACED_CLUSTERS};

/// The table `leaders` is a ring buffer of this many rows.
const LEADERS_MAX: u64 = 1000;

const READ_REPLACED: &str = "SELECT cluster FROM replaced_clusters";
const READ_PREDECESSORS: &str = "SELECT cluster, commits, latest_ms, since_ms, is_partial IS 1 \
    FROM predecessors WHERE successor = ? ORDER BY rowid DESC LIMIT ?";

/// Only this many of the newest predecessors are used, to fit into a backup's header.
pub(crate) const PREDECESSORS_MAX: usize = 16;

/// Reads this member's copy.
pub(crate) async fn name(member: &Member) -> Result<Option<String>, Failure> {
    tables::read_one(member, "SELECT name FROM cluster_name", Vec::new()).await
}

/// On the leader.
pub(crate) async fn set_name(member: &Arc<Member>, name: &str) -> Result<(), Failure> {
    let replace = "REPLACE INTO cluster_name(rowid, name) VALUES(1, ?)";
    CLUSTER_NAME.write(member, replace, params![name]).await
}

/// Returns each cluster with the time at which it was recorded, the oldest first.
pub(crate) async fn clusters(member: &Member) -> Result<Vec<(String, u64)>, Failure> {
    tables::read(member, "SELECT cluster, since_ms FROM clusters ORDER BY rowid", Vec::new()).await
}

/// Returns the clusters that this one was recovered from. Its databases have kept their ids.
pub(crate) async fn recovered_from(member: &Member) -> Result<Vec<String>, Failure> {
    let mut all = Vec::from_iter(clusters(member).await?.into_iter().map(|(cluster, _)| cluster));
    for cluster in tables::read::<String>(member, READ_REPLACED, Vec::new()).await? {
        if !all.contains(&cluster) {
            all.push(cluster);
        }
    }
    let own = cluster_name(member.network().cluster());
    all.retain(|cluster| Some(cluster) != own.as_ref());
    Ok(all)
}

/// On the leader.
pub(crate) async fn record_cluster(
    member: &Arc<Member>,
    cluster: &str,
    now_ms: u64,
) -> Result<(), Failure> {
    let add = "INSERT OR IGNORE INTO clusters VALUES(?, ?)";
    CLUSTERS.write(member, add, params![cluster, now_ms]).await
}

/// On the leader: records that this cluster was recovered from `cluster`.
pub(crate) async fn record_replaced(member: &Arc<Member>, cluster: u64) -> Result<(), Failure> {
    if ancestors(member).await?.contains(&Fingerprint::of(cluster)) {
        return Ok(());
    }
    let row = params![cluster_name(cluster).unwrap_or_default()];
    REPLACED_CLUSTERS.write(member, "INSERT OR IGNORE INTO replaced_clusters VALUES(?)", row).await
}

/// Tells the network layer this cluster's ancestors. A member of an ancestor that connects is then
/// told that this cluster descends from its own.
pub(crate) async fn learn_ancestors(member: &Member) -> Result<(), Failure> {
    let ancestors = ancestors(member).await?;
    member.network().identity().other_clusters().set_ancestors(ancestors);
    Ok(())
}

/// Returns the clusters that this one was recovered or restored from. Reads this member's copy.
async fn ancestors(member: &Member) -> Result<Vec<Fingerprint>, Failure> {
    let mut all = Vec::new();
    for sql in [READ_REPLACED, "SELECT cluster FROM clusters", "SELECT cluster FROM predecessors"] {
        let names: Vec<String> = tables::read(member, sql, Vec::new()).await?;
        all.extend(names.iter().filter_map(|name| Fingerprint::parse(name)));
    }
    let own = Fingerprint::of(member.network().cluster());
    all.retain(|cluster| *cluster != own);
    Ok(all)
}

/// Returns the last clusters that this one was restored from.
pub(crate) async fn predecessors(member: &Member) -> Result<Vec<Predecessor>, Failure> {
    let own = cluster_name(member.network().cluster()).unwrap_or_default();
    tables::read(member, READ_PREDECESSORS, params![own, PREDECESSORS_MAX as u64]).await
}

impl FromRow for Predecessor {
    fn from_row(row: Vec<Value>) -> Option<Predecessor> {
        let (cluster, commits, latest_ms, since_ms, is_partial) = FromRow::from_row(row)?;
        Some(Predecessor { cluster, commits, latest_ms, since_ms, is_partial })
    }
}

/// On the leader. A repeated restore keeps the `since_ms` of the first, because this cluster has
/// replaced that one since then.
pub(crate) async fn record_predecessor(
    member: &Arc<Member>,
    Predecessor { cluster, commits, latest_ms, is_partial, .. }: &Predecessor,
) -> Result<(), Failure> {
    let put = "INSERT INTO predecessors VALUES(?1, ?2, ?3, ?4, ?5, ?6) ON CONFLICT DO UPDATE \
        SET commits = max(commits, ?3), latest_ms = max(latest_ms, ?4), is_partial = ?6";
    let own = cluster_name(member.network().cluster()).unwrap_or_default();
    let now_ms = millis(member.env().clock.unix());
    let row = params![own, cluster, commits, latest_ms, now_ms, is_partial];
    PREDECESSORS.write(member, put, row).await?;
    learn_ancestors(member).await
}

/// Returns the last leaders that have archived for `cluster`, with their terms, the oldest first.
pub(crate) async fn leaders(
    member: &Member,
    cluster: &str,
) -> Result<Vec<(u64, LeaderRecord)>, Failure> {
    let sql = "SELECT term, token, first_index, since_ms FROM leaders WHERE cluster = ? \
        ORDER BY number";
    let rows: Vec<(u64, u64, u64, u64)> = tables::read(member, sql, params![cluster]).await?;
    let leader = |(term, token, first_index, since_ms)| {
        (term, LeaderRecord { token, first_index, since_ms })
    };
    Ok(rows.into_iter().map(leader).collect())
}

/// On the leader.
pub(crate) async fn record_leader(
    member: &Arc<Member>,
    cluster: &str,
    term: u64,
    leader: LeaderRecord,
) -> Result<(), Failure> {
    let replace = "REPLACE INTO leaders SELECT next % ?2, next, ?1, ?3, ?4, ?5, ?6 \
        FROM (SELECT coalesce(max(number), 0) + 1 AS next FROM leaders)";
    let row =
        params![cluster, LEADERS_MAX, term, leader.token, leader.first_index, leader.since_ms];
    LEADERS.write(member, replace, row).await
}

/// True once a user was removed or a token revoked. Reads this member's copy.
pub(crate) async fn has_revoked(member: &Member) -> Result<bool, Failure> {
    tables::exists(member, "SELECT 1 FROM settings WHERE key = 'has_revoked'", Vec::new()).await
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    #[test]
    fn the_stored_replaced_cluster_is_read() {
        let connection = open_sample("descent-1.sql", &[REPLACED_CLUSTERS]);
        let stored: Vec<String> = query(&connection, READ_REPLACED, Vec::new());
        let fingerprints = Vec::from_iter(stored.iter().map(|name| Fingerprint::parse(name)));
        assert_eq!(fingerprints, [Some(Fingerprint(0x3af0_bf3e_3249_e19a))]);
    }

    #[test]
    fn the_stored_predecessor_is_not_that_of_a_recovered_cluster() {
        let connection = open_sample("origins-1.sql", &[PREDECESSORS]);
        let read = |own: &str| {
            query::<Predecessor>(
                &connection,
                READ_PREDECESSORS,
                params![own, PREDECESSORS_MAX as u64],
            )
        };

        let cluster = "3af0bf3e3249e19a".to_owned();
        let expected = Predecessor {
            cluster,
            commits: 812,
            latest_ms: 1_798_376_400_000,
            since_ms: 1_798_376_700_000,
            is_partial: true,
        };
        assert_eq!(read("91c2aa0d5be7f310"), [expected]);
        assert_eq!(read("0000000000000001"), []);
    }
}
