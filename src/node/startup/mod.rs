//! Steps of a start: the node checks its directory and its identity, opens its log, and founds or
//! joins a cluster.

pub(super) mod checks;
pub(super) mod founding;
pub(crate) mod identity;
pub(super) mod log_repair;
pub(super) mod moves;
pub(super) mod other_clusters;
pub(super) mod registration;
pub(super) mod search;
pub(super) mod stamp;
pub(super) mod unverified_copy;

use std::sync::Arc;

use crate::tls::Tls;
use quire_base::Env;
use quire_client::Dial;
use quire_config::Config;
use quire_disk::Disk;

/// What the steps of a start share, until the log is open.
#[derive(Clone, Copy)]
pub(crate) struct Startup<'a> {
    pub config: &'a Config,
    pub disk: &'a Arc<dyn Disk>,
    pub dialer: &'a Arc<dyn Dial>,
    pub tls: Option<&'a Tls>,
    pub env: &'a Env,
}
