//! The keys of encrypted backups and archives.
//!
//! *Invariant*: a private key never leaves this process, and is never printed.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use clap::Args;
use hyper::Method;
use serde_json::json;

use quire_backup::encryption::{Identities, Recipients};
use quire_disk::directory_of;

use crate::api::Api;
use crate::backup::statuses;
use crate::process::{note, say};

#[derive(Clone, Debug, Default, Args)]
pub struct IdentityArgs {
    /// File with the private key of encrypted backups and archives
    #[arg(long, value_name = "FILE", env = "QUIRE_IDENTITY", hide_env_values = true)]
    identity: Option<OsString>,
}

impl IdentityArgs {
    pub(crate) fn read(&self) -> Result<Identities> {
        let Some(path) = self.identity.as_ref().filter(|it| !it.is_empty()).map(Path::new) else {
            return Ok(Identities::default());
        };
        let is_key = path.to_string_lossy().contains("AGE-SECRET-KEY-");
        ensure!(
            !is_key,
            "an identity is the name of a file with the private key, not the key itself"
        );
        let read = || Identities::parse(&quire_base::text::read_lines(path)?);
        read().with_context(|| path.display().to_string())
    }
}

/// Writes a file that only its owner can read. It appears whole, and replaces none.
pub(crate) fn write_new(path: &Path, text: &str) -> Result<()> {
    let write = || {
        // A temporary file has the mode 0600.
        let mut file = crate::scratch::file_in(directory_of(path))?;
        file.write_all(text.as_bytes())?;
        persist(file, path)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}

pub(super) fn persist(file: tempfile::NamedTempFile, path: &Path) -> std::io::Result<()> {
    file.as_file().sync_all()?;
    file.persist_noclobber(path)?;
    std::fs::File::open(directory_of(path))?.sync_all()
}

pub(super) fn generate(path: &Path) -> Result<()> {
    let (private, public) = Identities::generate();
    write_new(path, &private).map(|()| say(public))
}

/// Sets the cluster's public keys, if there are any or `is_off`. Shows them.
pub(super) async fn encrypt(api: &Api, keys: &[String], is_off: bool) -> Result<()> {
    if is_off || !Recipients::parse(keys)?.is_empty() {
        let before = api.recipients().await?;
        api.call(Method::PUT, "/encryption", json!({ "recipients": keys })).await?;
        let has_replaced_key =
            before.iter().any(|old| keys.iter().all(|new| new.trim() != old.trim()));
        statuses::wait_for_new_keys(api).await;
        if has_replaced_key {
            note(
                "note: keep the replaced private key while older backups and archived times \
                 matter: only it opens their files",
            );
        }
    }
    let keys = api.recipients().await?;
    if keys.is_empty() {
        say("schedules and archives are not encrypted");
    } else {
        say(format_args!("backups and archives are encrypted for {}", keys.join(", ")));
    }
    Ok(())
}
