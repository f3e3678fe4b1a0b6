//! The four engines. All but `cluster` implement `Database` through `pooled`.

#[cfg(feature = "cluster")]
pub(super) mod cluster;
#[cfg(feature = "mysql")]
pub(super) mod mysql;
#[cfg(any(feature = "mysql", feature = "postgres", feature = "sqlite"))]
mod pool;
#[cfg(any(feature = "mysql", feature = "postgres", feature = "sqlite"))]
mod pooled;
#[cfg(feature = "postgres")]
pub(super) mod postgres;
#[cfg(feature = "postgres-tls")]
mod postgres_tls;
#[cfg(feature = "postgres")]
mod postgres_values;
#[cfg(feature = "sqlite")]
pub(super) mod sqlite;
#[cfg(any(feature = "mysql-tls", feature = "postgres-tls"))]
mod tls;
