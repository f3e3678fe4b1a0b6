//! The errors, warnings and notes of a restore, and the table of their consequences.

use quire_backup::encryption::KeyError;
use quire_backup::history::Alternative;

use super::RestoreRequest;
use crate::data::upload::cause_of;

/// Of several diagnostics that stop a restore, the first in this order is named.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DiagnosticKind {
    /// A database has the name, and may not be replaced.
    Exists,
    /// `limits.databases` would stop the restore half way.
    TooManyDatabases,
    /// The data is from another cluster, and would replace databases of a cluster that has a name.
    OtherCluster,
    /// `--write-to` names a destination that the archived cluster did not use.
    UnknownDestination,
    /// The tokens and roles on a name may belong to another customer than the restored rows.
    GrantsOfOthers,
    /// A new cluster has got its tokens or roles before its databases.
    GrantsOfNewCluster,
    /// The cluster would write encrypted data out without encryption.
    UnencryptedCopies,

    /// The database has had later commits than the destination, or may have had.
    Outdated,
    /// The last version of an archive that was turned off would replace a database.
    ReplacesWithStale,
    /// A cluster that may have replaced the archived one has made a later backup.
    LaterBackup,
    /// The destination lacks its list of databases, which would show the loss of other files.
    NoList,
    /// A database existed, and has neither an archive nor a backup.
    Unarchived,
    /// A database or a setting cannot be restored, although it should have been saved.
    Unrestorable,
    /// Its files are encrypted for another key than was given.
    NoKey,

    /// A database is not at the destination, but the running cluster still has it.
    LeftUnchanged,
    /// An earlier attempt has restored a database, and it was written to since.
    WrittenSince,
    /// The last version of an archive is used, although it is known to be stale.
    StaleEnd,
    /// A database began empty after another of its name was dropped.
    BeganEmpty,
    /// Other files were used instead of a damaged one.
    Damaged,
    /// A warning without a topic. It is never summarized with others.
    Warning,

    /// A database was left without an archive on purpose, or was never written.
    NothingToRestore,
    /// A database did not exist at the wanted time.
    LeftOut,
    /// A cluster, a timeline or a backup was skipped.
    SkippedCluster,
    SkippedTimeline,
    /// A database has had another name since.
    Renamed,
    /// The restore has changed this setting of a database.
    SettingChanged(&'static str),
    /// A note on what was chosen. It is never summarized with others.
    Info,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consequence {
    None,
    Note,
    Warn,
    /// The database or setting is not restored, the others are, and the exit code is 1.
    Fail,
    /// Nothing is changed.
    Stop,
}

impl DiagnosticKind {
    pub(super) fn consequence(self, request: &RestoreRequest<'_>) -> Consequence {
        use Consequence::{Fail, None, Note, Stop, Warn};
        use DiagnosticKind::*;

        let args = request.args;
        match self {
            Exists | TooManyDatabases | OtherCluster | UnknownDestination => Stop,

            GrantsOfOthers | GrantsOfNewCluster if args.keep_tokens => None,
            UnencryptedCopies if args.allow_plain => None,
            GrantsOfOthers | UnencryptedCopies => Stop,
            GrantsOfNewCluster => Note,

            Outdated | LaterBackup | NoList if args.allow_stale => None,
            LaterBackup | NoList if request.is_one() => Warn,
            Unarchived if args.allow_unarchived => Note,
            Outdated | ReplacesWithStale | Unrestorable | NoKey if request.is_one() => Stop,
            Outdated | ReplacesWithStale | Unrestorable | NoKey => Fail,
            LaterBackup | NoList | Unarchived => Fail,

            LeftUnchanged | WrittenSince | StaleEnd | BeganEmpty | Damaged | Warning => Warn,
            NothingToRestore | LeftOut | SkippedCluster | SkippedTimeline | Renamed
            | SettingChanged(_) | Info => Note,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Diagnostic {
    pub kind: DiagnosticKind,
    /// The database or setting that it concerns. Empty if `text` is a whole sentence.
    pub about: String,
    pub text: String,
    /// The flags with which the operator can resolve it.
    pub options: Vec<Alternative>,
}

impl Diagnostic {
    pub(super) fn new(kind: DiagnosticKind, text: impl ToString) -> Diagnostic {
        Diagnostic::about("", kind, text)
    }

    pub(super) fn about(
        about: impl ToString,
        kind: DiagnosticKind,
        text: impl ToString,
    ) -> Diagnostic {
        Diagnostic { kind, about: about.to_string(), text: text.to_string(), options: Vec::new() }
    }

    pub(super) fn of_error(about: impl ToString, error: &anyhow::Error) -> Diagnostic {
        // Leave out "nothing was changed": other databases may have been.
        let cause = cause_of(error);
        let kind = if cause.is::<KeyError>() {
            DiagnosticKind::NoKey
        } else {
            DiagnosticKind::Unrestorable
        };
        Diagnostic::about(about, kind, format!("{cause:#}"))
    }
}

impl std::fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.about.is_empty() {
            write!(f, "{}: ", self.about)?;
        }
        f.write_str(&self.text)
    }
}
