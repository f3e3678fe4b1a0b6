//! `/db/DB/leases`. The database's clock sets each expiry.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::json;
use super::logs;
use super::refusal::Refusal;
use crate::db::{Database, DbError, WriteId};
use crate::lease::{self, Fence, LeaseInfo, LeaseOptions, TTL_MAX};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct LeaseBody {
    fence: Option<String>,
    ttl_seconds: Option<f64>,
}

#[derive(Serialize)]
struct TakenLease {
    fence: String,
    number: u64,
}

#[derive(Serialize)]
struct LeaseList {
    leases: Vec<ListedLease>,
}

#[derive(Serialize)]
struct ListedLease {
    name: String,
    number: u64,
    expires_in_seconds: u128,
}

impl LeaseBody {
    fn ttl(&self) -> Result<Duration, Refusal> {
        match self.ttl_seconds.map(Duration::try_from_secs_f64) {
            None => Ok(LeaseOptions::DEFAULT_TTL),
            Some(Ok(ttl)) if !ttl.is_zero() && ttl <= TTL_MAX => Ok(ttl),
            Some(_) => {
                let max = TTL_MAX.as_secs();
                Err(Refusal::bad(format!("ttl_seconds must be above 0, and at most {max}")))
            }
        }
    }

    fn fence_of(&self, name: &str) -> Result<Fence, Refusal> {
        let token = self.fence.as_deref().ok_or_else(|| Refusal::bad("the body has no fence"))?;
        let fence = token.parse::<Fence>()?;
        if fence.lease() != name {
            return Err(Refusal::bad(format!("the fence belongs to the lease {}", fence.lease())));
        }
        Ok(fence)
    }
}

pub(super) enum LeaseChange {
    Take(String, Duration),
    Renew(Fence, Duration),
    Release(Fence),
}

impl LeaseChange {
    pub(super) fn take(name: String, body: &[u8]) -> Result<LeaseChange, Refusal> {
        let body: LeaseBody = json::parse(body)?;
        if body.fence.is_some() {
            return Err(Refusal::bad("POST takes no fence: renew the lease with PUT"));
        }
        Ok(LeaseChange::Take(name, body.ttl()?))
    }

    pub(super) fn renew(name: &str, body: &[u8]) -> Result<LeaseChange, Refusal> {
        let body: LeaseBody = json::parse(body)?;
        Ok(LeaseChange::Renew(body.fence_of(name)?, body.ttl()?))
    }

    pub(super) fn release(name: &str, body: &[u8]) -> Result<LeaseChange, Refusal> {
        let body: LeaseBody = json::parse(body)?;
        if body.ttl_seconds.is_some() {
            return Err(Refusal::bad("DELETE takes no ttl_seconds: renew the lease with PUT"));
        }
        Ok(LeaseChange::Release(body.fence_of(name)?))
    }

    pub(super) async fn run(self, db: &dyn Database, id: &WriteId) -> Result<String, Refusal> {
        logs::require_tables(db).await?;
        let statement = match self {
            LeaseChange::Take(name, ttl) => return take(db, id, &name, ttl).await,
            LeaseChange::Renew(fence, ttl) => fence.renewal(db.dialect(), None, ttl),
            LeaseChange::Release(fence) => fence.release(),
        };
        match db.write(id, statement.into()).await {
            Ok(_) => Ok(json::EMPTY.to_owned()),
            Err(DbError::Unmet { .. }) => Err(Refusal::fenced()),
            Err(error) => Err(error.into()),
        }
    }
}

async fn take(
    db: &dyn Database,
    id: &WriteId,
    name: &str,
    ttl: Duration,
) -> Result<String, Refusal> {
    // The owner is derived from the idempotency key, so that a retry sends the same batch.
    let owner = xxh3_128(&id.bytes()).to_le_bytes();
    let Some(fence) = lease::take(db, id, name, owner, None, ttl).await? else {
        return Err(Refusal::new(409, "LEASE_HELD", format!("the lease {name} has an owner")));
    };
    Ok(json::to_text(&TakenLease { fence: fence.to_string(), number: fence.number() }))
}

pub(super) async fn list(db: &dyn Database) -> Result<String, Refusal> {
    logs::require_tables(db).await?;
    let listed = |lease: LeaseInfo| ListedLease {
        name: lease.name,
        number: lease.fence,
        expires_in_seconds: lease.expires_in.as_millis().div_ceil(1000),
    };
    let leases = lease::list(db).await?.into_iter().map(listed).collect();
    Ok(json::to_text(&LeaseList { leases }))
}
