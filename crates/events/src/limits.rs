//! Limits. They are the same on all engines, so that a program that runs on one runs on all.

use std::time::Duration;

/// Length of a name: of a log, lease, checkpoint, event type, source, tag or id.
pub const NAME_BYTES_MAX: usize = 255;

/// Length of a name that becomes a part of a longer one, such as an application's key.
pub const KEY_BYTES_MAX: usize = 200;

/// Default size limit of a payload or a state.
pub const PAYLOAD_BYTES_MAX: usize = 1 << 20;

/// Size of all values of one write. MariaDB's default limit of a message is 16 MiB.
pub const BATCH_BYTES_MAX: usize = 15 << 20;

/// Statements of one batch. A cluster stores their results with the write's id, in 64 KiB.
pub const BATCH_STATEMENTS_MAX: usize = 2300;

/// Size of the outcome that a transaction stores with its id.
pub const OUTCOME_BYTES_MAX: usize = 60 << 10;

/// Operations of one batch of `persistence`.
pub const BATCH_OPERATIONS_MAX: usize = 1000;

/// Events of one append, over all its logs.
pub const APPEND_EVENTS_MAX: usize = 500;

/// Tags of an event or a filter.
pub const TAGS_MAX: usize = 32;

/// Types of a filter.
pub const FILTER_TYPES_MAX: usize = 1000;

/// Filters of one read of a feed.
pub const FILTERS_MAX: usize = 16;

/// Failed events that a consumer may set aside (*park*). A further failure stops it.
pub const PARKED_MAX: u64 = 1000;

/// Time after which a consumer commits the events that it has handled.
pub(crate) const BATCH_TIME_MAX: Duration = Duration::from_millis(50);

/// Events of a reader's first page. Few, because a server sends all of them, however large.
pub(crate) const FIRST_PAGE_EVENTS: usize = 64;

/// Events that a cursor reads at once.
pub const PAGE_EVENTS_MAX: usize = 1000;

/// A cursor's page ends with the event that reaches this size.
pub const PAGE_BYTES_MAX: usize = 4 << 20;

/// Checks that every engine can store `name`. `what` names it in the error.
pub(crate) fn check_name(what: &str, name: &str, bytes_max: usize) -> Result<(), String> {
    if name.is_empty() {
        return Err(format!("{what} is empty"));
    }
    check_text(what, name, bytes_max)
}

/// Like [`check_name`], but allows an empty text.
pub(crate) fn check_text(what: &str, text: &str, bytes_max: usize) -> Result<(), String> {
    check_size(what, text.len(), bytes_max)?;
    if text.contains('\0') { Err(format!("{what} contains a NUL")) } else { Ok(()) }
}

pub(crate) fn check_size(what: &str, bytes: usize, bytes_max: usize) -> Result<(), String> {
    if bytes > bytes_max {
        return Err(format!("{what} has {bytes} bytes, and the limit is {bytes_max}"));
    }
    Ok(())
}

pub(crate) fn check_count(what: &str, count: usize, count_max: usize) -> Result<(), String> {
    if count > count_max {
        return Err(format!("there are {count} {what}, and the limit is {count_max}"));
    }
    Ok(())
}
