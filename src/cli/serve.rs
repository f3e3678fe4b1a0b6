//! `quire serve`: runs one node until a signal, the end of its parent process, or a fatal error.
//!
//! On SIGHUP the process reads its configuration again. A new `limits.disk_budget` and new
//! contents of the TLS files take effect at once. All other changes take effect at the next start.
//!
//! *Invariant*: the process ends within [`STOP_MAX`] after SIGTERM or SIGINT. A second such signal
//! ends it at once.

use std::path::Path;
use std::time::Duration;

use anyhow::anyhow;
use clap::Args;
use tokio::runtime::Builder;
use tokio::signal::unix::SignalKind;

use super::image;
use crate::node::{Config, Node};

use quire_cli::args::{LogArgs, NodeArgs};
use quire_cli::logging;
use quire_cli::process::CommandError;
use quire_cli::run::signals::{StopRequest, StopSignals, listen_for};
use quire_config::variables;

/// Time limit of a stop. It includes the handover of leadership and the end of running requests.
const STOP_MAX: Duration = Duration::from_secs(9);

#[derive(Clone, Debug, Args)]
pub(crate) struct ServeArgs {
    #[command(flatten)]
    node: NodeArgs,
    /// Start although the last entries of the Raft log are lost; only if this is the only voter
    #[arg(long)]
    accept_loss: bool,
    /// Stop when standard input (a pipe) ends, so that the node ends with its parent process
    #[arg(long, hide = true)]
    parent_pipe: bool,
}

pub(crate) fn run(args: &ServeArgs, log: &LogArgs) -> Result<(), CommandError> {
    let in_container = std::env::var(variables::IN_CONTAINER)
        .is_ok_and(|value| variables::parse_bool(&value) == Some(true));
    let config = Config { accept_loss: args.accept_loss, in_container, ..args.node.load(log)? };
    logging::start(&config.log)?;
    // A parent process, such as `quire up`, has directories of its own for its nodes.
    let volume = Path::new(variables::VOLUME);
    if in_container && !args.parent_pipe && config.data_dir != volume {
        let has_default = std::env::var_os(variables::DATA_DIR).is_some_and(|dir| dir == volume);
        image::check_volume(&config, volume, has_default && args.node.dir.is_none())?;
        if has_default {
            image::link_control_socket(&config, volume);
        }
    }
    // This runtime mostly waits for signals, so one thread is enough. The node has its own threads.
    let runtime = Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| anyhow!("cannot wait for signals: {error}"))?;
    raise_file_limit();
    let outcome = runtime.block_on(serve(config, args.parent_pipe, || args.node.load(log)));
    // All necessary work is done, so the exit does not wait for the remaining tasks.
    runtime.shutdown_background();
    outcome
}

/// Logs at the info level, because Kubernetes sets such variables in each pod.
fn log_ignored_variables() {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let ignored: Vec<String> = names.filter(|name| variables::is_ignored(name)).collect();
    if !ignored.is_empty() {
        tracing::info!(names = ignored.join(" "), "these variables are no settings");
    }
}

/// Raises the limit of open files and sockets to the system's maximum. The default is often 1,024,
/// and the clients alone may need that many.
fn raise_file_limit() {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    let limit = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }) {
        tracing::warn!(%error, current = limit.current, "cannot raise the limit of open files");
    }
}

async fn serve(
    mut config: Config,
    parent_pipe: bool,
    load: impl Fn() -> Result<Config, CommandError>,
) -> Result<(), CommandError> {
    let mut stop = StopSignals::listen(parent_pipe)?;
    let mut reload = listen_for(SignalKind::hangup())?;
    let node = tokio::select! {
        started = Node::start(config.clone()) => started?,
        why = stop.requested() => {
            tracing::info!(%why, "stopped before the node had started");
            return Ok(());
        }
    };
    tracing::info!(address = node.address(), dir = %config.data_dir.display(), "serving");
    notify("READY=1");
    log_ignored_variables();
    let ended = loop {
        tokio::select! {
            why = stop.requested() => break Ok(why),
            why = node.wait_fatal() => return Err(anyhow!("the node cannot continue: \
                                                           {why}").into()),
            why = node.wait_gate_failed() => break Err(why),
            _ = reload.recv() => config = reloaded(&node, config, &load),
        }
    };
    let why = ended.as_ref().map_or_else(String::clone, StopRequest::to_string);
    tracing::info!(%why, "stopping");
    notify("STOPPING=1");
    let stopped = async {
        match &ended {
            // The parent process (such as `quire up`) runs a whole cluster. The other nodes are
            // stopping too, so none of them can take over leadership.
            Ok(StopRequest::ParentEnded) => node.stop_with_cluster().await,
            Ok(StopRequest::Signal(_)) | Err(_) => node.stop().await,
        }
    };
    tokio::select! {
        () = stopped => match ended {
            Ok(_) => Ok(()),
            // The schema gate, which migrates the database at startup, has failed.
            Err(why) => Err(anyhow!(why).into()),
        },
        () = stop.second_signal() => Err(anyhow!("ended at once by a second signal").into()),
        () = tokio::time::sleep(STOP_MAX) => Err(anyhow!(
            "the node did not stop within {} s and was ended; no acknowledged write is lost",
            STOP_MAX.as_secs()
        ).into()),
    }
}

/// Reloads the configuration and applies `limits.disk_budget`. Returns the configuration in effect.
fn reloaded(node: &Node, now: Config, load: &impl Fn() -> Result<Config, CommandError>) -> Config {
    node.reload_tls();
    let read = match load() {
        Ok(read) => Config { accept_loss: now.accept_loss, in_container: now.in_container, ..read },
        Err(CommandError::Usage(line)) => {
            tracing::error!(%line, "SIGHUP: the configuration is wrong; the old one stays in \
                                    effect");
            return now;
        }
        Err(CommandError::Operation(error)) => {
            tracing::error!(%error, "SIGHUP: the configuration cannot be read; the old one stays \
                                     in effect");
            return now;
        }
    };
    let mut next = now.clone();
    next.limits.disk_budget = read.limits.disk_budget;
    node.set_disk_budget(next.limits.disk_budget);
    tracing::info!(disk_budget = ?next.limits.disk_budget, "SIGHUP: the configuration was read");
    if next != read {
        tracing::warn!("SIGHUP: all other changes take effect at the next start");
    }
    next
}

/// Sends `state` to systemd, if this process runs as a service of `Type=notify`. A failure is
/// logged and otherwise ignored.
fn notify(state: &str) {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};
    let Some(path) = std::env::var("NOTIFY_SOCKET").ok() else { return };
    let address = match path.strip_prefix('@') {
        Some(name) => SocketAddr::from_abstract_name(name),
        None => SocketAddr::from_pathname(&path),
    };
    let reply =
        UnixDatagram::unbound().and_then(|socket| socket.send_to_addr(state.as_bytes(), &address?));
    if let Err(error) = reply {
        tracing::warn!(%error, "cannot tell the service manager about {state}");
    }
}
