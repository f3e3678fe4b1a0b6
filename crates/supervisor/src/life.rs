//! The life of a supervisor. It takes the lease at most once, and then ends with its program.
//!
//! 1. Keep a copy of each database, and wait for the lease.
//! 2. Put the copies in place, as the program's files.
//! 3. Run the command of `--before`. Its commits are sent only if it succeeds.
//! 4. Sync, and run the program under the barrier.
//! 5. End all its processes, sync, verify the files (`guard`), and release the lease.
//!
//! *Invariant*: the lease is released only when no output can be resumed any more.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use quire_base::{DatabaseName, Randomness as _, SplitMix};
use quire_client::wire::supervisor::{CommittedVersion, SupervisorAction};
use quire_client::{Client, Replica};

use crate::barrier::Barrier;
use crate::capture::FileHashes;
use crate::files::{ProgramFiles, SupervisedState};
use crate::joined::JoinedCommands;
use crate::kernel::SeccompListener;
use crate::lease::{ProgramLease, Supervisor};
use crate::process::{self, Child, FilteredThread};
use crate::standby::{GrantedLease, WaitingSupervisor};
use crate::sync::{InstalledFile, SyncedFile};
use crate::unopened::UnopenedFiles;
use crate::{PrintLine, ProgramStopped, RunSettings, SignalForwarder, guard};

/// Time that the program has to end when it is handed over to another machine.
const HANDOVER_GRACE: Duration = Duration::from_secs(10);

/// The exit code of a shell for a command that cannot be started.
const EXIT_NOT_STARTED: u8 = 127;

struct LeaseHolder {
    settings: RunSettings,
    supervisor: Supervisor,
    files: Vec<ProgramFiles>,
    lease: Arc<ProgramLease>,
    signals: SignalForwarder,
    print_line: PrintLine,
    /// `None` until the files are synced.
    barrier: Option<Arc<Barrier>>,
}

enum ProgramEnd {
    /// With the exit code of the program, or of the command of `--before`.
    Exited(u8),
    HandedOver,
    /// The program uses another file.
    WrongFile(anyhow::Error),
}

/// Runs the program when this machine gets the lease, and returns its exit code. After the error
/// [`ProgramStopped`], a service manager should run it again.
pub async fn run(
    client: Client,
    settings: RunSettings,
    mut signals: SignalForwarder,
    print_line: PrintLine,
) -> Result<u8> {
    let (filtered, listener) = FilteredThread::start()?;
    let lock = |(_, path): &(_, std::path::PathBuf)| {
        ProgramFiles::lock(path, print_line).with_context(|| path.display().to_string())
    };
    let files = settings.files.iter().map(lock).collect::<Result<Vec<_>>>()?;
    let supervisor =
        Supervisor::new(client, settings.files.iter().map(|it| it.0.clone()).collect());

    let granted = tokio::select! {
        biased;
        () = signals.wait_for_termination() => return Ok(0),
        granted = WaitingSupervisor::new(&supervisor, &files, print_line).take_lease(&settings.machine) => granted?,
    };
    let lease = ProgramLease::start_renewing(&supervisor, granted.requested_at, &granted.answer);
    let mut primary = LeaseHolder {
        settings,
        supervisor,
        files,
        lease: lease.clone(),
        signals,
        print_line,
        barrier: None,
    };
    let end = tokio::select! {
        biased;
        stopped = lease.ended() => Err(stopped.into()),
        end = primary.run(granted, &filtered, listener) => end,
    };
    primary.finish(end).await
}

impl LeaseHolder {
    async fn run(
        &mut self,
        granted: GrantedLease,
        filtered: &FilteredThread,
        listener: SeccompListener,
    ) -> Result<ProgramEnd> {
        let socket = SplitMix::from_system().next_u64();
        let mut installed = Vec::new();
        for ((files, copy), committed) in
            self.files.iter().zip(granted.copies).zip(granted.answer.databases)
        {
            let file = install(files, copy, committed, socket).await;
            installed.push(file.with_context(|| files.path.display().to_string())?);
        }
        if let code @ 1.. = self.run_before().await? {
            (self.print_line)("the command of --before has failed, so none of its changes is kept");
            return Ok(ProgramEnd::Exited(code));
        }

        let synced = installed.into_iter().map(SyncedFile::open).collect::<Result<_>>()?;
        let barrier = Barrier::start(self.supervisor.clone(), self.lease.clone(), synced)?;
        self.barrier = Some(barrier.clone());
        barrier.sync().await?;
        barrier.spawn("quire-barrier", move |barrier| Ok(barrier.handle_calls(listener)?))?;

        let joined = JoinedCommands::listen(socket, &barrier)?;
        let end = self.run_program(&barrier, filtered, &joined).await?;
        barrier.sync().await?;
        guard::compare(&barrier).await?;
        Ok(end)
    }

    async fn run_before(&mut self) -> Result<u8> {
        let Some(line) = self.settings.before.clone() else { return Ok(0) };
        let shell = Child::spawn(&["/bin/sh".into(), "-c".into(), line])?;
        let code = shell.wait(&mut self.signals).await?;
        process::kill_descendants().map(|()| code)
    }

    async fn run_program(
        &mut self,
        barrier: &Arc<Barrier>,
        filtered: &FilteredThread,
        joined: &JoinedCommands,
    ) -> Result<ProgramEnd> {
        let mut unopened = UnopenedFiles::watch(&self.files);
        (self.print_line)("this machine has the lease, and starts the program");
        let program = match filtered.spawn(&self.settings.command).await {
            Ok(program) => program,
            Err(error) => {
                (self.print_line)(&format!("{error:#}"));
                return Ok(ProgramEnd::Exited(EXIT_NOT_STARTED));
            }
        };
        let end = tokio::select! {
            biased;
            code = program.wait(&mut self.signals) => ProgramEnd::Exited(code?),
            () = self.lease.handover.notified() => ProgramEnd::HandedOver,
            error = guard::watch(barrier) => return Err(error),
            mistake = unopened.detect_wrong_file(self.print_line) => ProgramEnd::WrongFile(mistake),
        };
        if let ProgramEnd::Exited(0) = end {
            unopened.warn(self.print_line);
        }

        let end_program = async {
            if let ProgramEnd::HandedOver | ProgramEnd::WrongFile(_) = end {
                program.end(&mut self.signals, HANDOVER_GRACE).await?;
            }
            process::kill_descendants()
        };
        tokio::join!(end_program, joined.end()).0.map(|()| end)
    }

    async fn finish(self, end: Result<ProgramEnd>) -> Result<u8> {
        self.lease.end("the program has ended");
        process::kill_descendants()?;

        let synced = self.barrier.iter().flat_map(|barrier| &barrier.files);
        let pairs: Vec<_> = self.files.iter().zip(synced).collect();
        let differing = pairs.iter().find(|(_, synced)| synced.differs());
        let alert = differing.map(|(files, _)| self.set_aside_differing(files)).transpose()?;

        // If this fails, the next machine waits for the end of the lease.
        let release = SupervisorAction::Release { alert: alert.as_deref().unwrap_or("").into() };
        let _ = self.supervisor.send_action(release).await;
        if let Some(alert) = alert {
            return Err(ProgramStopped(alert).into());
        }

        let code = match end? {
            ProgramEnd::Exited(code) => Ok(code),
            ProgramEnd::HandedOver => {
                Err(ProgramStopped("the program was handed over to another machine".into()).into())
            }
            ProgramEnd::WrongFile(error) => Err(error),
        };
        for (files, synced) in pairs {
            if let Some(revision) = synced.close()? {
                files.set_state(SupervisedState::Ended(revision))?;
            }
        }
        code
    }

    /// Moves a file that was changed without SQLite to `FILE-differs`. Returns the alert's text.
    fn set_aside_differing(&self, files: &ProgramFiles) -> Result<String> {
        let kept = files.set_aside("-differs")?.unwrap_or_default();
        Ok(format!(
            "something has changed {} on {} without SQLite. The program may have read wrong pages, so \
             check the database for lost rows, and restore it if needed. The file is kept as {}",
            files.path.display(),
            self.settings.machine,
            kept.display()
        ))
    }
}

/// Brings the copy up to date, and makes it the program's file.
async fn install(
    files: &ProgramFiles,
    copy: Replica,
    committed: CommittedVersion,
    socket: u64,
) -> Result<InstalledFile> {
    copy.sync().await.map_err(|error| ProgramStopped(error.to_string()))?;
    let name = DatabaseName::new(copy.database().name())?;
    let history = copy.revision().map_or(0, |revision| revision.history);
    files.install(copy, SupervisedState::Running { history, socket })?;

    let hashes = FileHashes::of_file(&files.path, committed.page_size as usize)?;
    let why = "the copy differs from the cluster's database, which may just have been replaced";
    ensure!(hashes.digest == committed.digest, ProgramStopped(why.into()));
    Ok(InstalledFile { name, path: files.path.clone(), committed, history, hashes })
}
