//! Programs have kept embedded replicas of a release's cluster, and were one write behind when the
//! cluster was upgraded. Their files must open, and follow the upgraded cluster.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use cluster_tests::tools::python;
use futures::future::BoxFuture;
use quire_client::{Client, Database, Dial, Options, PlainDial, Replica, Stream};
use serde_json::{Value, json};

use super::stored::Members;
use super::{files, script, stdout};

const STOCK: &str = "SELECT count(*), sum(n) FROM stock";

/// The answers to `STOCK`, by the writes of `record.py`: in the replicas, and in the cluster.
const IN_REPLICAS: (i64, i64) = (40, 1920);
const IN_CLUSTER: (i64, i64) = (39, 11_880);

/// Finds the stored members' sockets. Their addresses are relative to this directory.
struct DialIn(PathBuf);

impl Dial for DialIn {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, std::io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let socket = self.0.join(address.trim_start_matches("unix:"));
            PlainDial.dial(&socket.to_string_lossy()).await
        })
    }
}

fn depot(members: &Members) -> Result<Database> {
    let dial = Arc::new(DialIn(members.dir.path().to_owned()));
    let options = Options { dial, token: Some(members.token()?), ..Options::default() };
    Ok(Client::new(["unix:1.sock", "unix:2.sock", "unix:3.sock"], options)?.database("depot"))
}

/// Unpacks the cluster of each release that has replicas.
fn clusters() -> Result<Vec<Members>> {
    let archives = files("cluster.tar.gz")?;
    let mut all = archives.iter().map(|it| Members::unpack(it)).collect::<Result<Vec<_>>>()?;
    all.retain(|members| members.dir.path().join("replicas").exists());
    ensure!(!all.is_empty(), "no release has replicas");
    Ok(all)
}

/// Syncs a replica of `libsql` or `turso`, checks its integrity, and runs a query on it.
pub(super) fn sync_and_query(
    kind: &str,
    file: &Path,
    address: &str,
    database: &str,
    token: &str,
    sql: &str,
) -> Result<Value> {
    let mut command = Command::new(python()?);
    command.arg("-B").arg(script("replica.py")).arg(kind).arg(file);
    Ok(serde_json::from_str(&stdout(command.args([address, database, token, sql]))?)?)
}

fn stock(replica: &Replica) -> Result<(i64, i64)> {
    Ok(replica.read(|db| db.query_row(STOCK, [], |row| Ok((row.get(0)?, row.get(1)?))))?)
}

#[tokio::test]
async fn our_stored_replica_opens_without_a_cluster_and_syncs_on() -> Result<()> {
    for mut members in clusters()? {
        let file = members.dir.path().join("replicas/quire.db");
        let replica = Replica::open(depot(&members)?, file).await?;
        assert_eq!(stock(&replica)?, IN_REPLICAS);

        members.start().await?;
        replica.sync().await?;
        assert_eq!(stock(&replica)?, IN_CLUSTER);
    }
    Ok(())
}

#[tokio::test]
#[cfg_attr(lacks = "python", ignore = "needs python")]
async fn the_stored_replicas_of_libsql_and_turso_sync_on() -> Result<()> {
    for mut members in clusters()? {
        members.start().await?;
        let dir = members.dir.path();
        let socket = dir.join("1.sock").display().to_string();
        let token = members.token()?;
        let check = |expected: (i64, i64)| {
            for kind in ["libsql", "turso"] {
                let file = dir.join(format!("replicas/{kind}.db"));
                ensure!(file.exists(), "the release has stored no replica of {kind}");
                let found = sync_and_query(kind, &file, &socket, "depot", &token, STOCK)?;
                assert_eq!(found, json!([expected]), "{kind}");
            }
            Ok(())
        };
        check(IN_CLUSTER)?;

        depot(&members)?.execute("INSERT INTO stock(n) VALUES(7)", ()).await?;
        check((IN_CLUSTER.0 + 1, IN_CLUSTER.1 + 7))?;
    }
    Ok(())
}
