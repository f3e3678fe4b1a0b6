//! Runs the golden scripts in `scripts/` on a leader and a follower. A script holds SQL and its
//! expected output. With `UPDATE_GOLDENFILES=1`, the test overwrites the expected output.
//!
//! | line | meaning |
//! |---|---|
//! | `> SQL`, `other: > SQL` | runs on one of two writing connections of the leader |
//! | `leader: > SQL`, `follower: > SQL` | runs on a session's reading connection |
//! | `pooled: > SQL` | runs on a reader of the leader's pool |
//! | `both: > SQL` | reads on both members, which must answer the same |
//! | `replicate` | applies the leader's deltas on both members, and compares all pages |

use std::collections::BTreeMap;
use std::error::Error;

use goldenscript::{Command, Context, Runner};
use quire::internal::sqlite::Connection;

use crate::common::{Replicas, try_run};

struct Script {
    connections: BTreeMap<&'static str, Connection>,
    replicas: Replicas,
}

impl Script {
    fn new() -> Script {
        let replicas = Replicas::new();
        let connections = BTreeMap::from([
            ("", replicas.writer()),
            ("other", replicas.writer()),
            ("leader", replicas.own_reader(&replicas.leader.store)),
            ("follower", replicas.own_reader(&replicas.follower.store)),
            ("pooled", replicas.reader(&replicas.leader.store)),
        ]);
        Script { connections, replicas }
    }
}

fn show(rows: &[Vec<String>]) -> String {
    rows.iter().map(|row| row.join(" | ") + "\n").collect()
}

impl Runner for Script {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let (sql, name) = (command.name.as_str(), context.prefix.as_deref().unwrap_or_default());
        if sql == "replicate" {
            self.replicas.replicate();
            return Ok(String::new());
        }
        if name == "both" {
            return Ok(show(&self.replicas.both(sql)));
        }
        let connection = self.connections.get(name).ok_or("unknown connection")?;
        let version = || self.replicas.leader.store.head().version;
        let before = version();
        let mut output = match try_run(connection, sql, &[]) {
            Ok((_, rows)) => show(&rows.0),
            Err(error) => {
                let open = if connection.is_autocommit() { "" } else { " (transaction open)" };
                format!("error {}: {}{open}\n", error.code, error.message)
            }
        };
        if version() != before {
            output += &format!("version {}\n", version());
        }
        Ok(output)
    }
}

#[test]
fn every_script_has_its_output() {
    for entry in
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/node/scripts")).unwrap()
    {
        goldenscript::run(&mut Script::new(), entry.unwrap().path()).unwrap();
    }
}
