//! The programs of each release must compile: its unchanged examples, and `api.rs`, which uses each
//! public item with its types. `cargo test --workspace` builds this file. Nothing here runs.
//!
//! An error here is a broken promise (docs/compatibility.md). Restore the item, and leave the
//! release's files unchanged.

#![allow(warnings, clippy::all)]

macro_rules! programs {
    ($($name:ident = $path:literal,)*) => { $(#[path = $path] mod $name;)* };
}

programs! {
    api_0_1 = "../../../cluster-tests/data/releases/0.1/api.rs",
    driver_0_1 = "../../../cluster-tests/data/releases/0.1/examples/driver.rs",
    embed_0_1 = "../../../cluster-tests/data/releases/0.1/examples/embed.rs",
    schema_0_1 = "../../../cluster-tests/data/releases/0.1/examples/schema.rs",
    api_0_14 = "../../../cluster-tests/data/releases/0.14/api.rs",
    driver_0_14 = "../../../cluster-tests/data/releases/0.14/examples/driver.rs",
    embed_0_14 = "../../../cluster-tests/data/releases/0.14/examples/embed.rs",
    schema_0_14 = "../../../cluster-tests/data/releases/0.14/examples/schema.rs",
    balances_0_14 = "../../../cluster-tests/data/releases/0.14/examples/events/balances.rs",
    bank_0_14 = "../../../cluster-tests/data/releases/0.14/examples/events/bank.rs",
    reactor_0_14 = "../../../cluster-tests/data/releases/0.14/examples/events/reactor.rs",
    worker_0_14 = "../../../cluster-tests/data/releases/0.14/examples/events/worker.rs",
    api_0_15 = "../../../cluster-tests/data/releases/0.15/api.rs",
    driver_0_15 = "../../../cluster-tests/data/releases/0.15/examples/driver.rs",
    embed_0_15 = "../../../cluster-tests/data/releases/0.15/examples/embed.rs",
    replica_0_15 = "../../../cluster-tests/data/releases/0.15/examples/replica.rs",
    schema_0_15 = "../../../cluster-tests/data/releases/0.15/examples/schema.rs",
    balances_0_15 = "../../../cluster-tests/data/releases/0.15/examples/events/balances.rs",
    bank_0_15 = "../../../cluster-tests/data/releases/0.15/examples/events/bank.rs",
    orders_0_15 = "../../../cluster-tests/data/releases/0.15/examples/events/orders.rs",
    reactor_0_15 = "../../../cluster-tests/data/releases/0.15/examples/events/reactor.rs",
    worker_0_15 = "../../../cluster-tests/data/releases/0.15/examples/events/worker.rs",
    api_0_16 = "../../../cluster-tests/data/releases/0.16/api.rs",
}

fn main() {}
