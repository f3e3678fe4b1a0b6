//! Tells from the first bytes of a connection what it is, and hands it to the code that serves it.
//!
//! ```text
//! 8 bytes -+- QUIREPR1 ------ peer; on its clients' channel: 8 bytes again
//!          +- 1 ------------- dqlite protocol
//!          +- a method ------ HTTP
//!          +- QUIREVIA ------ control socket only: a tunnel to another member
//!          +- 16 03 -- TLS -+- ALPN quire-peer/1 -- peer
//!                           +- ALPN quire-join/1 -- invited node
//!                           +- any other ---------- client: 8 bytes again
//! ```
//!
//! *Invariant*: each step has a time limit. The consensus thread performs no incoming handshake. If
//! the node demands TLS of peers, no frame reaches consensus without a peer's certificate.

use std::io::{self, ErrorKind};
use std::net::IpAddr;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::metrics::series;
use crate::raft::frames::{Channel, Hello, PREAMBLE};
use crate::raft::peers;
use crate::server::context::ConnectionContext;
use crate::server::dqlite::gateway;
use crate::server::http::Http;
use crate::tls::{Visitor, join};
use quire_base::{address, limits};
use quire_client::wire::Handshake;
use quire_config::local::TUNNEL;

use super::accepted::{CallerOrigin, GaugeGuard, NewConnection};
use super::sockets::{CLOSED_FOR_ANOTHER, SocketState, WatchedStream, unbox};

const PROTOCOLS: &str = "This is Quire. This port speaks HTTP and the dqlite protocol, with TLS if \
                         the node has a certificate.\r\n";

type Word = [u8; Handshake::BYTES];

pub(crate) struct Dispatcher {
    pub context: Arc<ConnectionContext>,
    pub(super) http: Arc<Http>,
    consensus: Handle,
    stopping: watch::Receiver<bool>,
    /// Each served client holds a sender, so that a stopping node can wait for its clients.
    serving: mpsc::WeakSender<()>,
}

fn is_tls(word: Word) -> bool {
    word.starts_with(&[0x16, 0x03])
}

/// True when the word begins with a method and a space.
fn is_http(word: Word) -> bool {
    let letters = word.iter().take_while(|byte| byte.is_ascii_uppercase()).count();
    letters >= 3 && word.get(letters) == Some(&b' ')
}

/// True when the client has only disconnected, as a proxy's health check does. One that rejects the
/// handshake sends an alert.
fn has_left(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionReset | ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof
    )
}

impl Dispatcher {
    /// Creates the dispatcher. The current runtime must be that of consensus.
    pub(crate) fn new(
        context: ConnectionContext,
        stopping: watch::Receiver<bool>,
        serving: mpsc::WeakSender<()>,
    ) -> Arc<Dispatcher> {
        let context = Arc::new(context);
        let http = Http::new(context.clone(), stopping.clone());
        Arc::new(Dispatcher { context, http, consensus: Handle::current(), stopping, serving })
    }

    /// A node in a container may listen on more addresses than its settings say. Without access
    /// control, it must still serve only loopback.
    fn is_only_for_loopback(&self) -> bool {
        let config = self.context.member.config();
        config.in_container
            && address::is_local(config.listens_at())
            && self.context.access.rules().is_open()
    }

    /// Serves a connection from its first bytes on.
    pub(crate) async fn dispatch(self: Arc<Dispatcher>, mut accepted: NewConnection) -> Option<()> {
        let from_network =
            accepted.permit.address().is_some_and(|from: IpAddr| !from.is_loopback());
        if from_network && self.is_only_for_loopback() {
            let why = "without access control, this node serves only its container: run `quire \
                       access on`, or choose an address with --listen";
            return self.refuse("unknown", "handshake", why);
        }
        accepted.caller.is_exposed = from_network && !self.context.allows_plain_text;
        match self.first_word(&mut accepted).await? {
            word if is_tls(word) && self.context.tls.is_some() => {
                accepted.stream.unread(&word);
                self.spawn_on_client_runtime(accepted, |dispatcher, accepted| {
                    dispatcher.shake_hands(accepted)
                });
            }
            TUNNEL if accepted.origin == CallerOrigin::Control => {
                self.spawn_on_client_runtime(accepted, Dispatcher::tunnel)
            }
            word => self.serve_uncertified(accepted, word).await?,
        }
        Some(())
    }

    /// Serves a connection that has shown no certificate of a peer.
    async fn serve_uncertified(
        self: Arc<Dispatcher>,
        mut accepted: NewConnection,
        word: Word,
    ) -> Option<()> {
        if word != PREAMBLE {
            return self.serve_client(accepted, word).await;
        }
        if self.context.tls.as_ref().is_some_and(|tls| tls.requires_peer_tls()) {
            let why = "a peer came without a certificate: give it the cluster's secret_file";
            self.refuse("peer", "no_certificate", why);
            let refusal = super::listen::refuse_plain_peer(&mut accepted.stream);
            return self.unless_evicted(accepted.permit.state(), refusal).await;
        }
        self.serve_peer(accepted, None).await
    }

    async fn shake_hands(self: Arc<Dispatcher>, accepted: NewConnection) -> Option<()> {
        let NewConnection { stream, permit, mut caller, origin } = accepted;
        let accept = self.context.tls.as_ref()?.accept(stream);
        let shaken = self.with_timeout(permit.state(), Box::pin(accept), "a TLS handshake").await;
        if let Some(Err(error)) = &shaken
            && has_left(error)
        {
            tracing::debug!(%error, "a client left during its TLS handshake");
            return None;
        }
        let result = if matches!(shaken, Some(Ok(_))) { "ok" } else { "failed" };
        series(&self.context.member.metrics().handshakes, &[("result", result)]).inc();
        let (stream, visitor) = match shaken? {
            Ok(shaken) => shaken,
            Err(error) => return self.refuse("tls", "handshake", format!("TLS failed: {error}")),
        };
        caller.is_exposed = false;
        let stream = WatchedStream::new(Box::new(stream), &permit);
        let mut accepted = NewConnection { stream, permit, caller, origin };
        match visitor {
            Visitor::Peer { name } => {
                self.consensus.clone().spawn(async move {
                    accepted.stream.move_here().ok()?;
                    (self.first_word(&mut accepted).await? == PREAMBLE).then_some(())?;
                    self.serve_peer(accepted, name).await
                });
                Some(())
            }
            Visitor::Joiner => self.serve_joiner(accepted).await,
            Visitor::Client { user } => {
                user.inspect(|user| accepted.caller.set_certificate(user));
                let word = self.first_word(&mut accepted).await?;
                self.serve_uncertified(accepted, word).await
            }
        }
    }

    /// Serves a peer. `name` is the name in its certificate, if that name tells members apart.
    async fn serve_peer(
        self: Arc<Dispatcher>,
        accepted: NewConnection,
        name: Option<String>,
    ) -> Option<()> {
        let NewConnection { stream, permit, mut caller, .. } = accepted;
        let counted = GaugeGuard::connection(&self.context.member, "peer");
        let screen = |hello: &Hello| {
            name.iter().try_for_each(|name| self.context.access.check_peer(hello.from, name))?;
            caller.trust(&format!("node {}", hello.from));
            Ok(())
        };
        // Connections for log entries and snapshots are never closed to make room, because only
        // members open them. Other kinds may come from nodes that are not members.
        let mut origin = CallerOrigin::Member;
        let admitted = |channel| {
            if channel == Channel::Application {
                origin = CallerOrigin::Client;
            }
            permit.state().set_pinned(matches!(channel, Channel::Append | Channel::Snapshot));
        };
        let serve = peers::serve(stream, self.context.peers.clone(), screen, admitted);
        let served = self.unless_evicted(permit.state(), serve).await?;
        let served =
            served.inspect_err(|error| tracing::debug!(%error, "a peer's connection ended"));
        // The peer continues as a client.
        let stream = *unbox::<WatchedStream>(served.ok()??).ok()?;
        drop(counted);
        caller.is_exposed = false;
        let mut accepted = NewConnection { stream, permit, caller, origin };
        let word = self.first_word(&mut accepted).await?;
        self.serve_client(accepted, word).await
    }

    async fn serve_client(
        self: Arc<Dispatcher>,
        mut accepted: NewConnection,
        word: Word,
    ) -> Option<()> {
        // The upgrade fails if the node is stopping and no longer waits for clients.
        let serving = self.serving.upgrade()?;
        // dqlite has no HTTP, so a host program does not guard against web pages.
        let has_http = accepted.origin != CallerOrigin::Client
            || self.context.member.config().hosted.is_none();
        if let Some(handshake) = Handshake::from_word(u64::from_le_bytes(word)) {
            let (context, stopping) = (self.context.clone(), self.stopping.clone());
            gateway::serve(accepted, handshake, context, stopping, serving).await;
        } else if is_http(word) && has_http {
            accepted.stream.unread(&word);
            self.spawn_on_client_runtime(accepted, |dispatcher, accepted| async move {
                let _serving = serving;
                dispatcher.http.clone().serve(accepted).await
            });
        } else {
            drop(serving);
            let why = match is_tls(word) {
                true => {
                    "a client wants TLS, but this node has no certificate: set secret_file".into()
                }
                false => format!("unknown protocol {:016x}", u64::from_le_bytes(word)),
            };
            self.refuse("unknown", "protocol", why);
            // A small number is another version of dqlite's protocol. Its client would take the
            // text for a frame.
            (has_http && u64::from_le_bytes(word) > u64::from(u8::MAX)).then_some(())?;
            accepted.stream.write_all(PROTOCOLS.as_bytes()).await.ok()?;
            self.unless_evicted(accepted.permit.state(), accepted.stream.linger_close()).await?;
        }
        Some(())
    }

    async fn serve_joiner(&self, accepted: NewConnection) -> Option<()> {
        let NewConnection { mut stream, permit, caller, .. } = accepted;
        let request =
            self.with_timeout(permit.state(), join::read_line(&mut stream), "an invitation");
        let request = request.await?.ok()?;
        let reply = self.context.access.redeem(&request, &caller).await;
        join::write_line(&mut stream, &reply).await.ok()
    }

    /// Connects the control socket to another member, which then trusts the connection. So a
    /// command on any member's machine reaches the leader without a token.
    async fn tunnel(self: Arc<Dispatcher>, accepted: NewConnection) -> Option<()> {
        let NewConnection { mut stream, permit, .. } = accepted;
        let read = async {
            let mut wanted = vec![0; usize::from(stream.read_u8().await.ok()?)];
            stream.read_exact(&mut wanted).await.ok()?;
            String::from_utf8(wanted).ok()
        };
        let wanted = self.with_timeout(permit.state(), read, "the address of a tunnel").await??;
        let members = self.context.member.core().view().members;
        let is_wanted = |listed: &&String| {
            address::for_clients(listed) == wanted || address::for_members(listed) == wanted
        };
        let listed = members.iter().map(|member| &member.address).find(is_wanted)?;
        let mut member = self.context.member_dialer.dial(listed).await.ok()?;
        permit.state().set_pinned(true);
        stream.write_u8(1).await.ok()?;
        tokio::io::copy_bidirectional(&mut stream, &mut member).await.ok().map(drop)
    }

    /// Continues with `serve` on the clients' threads.
    fn spawn_on_client_runtime<F>(
        self: Arc<Dispatcher>,
        mut accepted: NewConnection,
        serve: impl FnOnce(Arc<Dispatcher>, NewConnection) -> F + Send + 'static,
    ) where
        F: Future<Output = Option<()>> + Send + 'static,
    {
        let clients = self.context.client_runtime.as_ref().unwrap_or(&self.consensus).clone();
        clients.spawn(async move {
            accepted.stream.move_here().ok()?;
            Box::pin(serve(self, accepted)).await
        });
    }

    /// Reads the eight bytes that name the protocol. `None` if they do not come.
    async fn first_word(&self, accepted: &mut NewConnection) -> Option<Word> {
        let mut word = Word::default();
        let read = accepted.stream.read_exact(&mut word);
        self.with_timeout(accepted.permit.state(), read, "a protocol number").await?.ok()?;
        Some(word)
    }

    /// Runs one step before a connection is served. `what` names the step in the log.
    async fn with_timeout<T>(
        &self,
        state: &SocketState,
        step: impl Future<Output = T>,
        what: &str,
    ) -> Option<T> {
        let done = self.unless_evicted(state, timeout(limits::HANDSHAKE_TIMEOUT, step)).await?.ok();
        if done.is_none() {
            self.refuse("unknown", "timeout", format!("{what} did not arrive in time"));
        }
        done
    }

    /// Runs `work`, unless the socket must make room for another one.
    async fn unless_evicted<T>(
        &self,
        state: &SocketState,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            () = state.evicted() => {
                self.refuse("unknown", "room", CLOSED_FOR_ANOTHER);
                None
            }
            done = work => Some(done),
        }
    }

    /// Counts and logs a connection that is not served. Always returns `None`.
    pub(crate) fn refuse(
        &self,
        protocol: &str,
        reason: &str,
        why: impl Into<String>,
    ) -> Option<()> {
        series(&self.context.member.metrics().refused, &[("door", protocol), ("reason", reason)])
            .inc();
        self.context.closings.record(why);
        None
    }
}
