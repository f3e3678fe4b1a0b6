//! What the node's own database stores about the cluster itself: its name, its leaders, the
//! clusters that it was restored from, and those that have had this database. A recovery keeps the
//! database, and gives the cluster a new id.
//!
//! *Invariant*: a cluster is noted once, after all that it was recovered from.

use std::sync::Arc;

use crate::member::{Failure, Member};
use crate::raft::clusters::Fingerprint;
use crate::sqlite::Value;
use quire_backup::history::{Leader, Predecessor};
use quire_backup::owner::cluster_name;
use quire_base::millis;

use super::{read, write};

const NAME: &str = "CREATE TABLE IF NOT EXISTS cluster_name(name TEXT)";

const CLUSTERS: &str = "CREATE TABLE IF NOT EXISTS clusters(cluster TEXT UNIQUE, since_ms INTEGER)";

/// The slot of a row is its number modulo [`LEADERS_MAX`], so the table keeps only the last ones.
const LEADERS: &str = "CREATE TABLE IF NOT EXISTS leaders(slot INTEGER PRIMARY KEY, \
    number INTEGER, cluster TEXT, term INTEGER, token INTEGER, first_index INTEGER, \
    since_ms INTEGER)";
const LEADERS_MAX: u64 = 1000;

/// A recovered cluster has the rows of the one before it, so each names its cluster.
const PREDECESSORS: &str = "CREATE TABLE IF NOT EXISTS predecessors(successor TEXT, cluster TEXT, \
    commits INTEGER, latest_ms INTEGER, since_ms INTEGER, is_partial INTEGER, \
    PRIMARY KEY(successor, cluster))";

/// Unlike `clusters`, this is written without an archive too.
const REPLACED: &str = "CREATE TABLE IF NOT EXISTS replaced_clusters(cluster TEXT UNIQUE)";

/// Predecessors that count. They must fit into the header of a backup.
pub(crate) const PREDECESSORS_MAX: usize = 16;

/// Reads this member's copy.
pub(crate) async fn name(member: &Member) -> Result<Option<String>, Failure> {
    Ok(match &read(member, "SELECT name FROM cluster_name".to_owned()).await?.concat()[..] {
        [Value::Text(name)] => Some(name.to_string()),
        _ => None,
    })
}

/// On the leader.
pub(crate) async fn set_name(member: &Arc<Member>, name: &str) -> Result<(), Failure> {
    let replace = "REPLACE INTO cluster_name(rowid, name) VALUES(1, ?)";
    write(member, NAME, replace, vec![name.into()]).await
}

/// Returns each cluster with the time at which it was noted, the oldest first.
pub(crate) async fn clusters(member: &Member) -> Result<Vec<(String, u64)>, Failure> {
    let sql = "SELECT cluster, since_ms FROM clusters ORDER BY rowid";
    let cluster = |row: Vec<Value>| match &row[..] {
        [Value::Text(cluster), Value::Integer(ms)] => {
            Some((cluster.to_string(), ms.cast_unsigned()))
        }
        _ => None,
    };
    Ok(read(member, sql.to_owned()).await?.into_iter().filter_map(cluster).collect())
}

/// Returns the clusters that this one was recovered from. Its databases have kept their ids.
pub(crate) async fn recovered_from(member: &Member) -> Result<Vec<String>, Failure> {
    let mut all = Vec::from_iter(clusters(member).await?.into_iter().map(|(cluster, _)| cluster));
    for value in read(member, "SELECT cluster FROM replaced_clusters".to_owned()).await?.concat() {
        if let Value::Text(cluster) = value
            && !all.contains(&cluster.to_string())
        {
            all.push(cluster.to_string());
        }
    }
    let own = cluster_name(member.network().cluster());
    all.retain(|cluster| Some(cluster) != own.as_ref());
    Ok(all)
}

/// On the leader.
pub(crate) async fn note_cluster(
    member: &Arc<Member>,
    cluster: &str,
    now_ms: u64,
) -> Result<(), Failure> {
    let row = vec![cluster.into(), Value::Integer(now_ms.cast_signed())];
    write(member, CLUSTERS, "INSERT OR IGNORE INTO clusters VALUES(?, ?)", row).await
}

/// On the leader: notes that this cluster was recovered from `cluster`.
pub(crate) async fn note_replaced(member: &Arc<Member>, cluster: u64) -> Result<(), Failure> {
    if ancestors(member).await?.contains(&Fingerprint::of(cluster)) {
        return Ok(());
    }
    let row = vec![cluster_name(cluster).unwrap_or_default().into()];
    write(member, REPLACED, "INSERT OR IGNORE INTO replaced_clusters VALUES(?)", row).await
}

/// Lets this member tell each caller from an ancestor that this cluster comes from the caller's.
pub(crate) async fn learn_ancestors(member: &Member) -> Result<(), Failure> {
    let ancestors = ancestors(member).await?;
    member.network().identity().other_clusters().set_ancestors(ancestors);
    Ok(())
}

/// Returns the clusters that this one was recovered or restored from. Reads this member's copy.
async fn ancestors(member: &Member) -> Result<Vec<Fingerprint>, Failure> {
    let mut all = Vec::new();
    for table in ["replaced_clusters", "clusters", "predecessors"] {
        all.extend(fingerprints_in(read(member, format!("SELECT cluster FROM {table}")).await?));
    }
    let own = Fingerprint::of(member.network().cluster());
    all.retain(|cluster| *cluster != own);
    Ok(all)
}

fn fingerprints_in(rows: Vec<Vec<Value>>) -> Vec<Fingerprint> {
    let fingerprint = |value: &Value| match value {
        Value::Text(name) => Fingerprint::parse(name.as_str()?),
        _ => None,
    };
    rows.iter().flatten().filter_map(fingerprint).collect()
}

/// Returns the last clusters that this one was restored from.
pub(crate) async fn predecessors(member: &Member) -> Result<Vec<Predecessor>, Failure> {
    let own = cluster_name(member.network().cluster()).unwrap_or_default();
    Ok(predecessors_in(read(member, find_predecessors(&own)).await?))
}

fn find_predecessors(own: &str) -> String {
    format!(
        "SELECT cluster, commits, latest_ms, since_ms, is_partial FROM predecessors \
         WHERE successor = '{own}' ORDER BY rowid DESC LIMIT {PREDECESSORS_MAX}"
    )
}

fn predecessors_in(rows: Vec<Vec<Value>>) -> Vec<Predecessor> {
    use Value::{Integer, Text};
    let predecessor = |row: Vec<Value>| match &row[..] {
        [Text(cluster), Integer(commits), Integer(latest_ms), Integer(since_ms), is_partial] => {
            Some(Predecessor {
                cluster: cluster.to_string(),
                commits: commits.cast_unsigned(),
                latest_ms: latest_ms.cast_unsigned(),
                since_ms: since_ms.cast_unsigned(),
                is_partial: matches!(is_partial, Integer(1)),
            })
        }
        _ => None,
    };
    rows.into_iter().filter_map(predecessor).collect()
}

/// On the leader. A repeated restore keeps the time of the first, since which this cluster has
/// stood in that place.
pub(crate) async fn note_predecessor(
    member: &Arc<Member>,
    Predecessor { cluster, commits, latest_ms, is_partial, .. }: &Predecessor,
) -> Result<(), Failure> {
    let put = "INSERT INTO predecessors VALUES(?1, ?2, ?3, ?4, ?5, ?6) ON CONFLICT DO UPDATE \
        SET commits = max(commits, ?3), latest_ms = max(latest_ms, ?4), is_partial = ?6";
    let row = vec![
        cluster_name(member.network().cluster()).unwrap_or_default().into(),
        cluster.as_str().into(),
        Value::Integer(commits.cast_signed()),
        Value::Integer(latest_ms.cast_signed()),
        Value::Integer(millis(member.env().clock.unix()).cast_signed()),
        Value::Integer(i64::from(*is_partial)),
    ];
    write(member, PREDECESSORS, put, row).await?;
    learn_ancestors(member).await
}

/// Returns the last leaders that have archived for `cluster`, with their terms, the oldest first.
pub(crate) async fn leaders(member: &Member, cluster: &str) -> Result<Vec<(u64, Leader)>, Failure> {
    use Value::{Integer, Text};
    let sql = "SELECT cluster, term, token, first_index, since_ms FROM leaders ORDER BY number";
    let leader = |row: Vec<Value>| match &row[..] {
        [Text(of), Integer(term), Integer(token), Integer(first_index), Integer(since_ms)]
            if of.as_str() == Some(cluster) =>
        {
            let leader = Leader {
                token: token.cast_unsigned(),
                first_index: first_index.cast_unsigned(),
                since_ms: since_ms.cast_unsigned(),
            };
            Some((term.cast_unsigned(), leader))
        }
        _ => None,
    };
    Ok(read(member, sql.to_owned()).await?.into_iter().filter_map(leader).collect())
}

/// On the leader.
pub(crate) async fn note_leader(
    member: &Arc<Member>,
    cluster: &str,
    term: u64,
    leader: Leader,
) -> Result<(), Failure> {
    let replace = "REPLACE INTO leaders SELECT next % ?2, next, ?1, ?3, ?4, ?5, ?6 \
        FROM (SELECT coalesce(max(number), 0) + 1 AS next FROM leaders)";
    let numbers = [LEADERS_MAX, term, leader.token, leader.first_index, leader.since_ms];
    let mut row = vec![cluster.into()];
    row.extend(numbers.map(|number| Value::Integer(number.cast_signed())));
    write(member, LEADERS, replace, row).await
}

/// True once a user was removed or a token revoked. Reads this member's copy.
pub(crate) async fn has_revoked(member: &Member) -> Result<bool, Failure> {
    let sql = "SELECT 1 FROM settings WHERE key = 'has_revoked'";
    Ok(!read(member, sql.to_owned()).await?.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::tests::{open_sample, rows};
    use super::*;

    #[test]
    fn the_stored_replaced_cluster_is_read() {
        let connection = open_sample("descent-1.sql");
        connection.execute_batch(REPLACED).unwrap();
        let stored = rows(&connection, "SELECT cluster FROM replaced_clusters");
        assert_eq!(fingerprints_in(stored), [Fingerprint(0x3af0_bf3e_3249_e19a)]);
    }

    #[test]
    fn the_stored_predecessor_is_not_that_of_a_recovered_cluster() {
        let connection = open_sample("origins-1.sql");
        connection.execute_batch(PREDECESSORS).unwrap();
        let read = |own| predecessors_in(rows(&connection, &find_predecessors(own)));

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
