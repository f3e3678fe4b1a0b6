//! Slow disks and slow name servers under real nodes. Each node preloads `machines.c`.
//!
//! *Invariant*: a fault has begun only when a node has met it. So a run cannot pass because the
//! nodes' calls miss the library.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, ensure};
use tempfile::TempDir;

use super::Nemesis;
use crate::{Options, wait_for};

pub struct Machines(TempDir);

impl Machines {
    /// Builds the library, and makes the nodes of `options` load it.
    pub fn install(options: &mut Options) -> Result<Machines> {
        let dir = tempfile::tempdir()?;
        let source = dir.path().join("machines.c");
        let library = dir.path().join("machines.so");
        fs::write(&source, include_str!("machines.c"))?;
        let built = Command::new("cc")
            .args(["-shared", "-fPIC", "-o"])
            .args([&library, &source])
            .output()?;
        ensure!(built.status.success(), "{built:?}");

        for (name, path) in [("LD_PRELOAD", library.as_path()), ("QUIRE_TEST_DELAYS", dir.path())] {
            options.environment.push((name.to_owned(), path.display().to_string()));
        }
        Ok(Machines(dir))
    }

    /// Delays these processes until the returned files are removed.
    pub async fn delay(&self, nemesis: Nemesis, pids: &[u32]) -> Result<Vec<PathBuf>> {
        let file = |pid: &u32| self.0.path().join(format!("{pid}.{}", nemesis.name()));
        let files: Vec<PathBuf> = pids.iter().map(file).collect();
        for file in &files {
            fs::write(file, "")?;
        }

        let is_met = |file: &PathBuf| file.metadata().is_ok_and(|about| about.len() > 0);
        wait_for("a node to meet its fault", async || Ok(files.iter().any(is_met).then_some(())))
            .await?;
        Ok(files)
    }
}
