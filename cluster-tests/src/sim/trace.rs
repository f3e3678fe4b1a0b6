//! The events of a run, as lines with the simulated time. Two runs of one seed have the same lines.
//!
//! *Invariant*: a line depends only on the seed. No line contains a memory address or real time.

use std::cell::{Cell, RefCell};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::Duration;

/// Keeps a hash of all lines of a run. If `print` is true, the lines also go to standard error.
#[derive(Default)]
pub struct Trace {
    hash: RefCell<DefaultHasher>,
    now: Cell<Duration>,
    print: bool,
}

impl Trace {
    pub fn new(print: bool) -> Trace {
        Trace { print, ..Trace::default() }
    }

    pub fn set_now(&self, now: Duration) {
        self.now.set(now);
    }

    /// Returns the simulated time since the beginning.
    pub fn now(&self) -> Duration {
        self.now.get()
    }

    /// Adds a line.
    pub fn record(&self, what: impl FnOnce() -> String) {
        let what = what();
        (self.now.get(), &what).hash(&mut *self.hash.borrow_mut());
        if self.print {
            eprintln!("{:10.3} {what}", self.now.get().as_secs_f64());
        }
    }

    /// Returns the hash, which is equal for two runs of one seed.
    pub fn digest(&self) -> u64 {
        self.hash.borrow().finish()
    }
}
