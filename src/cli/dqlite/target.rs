//! The directory that a conversion creates.
//!
//! *Invariant*: it appears whole, or not at all.

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use tempfile::{Builder, TempDir};

use quire_base::MemberInfo;
use quire_cli::process::{CommandError, say};

/// A new directory, built under a temporary name and renamed when it is complete.
pub(super) struct OutputDirectory<'a> {
    path: &'a Path,
    building: TempDir,
}

impl OutputDirectory<'_> {
    pub(super) fn new<'a>(
        path: &'a Path,
        sources: &[PathBuf],
    ) -> Result<OutputDirectory<'a>, CommandError> {
        let wrong = |why: &dyn std::fmt::Display| {
            CommandError::Usage(format!("--to {}: {why}", path.display()))
        };
        if path.exists() && !path.read_dir().is_ok_and(|mut names| names.next().is_none()) {
            return Err(wrong(&"it exists: name a new directory"));
        }
        let unusable =
            |error| wrong(&format!("{error}: name a path in a directory that you can write to"));
        let parent = quire_disk::directory_of(path).canonicalize().map_err(unusable)?;
        if sources.iter().any(|it| it.canonicalize().is_ok_and(|it| parent.starts_with(it))) {
            return Err(wrong(&"it is inside of a source: name a directory beside that"));
        }
        let building = Builder::new()
            .prefix(".quire-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(parent)
            .map_err(unusable)?;
        Ok(OutputDirectory { path, building })
    }

    pub(super) fn path(&self) -> &Path {
        self.building.path()
    }

    pub(super) fn finish(self, members: &[MemberInfo]) -> Result<(), CommandError> {
        let sync = |dir: &Path| File::open(dir)?.sync_all();
        sync(self.building.path())
            .and_then(|()| std::fs::rename(self.building.path(), self.path))
            .and_then(|()| sync(quire_disk::directory_of(self.path)))
            .map_err(|error| anyhow!("{}: {error}", self.path.display()))?;
        say(format_args!("{} is ready. Give a copy of it to each member:", self.path.display()));
        for MemberInfo { id, address, role } in members {
            say(format_args!("  {id} at {}, {role}", address.escape_debug()));
        }
        Ok(())
    }
}
