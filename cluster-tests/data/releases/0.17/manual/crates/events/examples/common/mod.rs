//! What all examples need: a database, and envelopes.
#![allow(dead_code, reason = "each example uses a part")]

use std::sync::Arc;
use std::time::SystemTime;

use quire_events::db::{self, Database, PoolOptions, WriteId};
use quire_events::persistence::{Envelope, Identity};
use quire_events::{BoxError, schema};

/// Connects to `$EVENTS_URL`, such as `quire://127.0.0.1:9001/bank`, or else to a file in `dir`.
pub async fn database(dir: &tempfile::TempDir) -> Result<Arc<dyn Database>, BoxError> {
    let file = format!("sqlite:{}/example.db", dir.path().display());
    let db = db::connect(&std::env::var("EVENTS_URL").unwrap_or(file), PoolOptions::default())?;
    schema::create_schema(&*db).await?;
    Ok(db)
}

/// Wraps a message of the application `app` that has no cause.
pub fn envelope(app: &str, name: &str, content: &impl serde::Serialize) -> Envelope {
    let id = format!("{:032x}", u128::from_le_bytes(WriteId::random().bytes()));
    Envelope {
        message_id: id.clone(),
        causation_id: id.clone(),
        correlation_id: id,
        source_application: Identity::new(app, app),
        created_at: humantime::format_rfc3339_nanos(SystemTime::now()).to_string(),
        portable_name: name.to_owned(),
        media_type: "application/json".to_owned(),
        data: serde_json::to_vec(content).expect("a message is plain data").into(),
        ..Envelope::default()
    }
}
