//! Reads the rows of a window page by page. The database reads the next page while the caller works
//! on the present one. No connection or transaction stays open between two pages.
//!
//! *Invariant*: the window moves only past rows that have arrived. A call that fails or is
//! cancelled loses no row, and can be repeated.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::task::JoinHandle;

use super::table::Window;
use crate::db::{Database, DbError, Row, Statement};

/// Makes the query for the next page of a window.
type Select = Box<dyn Fn(&Window) -> Statement + Send + Sync>;

pub(crate) struct Pages {
    db: Arc<dyn Database>,
    select: Select,
    window: Window,
    /// Most rows that are still to be read.
    left: usize,
    page: VecDeque<Row>,
    /// True if the last read has returned no row.
    pub(super) found_nothing: bool,
    /// The prefetch of the next page. It is not aborted on drop, which would close its connection.
    prefetch: Option<JoinHandle<Result<Vec<Row>, DbError>>>,
}

impl Pages {
    /// Makes a reader of up to `count` rows of a window. Nothing is read yet.
    pub(crate) fn new(
        db: Arc<dyn Database>,
        window: Window,
        count: usize,
        select: impl Fn(&Window) -> Statement + Send + Sync + 'static,
    ) -> Pages {
        Pages {
            db,
            select: Box::new(select),
            window,
            left: count,
            page: VecDeque::new(),
            found_nothing: false,
            prefetch: None,
        }
    }

    /// Forgets all rows, and reads no more.
    pub(crate) fn close(&mut self) {
        (self.left, self.page, self.prefetch) = (0, VecDeque::new(), None);
    }

    pub(crate) async fn next(&mut self) -> Result<Option<Row>, DbError> {
        if self.page.is_empty()
            && let Some(prefetch) = self.read_ahead()
        {
            let read = prefetch.await.unwrap_or_else(|ended| Err(DbError::Lost(ended.to_string())));
            self.prefetch = None;
            // The page's size may have caused a timeout, so the next one is small.
            let rows = read.inspect_err(|_| self.window.limit(1))?;
            self.window.advance(&rows)?;
            self.found_nothing = rows.is_empty();
            (self.left, self.page) = (self.left.saturating_sub(rows.len()), rows.into());
            self.read_ahead();
        }
        Ok(self.page.pop_front())
    }

    /// Starts the read of the next page, unless it runs already or there is none.
    fn read_ahead(&mut self) -> Option<&mut JoinHandle<Result<Vec<Row>, DbError>>> {
        if self.prefetch.is_none() && self.left > 0 && !self.window.is_empty() {
            self.window.limit(self.left);
            let (db, query) = (self.db.clone(), (self.select)(&self.window));
            let read = async move { db.read_all(query).await };
            self.prefetch = Some(tokio::spawn(read));
        }
        self.prefetch.as_mut()
    }
}
