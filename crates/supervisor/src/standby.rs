//! A supervisor without the lease: it keeps a copy of each database, and asks for the lease.
//!
//! *Invariant*: it asks only when it has all copies, and no process has one of the files open. So
//! it does not take the lease from a machine that could start the program sooner.

use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use futures::future::join_all;
use tokio::time::sleep;

use quire_client::wire::code;
use quire_client::wire::supervisor::{SupervisorAction, SupervisorResponse};
use quire_client::{DriverError, Replica};

use crate::PrintLine;
use crate::files::ProgramFiles;
use crate::lease::{self, Supervisor, is_permanent};

const ASK_EVERY: Duration = Duration::from_millis(200);
const COPY_EVERY: Duration = Duration::from_secs(1);

/// Longest time without data during the download of a copy.
const COPY_TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) struct WaitingSupervisor<'a> {
    supervisor: &'a Supervisor,
    files: &'a [ProgramFiles],
    print_line: PrintLine,
    /// The last printed reason for waiting, up to its colon. The rest may change with each attempt.
    printed_reason: String,
}

/// The lease, with the copies that may become the program's files.
pub(crate) struct GrantedLease {
    /// When the request for the lease was sent, by [`lease::now`].
    pub requested_at: Duration,
    pub answer: SupervisorResponse,
    pub copies: Vec<Replica>,
}

impl<'a> WaitingSupervisor<'a> {
    pub(crate) fn new(
        supervisor: &'a Supervisor,
        files: &'a [ProgramFiles],
        print_line: PrintLine,
    ) -> WaitingSupervisor<'a> {
        WaitingSupervisor { supervisor, files, print_line, printed_reason: String::new() }
    }

    pub(crate) async fn take_lease(mut self, machine: &str) -> Result<GrantedLease> {
        self.check_supervised().await?;
        self.wait_until_closed().await;
        let mut copies = Vec::new();
        for (files, name) in self.files.iter().zip(&self.supervisor.databases) {
            let copy = self.make_copy(files, name.as_str()).await;
            copies.push(copy.with_context(|| files.path.display().to_string())?);
        }

        let follow = async {
            loop {
                sleep(COPY_EVERY).await;
                // A copy that is behind only delays the start.
                join_all(copies.iter().map(Replica::sync)).await;
            }
        };
        let (requested_at, answer) = tokio::select! {
            biased;
            taken = self.ask_until_granted(machine) => taken?,
            never = follow => never,
        };
        Ok(GrantedLease { requested_at, answer, copies })
    }

    /// Checks the database's name, the user's role and the setting `supervised`. It asks to renew a
    /// lease that it does not have: the cluster answers `FENCED` only if all three are right.
    async fn check_supervised(&mut self) -> Result<()> {
        loop {
            match self.supervisor.send_action(SupervisorAction::Renew).await {
                Ok(_) | Err(DriverError::Sqlite { code: code::FENCED, .. }) => return Ok(()),
                Err(error) => self.wait_or_fail(error).await?,
            }
        }
    }

    async fn make_copy(&mut self, files: &ProgramFiles, name: &str) -> Result<Replica> {
        files.seed_standby()?;
        let database = self.supervisor.client.database(name).timeout(COPY_TIMEOUT);
        let copy = Replica::open(database, files.standby_path()).await?;
        let seeded = copy.revision();
        while let Err(error) = copy.sync().await {
            self.wait_or_fail(error).await?;
        }
        files.replace_with_placeholder(
            name,
            seeded,
            copy.revision().context("the copy has no revision")?,
        )?;
        Ok(copy)
    }

    async fn ask_until_granted(&mut self, machine: &str) -> Result<(Duration, SupervisorResponse)> {
        loop {
            self.wait_until_closed().await;
            let requested_at = lease::now();
            match self
                .supervisor
                .send_action(SupervisorAction::Take { machine: machine.into() })
                .await
            {
                Ok(answer) => return Ok((requested_at, answer)),
                Err(error) => self.wait_or_fail(error).await?,
            }
        }
    }

    async fn wait_until_closed(&mut self) {
        while let Some((files, user)) =
            self.files.iter().find_map(|it| Some((it, it.locking_process()?)))
        {
            self.wait(&format!("{user} has {} open", files.path.display())).await;
        }
    }

    /// Waits a moment if a later attempt may succeed. Fails otherwise.
    async fn wait_or_fail(&mut self, error: DriverError) -> Result<()> {
        match error {
            DriverError::Sqlite { code: code::PARSE, .. } => {
                return Err(anyhow!("the cluster runs a version before 0.18: upgrade it first"));
            }
            DriverError::Invalid(_) => return Err(error.into()),
            error if is_permanent(&error) => return Err(error.into()),
            DriverError::Sqlite { message, .. } => self.wait(&message).await,
            error => self.wait(&format!("the cluster does not answer: {error}")).await,
        }
        Ok(())
    }

    async fn wait(&mut self, why: &str) {
        let start = why.split(':').next().unwrap_or(why);
        if self.printed_reason != start {
            start.clone_into(&mut self.printed_reason);
            (self.print_line)(&format!("waiting: {why}"));
        }
        sleep(ASK_EVERY).await;
    }
}
