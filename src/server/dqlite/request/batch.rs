//! Batches: several statements in one request and one transaction. The answer has one row for each
//! statement.

use bytes::BytesMut;

use super::{DqliteConnection, Refusal, Served, text, values};
use crate::server::dqlite::sink::RowsSink;
use crate::sqlite::{self, Cancel};
use quire_client::wire::{BatchItem, EXTENSION_VERSION_WATCH, Value};

/// Returns the memory that a statement of a batch needs in addition to the request's frame.
fn decoded_bytes(item: &BatchItem) -> usize {
    let fixed = size_of::<BatchItem>() + size_of::<sqlite::BatchStatement>();
    fixed + item.sql.as_bytes().len() + item.params.len() * size_of::<Value>()
}

impl DqliteConnection {
    pub(super) async fn batch(
        &mut self,
        database: u64,
        statements: &[BatchItem],
        cancel: &Cancel,
        out: &mut BytesMut,
    ) -> Result<Served, Refusal> {
        // The batch uses up its request id, even if it fails.
        let request = self.request.take();
        self.check_open(database)?;
        let _decoded = self.hold_decoded(statements.iter().map(decoded_bytes).sum())?;
        let may_return = self.version >= EXTENSION_VERSION_WATCH;
        let statements = statements.iter().map(|BatchItem { sql, changes, params }| {
            let (sql, params) = (text(sql)?.to_owned(), values(params)?);
            Ok(sqlite::BatchStatement { sql, params, changes: *changes, may_return })
        });
        let statements = statements.collect::<Result<Vec<_>, Refusal>>()?;
        // `quire sessions` shows only the first statement of a batch.
        self.record.begin(statements.first().map_or("", |first| &first.sql));
        let sink = RowsSink::new(true, &self.account);
        let open = self.opened(request)?;
        let answer = open.session.batch(statements, cancel, sink).await;
        open.waited = open.session.waited();
        self.rows(answer, cancel, out).map(Served::Written)
    }
}
