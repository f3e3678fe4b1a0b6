//! Charges requests and results against `limits.memory`.

use rusqlite::ffi;

use crate::sqlite::{Delivery, SqlError};
use quire_base::limits;
use quire_base::memory::Reservation;

/// A result up to this size is not charged to the client's account. A charge is slow, because it
/// updates a counter that all threads share.
pub(crate) const RESULT_BYTES_FREE: usize = 4 << 10;

/// A larger result is charged in multiples of this size.
const STEP_BYTES: usize = 64 << 10;

/// Size limit of a result with `Delivery::Buffered`.
const HELD_BYTES_MAX: usize = 64 << 20;

/// Returns the bytes to charge for a request that takes `bytes`. `None` for a small request.
pub(crate) fn request_charge(bytes: usize) -> Option<u64> {
    (bytes > limits::REQUEST_BYTES_FREE).then(|| (bytes - limits::REQUEST_BYTES_FREE) as u64)
}

/// Makes `held` cover a result that grows to `bytes`.
#[inline]
pub(crate) fn charge_result(held: &mut Reservation, bytes: usize) -> Result<(), SqlError> {
    if bytes <= RESULT_BYTES_FREE || bytes as u64 <= held.bytes() {
        return Ok(());
    }
    let resized = held.resize(bytes.next_multiple_of(STEP_BYTES) as u64);
    resized.map_err(|exhausted| SqlError::new(ffi::SQLITE_NOMEM, &exhausted.to_string()))
}

/// Fails if a result has filled its sink with `bytes`, and `delivery` allows no more.
pub(crate) fn check_full(delivery: Delivery, bytes: usize) -> Result<(), SqlError> {
    let why = "the result exceeds 64 MiB, the limit inside a transaction that writes and in a list \
               of results: read fewer rows at a time";
    match delivery {
        Delivery::OneMessage => Err(SqlError::new(ffi::SQLITE_INTERRUPT, "too many rows")),
        Delivery::Buffered if bytes > HELD_BYTES_MAX => Err(SqlError::new(ffi::SQLITE_TOOBIG, why)),
        _ => Ok(()),
    }
}
