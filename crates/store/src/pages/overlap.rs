//! Writes and syncs the files of several databases at the same time. A sync mostly waits, and a
//! disk serves many waiting syncs almost as fast as one.
//!
//! The threads belong to no pool, because the caller runs on a pool's thread and waits for them.
//!
//! *Invariant*: when [`overlap`] returns, the work has ended for every item.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use quire_disk::Disk;

/// Calls `work` for each item, on as many threads as `disk` allows. Returns the results in the
/// order of the items. Blocks.
pub(super) fn overlap<T: Sync, R: Send>(
    disk: &dyn Disk,
    items: &[T],
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let work_loop = || {
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            let Some(item) = items.get(index) else { return results };
            results.push((index, work(item)));
        }
    };

    let mut results = thread::scope(|scope| {
        // This thread works too, so the work gets done even if no further thread can be started.
        let start = |_| {
            let builder = thread::Builder::new().name("quire-sync".to_owned());
            builder.spawn_scoped(scope, work_loop).ok()
        };
        let helpers: Vec<_> = (1..disk.syncs_max().min(items.len())).map_while(start).collect();
        let mut results = work_loop();
        for helper in helpers {
            results.extend(helper.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        results
    });
    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}
