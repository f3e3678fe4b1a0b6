//! The Rust examples of the last release must compile. `cargo test --workspace` builds this file.
//! Nothing here runs.
//!
//! An error here is a broken promise (docs/compatibility.md). If users gain by the break, change the
//! example and write the upgrade step into the changelog, in one commit.

#![allow(warnings, clippy::all)]

macro_rules! programs {
    ($($name:ident = $path:literal,)*) => { $(#[path = $path] mod $name;)* };
}

programs! {
    driver = "../data/releases/0.17/manual/examples/driver.rs",
    embed = "../data/releases/0.17/manual/examples/embed.rs",
    first = "../data/releases/0.17/manual/examples/first.rs",
    replica = "../data/releases/0.17/manual/examples/replica.rs",
    schema = "../data/releases/0.17/manual/examples/schema.rs",
    balances = "../data/releases/0.17/manual/crates/events/examples/balances.rs",
    bank = "../data/releases/0.17/manual/crates/events/examples/bank.rs",
    orders = "../data/releases/0.17/manual/crates/events/examples/orders.rs",
    reactor = "../data/releases/0.17/manual/crates/events/examples/reactor.rs",
    worker = "../data/releases/0.17/manual/crates/events/examples/worker.rs",
}

fn main() {}
