//! A node as its host program sees it: settings first, and then a start and a stop.

use std::ffi::{CStr, CString, OsString};
use std::path::{Path, PathBuf};
use std::time::Duration;

use quire::internal::node::HostDir;
use quire::node::Config;
use quire::node::config::Timeouts;
use quire_base::{MemberInfo, NodeId, address};

use crate::bind::BoundSocket;
use crate::connect::ConnectFn;
use crate::failure::ApiFailure;
use crate::running::NodeThread;

/// Variable with the directory of the control socket. The `quire` commands read it too.
const CONTROL: &str = "QUIRE_CONTROL";

pub(crate) struct Handle {
    dir: HostDir,
    config: Config,
    bind_address: Option<CString>,
    /// The socket of `bind_address`, until the start.
    bound: Option<BoundSocket>,
    connect: Option<ConnectFn>,
    running: Option<NodeThread>,
    last_failure: CString,
}

impl Handle {
    pub(crate) fn new(id: NodeId, address: &str, dir: HostDir) -> Handle {
        let (config, last_failure) = (dir.config(id, address), CString::default());
        let (bind_address, bound, connect, running) = (None, None, None, None);
        Handle { dir, config, bind_address, bound, connect, running, last_failure }
    }

    pub(crate) fn check_arguments(&self) -> Result<(), ApiFailure> {
        if self.config.id == Some(0) {
            return Err(ApiFailure::misuse("no node has the id 0"));
        }
        if !self.dir.path().is_dir() {
            return Err(ApiFailure::Error(format!(
                "{} is no directory",
                self.dir.path().display()
            )));
        }
        address::check_opaque(&self.config.address).map_err(ApiFailure::Misuse)
    }

    pub(crate) fn record_failure(&mut self, why: &str) {
        self.last_failure = CString::new(why).unwrap_or_default();
    }

    pub(crate) fn last_failure(&self) -> &CStr {
        &self.last_failure
    }

    pub(crate) fn settings(&mut self) -> Result<&mut Config, ApiFailure> {
        match self.running {
            Some(_) => Err(ApiFailure::misuse("the node runs: stop it first")),
            None => Ok(&mut self.config),
        }
    }

    pub(crate) fn bind(&mut self, address: &str) -> Result<(), ApiFailure> {
        self.settings()?;
        self.bound = None;
        let (bound, name) = BoundSocket::at(address)?;
        (self.bound, self.bind_address) = (Some(bound), CString::new(name).ok());
        Ok(())
    }

    pub(crate) fn bind_address(&self) -> Option<&CStr> {
        self.bind_address.as_deref()
    }

    pub(crate) fn set_connect(&mut self, connect: ConnectFn) -> Result<(), ApiFailure> {
        self.settings()?;
        self.connect = Some(connect);
        Ok(())
    }

    pub(crate) fn set_latency(&mut self, latency: Duration) -> Result<(), ApiFailure> {
        if !(Duration::from_millis(1)..=Duration::from_secs(3600)).contains(&latency) {
            return Err(ApiFailure::misuse("a latency is from 1 ms to an hour"));
        }
        let (timeouts, least) = (&mut self.settings()?.timeouts, Timeouts::default());
        timeouts.heartbeat = least.heartbeat.max(latency * 3 / 2);
        timeouts.election_min = least.election_min.max(latency * 15);
        timeouts.election_max = least.election_max.max(latency * 30);
        let longest = timeouts.election_max;
        self.config.roles.offline_after = self.config.roles.offline_after.max(longest * 2);
        Ok(())
    }

    pub(crate) fn start(&mut self) -> Result<(), ApiFailure> {
        let mut config = self.read_environment()?;
        if let Some(hosted) = &mut config.hosted {
            hosted.control_dir = control_dir(self.dir.path())?;
        }
        let named = self.bind_address().map(CStr::to_string_lossy);
        let at = named.map_or(config.address.clone(), |it| it.into_owned());
        let (bound, at) =
            self.bound.take().map_or_else(|| BoundSocket::at(&at), |it| Ok((it, at.clone())))?;
        self.running =
            Some(NodeThread::start(self.dir.clone(), config, bound, at, self.connect.clone())?);
        Ok(())
    }

    pub(crate) fn hand_over(&mut self) -> Result<(), ApiFailure> {
        self.running.as_ref().ok_or(ApiFailure::misuse("the node does not run"))?.hand_over()
    }

    pub(crate) fn stop(&mut self) -> Result<(), ApiFailure> {
        self.running.take().ok_or(ApiFailure::misuse("the node does not run"))?.stop()
    }

    pub(crate) fn recover(&mut self, members: &[MemberInfo]) -> Result<(), ApiFailure> {
        self.read_environment()?;
        // go-dqlite shows only the error code, so log the message.
        Ok(self.dir.recover(members).inspect_err(|error| tracing::error!(%error, "no recovery"))?)
    }

    /// Returns the index and the term of the last log entry.
    pub(crate) fn last_entry(&mut self) -> Result<(u64, u64), ApiFailure> {
        self.settings()?;
        Ok(self.dir.last_entry()?.map_or((0, 0), |last| (last.index, last.term)))
    }

    /// Returns the program's settings, overridden by the `QUIRE_` variables. Also starts logging.
    fn read_environment(&mut self) -> Result<Config, ApiFailure> {
        let mut config = self.settings()?.clone();
        // The program's other variables need not be UTF-8.
        let text = |text: OsString| text.to_string_lossy().into_owned();
        let environment = std::env::vars_os().map(|(name, value)| (text(name), text(value)));
        let applied = config.apply_hosted_environment(environment);
        let ignored = applied.map_err(|error| ApiFailure::Error(error.to_string()))?;

        // Only a wrong level fails here, and that was checked above.
        let _ = quire_cli::logging::start(&config.log);
        for name in ignored {
            tracing::warn!(
                "{name} has no effect: libdqlite reads only variables for the settings in limits, \
                 log, member, roles and timeouts"
            );
        }
        Ok(config)
    }
}

fn control_dir(data: &Path) -> Result<Option<PathBuf>, ApiFailure> {
    let Some(dir) = std::env::var_os(CONTROL).filter(|it| !it.is_empty()) else { return Ok(None) };
    let dir = PathBuf::from(dir);
    let wrong = |why: String| ApiFailure::Error(format!("{CONTROL}={}: {why}", dir.display()));
    let existing = dir.ancestors().find_map(|it| it.canonicalize().ok());
    if existing.zip(data.canonicalize().ok()).is_some_and(|(it, data)| it.starts_with(data)) {
        // LXD copies the data directory while it runs, and would fail at a socket.
        return Err(wrong("name a directory outside of the node's".to_owned()));
    }
    quire_disk::create_private_dir(&dir).map_err(|error| wrong(error.to_string()))?;
    if std::os::unix::net::UnixStream::connect(dir.join(quire::node::config::local::CONTROL_SOCKET))
        .is_ok()
    {
        tracing::warn!(dir = %dir.display(), "another node has that control socket, so this one has none");
        return Ok(None);
    }
    Ok(Some(dir))
}
