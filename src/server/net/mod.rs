//! Connections before they have a protocol. `listen` accepts them, `sockets` limits their number,
//! and `dispatch` performs TLS handshakes and picks the protocol by the first eight bytes.

pub(super) mod accepted;
pub(super) mod closings;
pub(super) mod dispatch;
pub(super) mod listen;
pub(super) mod own_name;
pub(super) mod sockets;
