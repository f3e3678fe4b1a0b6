//! A connection on its way from the listener to the code that serves it.

use crate::access::Caller;
use crate::member::Member;
use crate::metrics::{Gauge, series};

use super::sockets::{ConnectionPermit, WatchedStream};

pub(crate) struct NewConnection {
    pub stream: WatchedStream,
    pub permit: ConnectionPermit,
    pub caller: Caller,
    pub origin: CallerOrigin,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallerOrigin {
    /// A client. It cannot open or dump a database while this node refuses clients.
    Client,
    /// A client of the control socket.
    Control,
    /// A member that uses a client's protocol. It is served even while clients are refused.
    Member,
}

impl CallerOrigin {
    /// True if the caller's token decides its rights. An application that embeds a node is trusted
    /// only until it sends one.
    pub(crate) fn heeds_token_of(self, caller: &Caller) -> bool {
        self == CallerOrigin::Client || !caller.is_trusted()
    }
}

/// Adds 1 to a gauge while it lives.
pub(crate) struct GaugeGuard(Gauge);

impl GaugeGuard {
    pub(crate) fn new(gauge: &Gauge) -> GaugeGuard {
        gauge.inc();
        GaugeGuard(gauge.clone())
    }

    pub(crate) fn connection(member: &Member, protocol: &str) -> GaugeGuard {
        GaugeGuard::new(&series(&member.metrics().connections, &[("door", protocol)]))
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}
