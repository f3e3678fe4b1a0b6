//! Free ports on loopback.

use std::net::TcpListener;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result, bail};

/// Ports for nodes, below the range that Linux uses for outgoing connections.
const PORTS: Range<u16> = 10_000..32_000;

/// Limit of attempts to find free ports.
const PORT_TRIES_MAX: usize = 10_000;

/// Returns an address at which no process listens.
pub fn free_address() -> Result<String> {
    let port = free_ports(1)?.pop().context("a free port")?;
    Ok(format!("127.0.0.1:{port}"))
}

/// Returns `count` consecutive free ports from `PORTS`. By default, Linux does not assign these
/// ports, so no outgoing connection takes one of them before the node has bound it.
pub fn free_ports(count: usize) -> Result<Vec<u16>> {
    static TRIED: AtomicU32 = AtomicU32::new(0);
    // Each test program starts its search at a different port.
    let first = std::process::id().wrapping_mul(101);
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    for _ in 0..PORT_TRIES_MAX {
        // The shared counter gives concurrent tests different ports.
        let next = first.wrapping_add(TRIED.fetch_add(u32::try_from(count)?, Ordering::Relaxed));
        let next = u16::try_from(next % u32::from(PORTS.end - PORTS.start))?;
        let ports: Vec<u16> = (PORTS.start + next..).take(count).collect();
        if ports.iter().all(is_free) {
            return Ok(ports);
        }
    }
    bail!("no {count} free ports in a row in {PORTS:?}")
}
