//! Runs the application's code in a transaction that is committed once.

use std::time::Duration;

use super::database::{Begun, Database, WriteId};
use super::error::DbError;
use super::retry::Retries;
use super::tx::Tx;

/// Time after which a transaction is not begun again.
pub(crate) const RETRY_FOR: Duration = Duration::from_secs(30);

/// Runs `work`, and commits if it succeeds. `work` gives the transaction back with its result. If
/// the transaction is lost with its connection or its leader, `work` runs again in a new one.
pub async fn transaction<T, E: From<DbError>, F>(
    db: &dyn Database,
    mut work: impl FnMut(Tx) -> F,
) -> Result<T, E>
where
    F: Future<Output = (Result<T, E>, Tx)>,
{
    let (id, mut retries) = (WriteId::random(), Retries::new(RETRY_FOR));
    loop {
        let tx = begin_attempt(db, &id).await?;
        let failure = match work(tx).await {
            (Ok(value), tx) => match resolve(db, &id, tx.commit(Vec::new()).await).await? {
                None => return Ok(value),
                Some(failure) => failure,
            },
            (Err(error), tx) => tx.abort().await.filter(DbError::is_temporary).ok_or(error)?,
        };
        retries.after(failure).await?;
    }
}

/// Begins an attempt of a transaction. Fails if an earlier attempt was committed after all.
pub(crate) async fn begin_attempt(db: &dyn Database, id: &WriteId) -> Result<Tx, DbError> {
    let Begun::Open(tx) = db.begin_once(id).await? else {
        return Err(DbError::OutcomeUnknown("an earlier attempt was committed late".to_owned()));
    };
    Ok(tx)
}

/// Returns `None` if a transaction was committed, and else its error. If the commit got no answer,
/// looks `id` up in the database. Fails if that leaves the outcome unknown.
pub(crate) async fn resolve(
    db: &dyn Database,
    id: &WriteId,
    commit: Result<(), DbError>,
) -> Result<Option<DbError>, DbError> {
    let Err(DbError::OutcomeUnknown(cause)) = commit else { return Ok(commit.err()) };
    match db.begin_once(id).await {
        Ok(Begun::Before(_)) => Ok(None),
        Ok(Begun::Open(tx)) => {
            tx.rollback().await;
            Ok(Some(DbError::Lost(cause)))
        }
        Err(unknown @ DbError::OutcomeUnknown(_)) => Err(unknown),
        Err(error) => Err(DbError::OutcomeUnknown(error.to_string())),
    }
}
