//! Our clients, and those of dqlite.

pub mod driver;
pub mod go;
pub mod identity;
pub mod javascript;
pub mod libdqlite;
pub mod own_clients;
pub mod python;
pub mod watch;
