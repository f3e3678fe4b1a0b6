//! The supervisor of `quire run`: an unchanged program uses an ordinary SQLite file, and a cluster
//! keeps that file's pages. If the machine dies, the program starts on another one. This crate is
//! no API for other programs.
//!
//! *Invariant*: no byte that the program sends leaves the machine before a quorum has all its
//! earlier commits.
//!
//! The supervisor never looks into the program, and never takes SQLite's write lock. It knows only
//! the header of the WAL's index, which each commit changes.
//!
//! ```text
//! program                    supervisor                                  leader
//!    | COMMIT                    |                                          |
//!    | write(socket) -- paused ->| barrier: is that header the sent one?    |
//!    |                           | capture: the new frames of the WAL       |
//!    |                           | sync: their pages, as one commit ------->|
//!    |<---------- resumes -------|<-------------------- a quorum has them --|
//! ```
//!
//! | module | content |
//! |---|---|
//! | `kernel` | the seccomp filter that pauses calls; all unsafe code |
//! | `process` | starts the program, passes signals on, and ends its descendants |
//! | `lease` | the right to run the program, and the reason why it has ended |
//! | [`capture`] | finds the pages that the file's commits have changed |
//! | `sync` | sends those pages |
//! | `barrier` | resumes paused calls |
//! | `guard` | compares the whole file with what was captured |
//! | `files` | the file and those beside it, between two runs |
//! | `standby` | keeps a copy, and waits for the lease |
//! | `joined` | further commands under the same barrier |
//! | `unopened` | notices a program that uses another file |
//! | `life` | all steps in their order |

mod barrier;
pub mod capture;
mod files;
mod guard;
mod joined;
mod kernel;
mod lease;
mod life;
mod process;
mod standby;
mod sync;
mod unopened;

use std::ffi::OsString;
use std::path::PathBuf;

use quire_base::DatabaseName;

pub use files::SupervisedState;
pub use joined::join;
pub use lease::{ProgramStopped, REQUEST_TIMEOUT};
pub use life::run;
pub use process::SignalForwarder;

pub struct RunSettings {
    /// Name of this machine, for operators.
    pub machine: String,
    pub files: Vec<(DatabaseName, PathBuf)>,
    /// The shell command of `--before`, which runs before the program.
    pub before: Option<OsString>,
    /// The program and its arguments.
    pub command: Vec<OsString>,
}

/// Prints one line for the user.
pub type PrintLine = fn(&str);
