//! Tests of `quire-events` on all its engines: an SQLite file, a cluster of processes, an embedded
//! node, and real servers of PostgreSQL, PgBouncer, MariaDB and MySQL.

mod base;
mod commands;
mod competition;
mod conductor;
mod crashes;
mod engines;
mod erasures;
mod example;
mod gate;
mod hosted;
mod http;
mod paused;
mod projectors;
mod providers;
mod readers;
mod released;
mod servers;
mod streams;
mod tls;
