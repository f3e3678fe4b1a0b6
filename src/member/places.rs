//! A place is a permit to run a short statement on a thread that serves clients. There is one place
//! for each core, and there is one thread more than that. So even when statements are slow, one
//! thread is left to read and write the sockets.

use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) struct Places(AtomicUsize);

impl Default for Places {
    fn default() -> Places {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        Places(AtomicUsize::new(cores))
    }
}

/// One place. Dropping it makes the place free.
pub(crate) struct Place<'a>(&'a AtomicUsize);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Release);
    }
}

impl Places {
    /// Takes a place for a short statement on this thread, if one is free.
    pub(crate) fn take(&self) -> Option<Place<'_>> {
        let free = &self.0;
        let take = |count: usize| count.checked_sub(1);
        let taken = free.fetch_update(Ordering::Acquire, Ordering::Relaxed, take);
        taken.is_ok().then(|| Place(free))
    }
}
