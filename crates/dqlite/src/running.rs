//! The thread that starts a node, watches it, and stops it. The host program's threads only wait
//! for it, so they need no runtime, and keep their signal masks.

use std::sync::{Arc, mpsc};
use std::thread::{Builder, JoinHandle};

use tokio::sync::mpsc as orders;

use quire::internal::node::HostDir;
use quire::internal::raft::names::{NameService, SystemNameService};
use quire::node::{Config, Node};

use crate::bind::BoundSocket;
use crate::connect::{ConnectFn, HostDialer};
use crate::failure::ApiFailure;
use crate::parked::ParkedListener;
use crate::signals::block_signals;

/// Gets a message when the start or the handover is done.
type DoneSender = mpsc::SyncSender<()>;

pub(crate) struct NodeThread {
    /// Dropping it stops the node.
    handovers: orders::Sender<DoneSender>,
    thread: JoinHandle<Result<(), String>>,
}

impl NodeThread {
    /// `bound` listens at `bind_address`.
    pub(crate) fn start(
        dir: HostDir,
        config: Config,
        bound: BoundSocket,
        bind_address: String,
        connect: Option<ConnectFn>,
    ) -> Result<NodeThread, ApiFailure> {
        let ((started, has_started), (handovers, asked)) =
            (mpsc::sync_channel(1), orders::channel(1));
        let run = move || {
            block_signals();
            let text = |error: std::io::Error| error.to_string();
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let parked = ParkedListener::of(&bound, &bind_address);
            let own = (config.address.clone(), bind_address);
            // With a connect function, host names are not resolved: it gets each address unchanged.
            let lookup =
                connect.is_none().then(|| Arc::new(SystemNameService) as Arc<dyn NameService>);
            let (connector, _calls) = HostDialer::start(own, connect).map_err(text)?;
            runtime.map_err(text)?.block_on(async {
                let listener = bound.into_listener().map_err(text)?;
                let node = dir.start(config, listener, Arc::new(connector), lookup).await;
                let node = node.map_err(|error| error.to_string())?;
                let _ = started.send(());
                let ended = watch(node, asked).await;
                parked.and_then(ParkedListener::park);
                ended
            })
        };
        let thread = Builder::new().name("quire-host".to_owned()).spawn(run);
        let thread = thread.map_err(|error| ApiFailure::Error(format!("no thread: {error}")))?;
        let running = NodeThread { handovers, thread };
        match has_started.recv() {
            Ok(()) => Ok(running),
            Err(_) => {
                running.stop().and(Err(ApiFailure::Error("the node did not start".to_owned())))
            }
        }
    }

    pub(crate) fn hand_over(&self) -> Result<(), ApiFailure> {
        let (done, is_done) = mpsc::sync_channel(1);
        // If the node has failed, `done` is dropped, and `recv` fails.
        let _ = self.handovers.try_send(done);
        is_done.recv().map_err(|_| ApiFailure::Error("an error has ended the node".to_owned()))
    }

    pub(crate) fn stop(self) -> Result<(), ApiFailure> {
        drop(self.handovers);
        let panicked = |_| Err("the node panicked: this is a bug".to_owned());
        self.thread.join().unwrap_or_else(panicked).map_err(ApiFailure::Error)
    }
}

/// Stops the node when the program asks, or after a fatal error. Clients then look for another
/// member.
async fn watch(node: Node, mut handovers: orders::Receiver<DoneSender>) -> Result<(), String> {
    let ended = loop {
        tokio::select! {
            biased;
            why = node.wait_fatal() => break Err(why),
            asked = handovers.recv() => {
                let Some(done) = asked else { break Ok(()) };
                node.hand_over().await;
                let _ = done.send(());
            }
        }
    };
    node.stop_with_cluster().await;
    ended
}
