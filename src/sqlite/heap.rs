//! Allocator for SQLite. It counts the memory of each SQLite connection, and charges that memory to
//! an `Account`: the memory budget of the client that uses the connection. A client beyond its
//! limit gets SQLITE_NOMEM, and other clients are not affected.
//!
//! A [`Heap`] belongs to one SQLite connection. [`Heap::enter`] selects it for the current thread.
//! Each allocation records its heap, so any thread can free it correctly.
//!
//! An allocation also fails when the thread uses too much stack. This stops a deep recursion in
//! SQLite before the stack overflows.
//!
//! An allocator can be installed only before SQLite is first used. If an application used SQLite
//! before it started a node, nothing is counted.
//!
//! *Invariant*: the counters of a heap exist as long as any allocation that they count. Most
//! allocations change one atomic number. No allocation takes a lock that another connection uses.
#![allow(unsafe_code)]

use std::alloc::{Layout, alloc, dealloc, realloc};
use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;
use rusqlite::ffi;

use quire_base::limits;
use quire_base::memory::{Account, MemoryExhausted};

/// A heap takes bytes from its account in multiples of this size.
const STEP_BYTES: u64 = 64 << 10;

/// Value of `HeapUsage::taken` (the bytes taken from the account) for a heap without an account.
const UNCOUNTED: u64 = u64::MAX;

struct HeapUsage {
    /// Bytes allocated, plus 1 for each [`Heap`] and thread that refers to this `HeapUsage`. So the
    /// number is also a reference count: the `HeapUsage` is freed when it reaches 0.
    used: AtomicU64,
    taken: AtomicU64,
    payer: Mutex<Payer>,
}

#[derive(Default)]
struct Payer {
    account: Option<Arc<Account>>,
    /// Reason of the last failed allocation.
    refused: Option<MemoryExhausted>,
}

pub(crate) struct Heap(NonNull<HeapUsage>);

// SAFETY: the counters are atomic or behind a lock.
unsafe impl Send for Heap {}
// SAFETY: the counters are atomic or behind a lock.
unsafe impl Sync for Heap {}

/// Heap in use on a thread.
struct ThreadHeap {
    /// Counters of the selected heap. Null if this thread has not entered a heap.
    usage: Cell<*const HeapUsage>,
    /// Set while the account's limit does not apply.
    unlimited: Cell<bool>,
    /// Countdown to the allocation that fails, for tests. 0: none fails.
    failing: Cell<u32>,
    /// Highest stack address at which this thread called `Heap::enter`. The stack grows downwards,
    /// so the stack depth is measured from here.
    stack_top: Cell<usize>,
}

thread_local! {
    static CURRENT: ThreadHeap = const {
        ThreadHeap {
            usage: Cell::new(ptr::null()),
            unlimited: Cell::new(false),
            failing: Cell::new(0),
            stack_top: Cell::new(0),
        }
    };
}

impl HeapUsage {
    /// Counts `bytes` before their allocation. Returns false when the account refuses them.
    fn add(&self, bytes: u64, unlimited: bool) -> bool {
        let used = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used <= self.taken.load(Ordering::Relaxed) || self.take_more(used, unlimited) {
            return true;
        }
        self.used.fetch_sub(bytes, Ordering::Relaxed);
        false
    }

    #[cold]
    fn take_more(&self, used: u64, unlimited: bool) -> bool {
        let mut payer = self.payer.lock();
        let taken = self.taken.load(Ordering::Relaxed);
        let Some(account) = payer.account.as_ref().filter(|_| used > taken) else { return true };
        let more = (used - taken).next_multiple_of(STEP_BYTES);
        if unlimited {
            account.take_beyond_limit(more);
        } else if let Err(exhausted) = account.take(more) {
            payer.refused = Some(exhausted);
            return false;
        }
        self.taken.store(taken + more, Ordering::Relaxed);
        true
    }

    /// Gives unused bytes back to the account. Keeps `used` bytes, rounded up, plus `STEP_BYTES`.
    #[cold]
    fn take_less(&self, used: u64) {
        let payer = self.payer.lock();
        let taken = self.taken.load(Ordering::Relaxed);
        let keep = used.next_multiple_of(STEP_BYTES) + STEP_BYTES;
        if let Some(account) = payer.account.as_ref().filter(|_| taken > keep) {
            account.give_back(taken - keep);
            self.taken.store(keep, Ordering::Relaxed);
        }
    }
}

/// Counts `bytes` as freed. Frees the counters when nothing refers to them any more.
///
/// # Safety
/// `usage` must be null, or have counted the bytes. The caller must not use it afterwards.
unsafe fn remove(usage: *const HeapUsage, bytes: u64) {
    // SAFETY: the counters exist until the bytes are removed, below.
    let Some(counters) = (unsafe { usage.as_ref() }) else { return };
    let left = counters.used.load(Ordering::Relaxed).saturating_sub(bytes);
    let taken = counters.taken.load(Ordering::Relaxed);
    if taken != UNCOUNTED && taken.saturating_sub(left) > 3 * STEP_BYTES {
        counters.take_less(left);
    }
    if counters.used.fetch_sub(bytes, Ordering::AcqRel) == bytes {
        // SAFETY: the pointer is the box of `Heap::new`, and nothing refers to it any more.
        drop(unsafe { Box::from_raw(usage.cast_mut()) });
    }
}

impl Heap {
    /// Creates counters for a connection that is about to be opened. They have no account yet.
    pub(crate) fn new() -> Heap {
        let (used, taken) = (AtomicU64::new(1), AtomicU64::new(UNCOUNTED));
        let usage = Box::new(HeapUsage { used, taken, payer: Mutex::default() });
        Heap(NonNull::from(Box::leak(usage)))
    }

    fn usage(&self) -> &HeapUsage {
        // SAFETY: this heap holds a reference in `used`, so the counters exist.
        unsafe { self.0.as_ref() }
    }

    /// Selects this heap for the current thread: it counts SQLite's allocations from now on.
    #[inline]
    pub(crate) fn enter(&self) {
        let own_usage = self.0.as_ptr().cast_const();
        // `try_with` fails on a thread that is ending. Such a thread has no heap.
        let _ = CURRENT.try_with(|current| {
            current.stack_top.set(current.stack_top.get().max(stack_address()));
            if current.usage.get() != own_usage {
                self.usage().used.fetch_add(1, Ordering::Relaxed);
                current.switch_to(own_usage);
            }
        });
    }

    /// Makes `account` pay from now on, also for existing allocations. `None`: nothing is charged.
    pub(crate) fn charge(&self, account: Option<&Arc<Account>>) {
        let usage = self.usage();
        let mut payer = usage.payer.lock();
        let taken = usage.taken.load(Ordering::Relaxed);
        match (&payer.account, account) {
            (Some(from), Some(to)) if Arc::ptr_eq(from, to) => return,
            (Some(from), Some(to)) => from.hand_over(to, taken),
            (Some(from), None) => {
                from.give_back(taken);
                usage.taken.store(UNCOUNTED, Ordering::Relaxed);
            }
            (None, Some(to)) => {
                let used = usage.used.load(Ordering::Relaxed).next_multiple_of(STEP_BYTES);
                to.take_beyond_limit(used);
                usage.taken.store(used, Ordering::Relaxed);
            }
            (None, None) => return,
        }
        *payer = Payer { account: account.cloned(), refused: None };
    }

    /// True when more than half of the node's memory budget is in use. False without an account.
    pub(crate) fn is_scarce(&self) -> bool {
        self.usage().payer.lock().account.as_ref().is_some_and(|account| account.is_scarce())
    }

    /// Returns the reason of the last refused allocation since the previous call.
    pub(crate) fn take_refused(&self) -> Option<MemoryExhausted> {
        self.usage().payer.lock().refused.take()
    }
}

impl Drop for Heap {
    fn drop(&mut self) {
        self.charge(None);
        // SAFETY: `Heap::new` added 1 to `used` for this heap, which is not used afterwards.
        unsafe { remove(self.0.as_ptr(), 1) };
    }
}

impl ThreadHeap {
    /// Switches this thread to the counters `to`, and releases the previous counters. Unless `to`
    /// is null, the caller must already have added 1 to its `used` for this thread.
    fn switch_to(&self, to: *const HeapUsage) {
        let before = self.usage.replace(to);
        // SAFETY: `Heap::enter` added 1 to `used` for this thread.
        unsafe { remove(before, 1) };
    }

    fn fails(&self) -> bool {
        let left = self.failing.get();
        self.failing.set(left.saturating_sub(1));
        left == 1 || self.is_too_deep()
    }

    fn is_too_deep(&self) -> bool {
        self.stack_top.get().saturating_sub(stack_address()) > limits::SQL_STACK_BYTES_MAX
    }
}

fn stack_address() -> usize {
    let local = 0_u8;
    ptr::from_ref(&local).addr()
}

/// True when SQLite uses more of this thread's stack than a statement may.
pub(crate) fn is_stack_too_deep() -> bool {
    CURRENT.try_with(ThreadHeap::is_too_deep).unwrap_or(false)
}

impl Drop for ThreadHeap {
    fn drop(&mut self) {
        self.switch_to(ptr::null());
    }
}

/// Runs `work` without the memory limit. For example, COMMIT and ROLLBACK must work even when the
/// client has reached its limit.
pub(crate) fn unlimited<T>(work: impl FnOnce() -> T) -> T {
    struct LimitGuard(bool);
    let set = |unlimited| CURRENT.try_with(|current| current.unlimited.replace(unlimited));
    impl Drop for LimitGuard {
        fn drop(&mut self) {
            let _ = CURRENT.try_with(|current| current.unlimited.set(self.0));
        }
    }
    let _before = LimitGuard(set(true).unwrap_or(false));
    work()
}

/// Makes the `nth` allocation of SQLite on this thread fail, for tests. 0: none fails. Returns what
/// was left of the previous countdown, or 0 if its allocation has already failed.
pub fn fail_allocation(nth: u32) -> u32 {
    CURRENT.with(|current| current.failing.replace(nth))
}

// ---- SQLite's interface

/// Header in front of each allocation.
#[repr(C, align(16))]
struct AllocationHeader {
    usage: *const HeapUsage,
    /// Bytes after the header.
    size: usize,
}

/// Returns the layout of an allocation with `size` bytes after its header.
fn layout(size: usize) -> Option<Layout> {
    Layout::from_size_align(
        size.checked_add(size_of::<AllocationHeader>())?,
        align_of::<AllocationHeader>(),
    )
    .ok()
}

fn rounded(size: c_int) -> Option<usize> {
    usize::try_from(size).ok().map(|size| size.next_multiple_of(8))
}

/// Returns the header of an allocation.
///
/// # Safety
/// `memory` must come from [`x_malloc`] or [`x_realloc`] and must not be freed yet.
unsafe fn head(memory: *mut c_void) -> *mut AllocationHeader {
    // SAFETY: by the contract above, a header precedes `memory`.
    unsafe { memory.cast::<AllocationHeader>().sub(1) }
}

unsafe extern "C" fn x_malloc(size: c_int) -> *mut c_void {
    let Some(size) = rounded(size) else { return ptr::null_mut() };
    let Some(layout) = layout(size) else { return ptr::null_mut() };
    let counted = CURRENT.try_with(|current| {
        let usage = current.usage.get();
        // SAFETY: the counters exist as long as the thread refers to them.
        let has_room = !current.fails()
            && (usage.is_null()
                || unsafe { &*usage }.add(layout.size() as u64, current.unlimited.get()));
        has_room.then_some(usage)
    });
    let Some(usage) = counted.unwrap_or(Some(ptr::null())) else { return ptr::null_mut() };
    // SAFETY: the layout is at least as large as a header, which is written at its start.
    unsafe {
        let memory = alloc(layout).cast::<AllocationHeader>();
        if memory.is_null() {
            remove(usage, layout.size() as u64);
            return ptr::null_mut();
        }
        memory.write(AllocationHeader { usage, size });
        memory.add(1).cast()
    }
}

unsafe extern "C" fn x_free(memory: *mut c_void) {
    if memory.is_null() {
        return;
    }
    // SAFETY: SQLite frees each allocation of this allocator once.
    unsafe {
        let head = head(memory);
        let AllocationHeader { usage, size } = head.read();
        let Some(layout) = layout(size) else { return };
        dealloc(head.cast(), layout);
        remove(usage, layout.size() as u64);
    }
}

unsafe extern "C" fn x_realloc(memory: *mut c_void, size: c_int) -> *mut c_void {
    let Some(new_size) = rounded(size) else { return ptr::null_mut() };
    // SAFETY: SQLite passes an allocation of this allocator that is not freed. Its counters exist
    // as long as the allocation.
    unsafe {
        let head = head(memory);
        let AllocationHeader { usage, size } = head.read();
        let (Some(old), Some(new)) = (layout(size), layout(new_size)) else {
            return ptr::null_mut();
        };
        let more = new.size().saturating_sub(old.size()) as u64;
        let (unlimited, fails) = CURRENT
            .try_with(|current| (current.unlimited.get(), current.fails()))
            .unwrap_or_default();
        if fails || !usage.is_null() && more > 0 && !(*usage).add(more, unlimited) {
            return ptr::null_mut();
        }
        let moved = realloc(head.cast(), old, new.size()).cast::<AllocationHeader>();
        let less =
            if moved.is_null() { more } else { old.size().saturating_sub(new.size()) as u64 };
        if less > 0 {
            remove(usage, less);
        }
        if moved.is_null() {
            return ptr::null_mut();
        }
        (*moved).size = new_size;
        moved.add(1).cast()
    }
}

unsafe extern "C" fn x_size(memory: *mut c_void) -> c_int {
    if memory.is_null() {
        return 0;
    }
    // SAFETY: SQLite passes an allocation of this allocator that is not freed.
    c_int::try_from(unsafe { (*head(memory)).size }).unwrap_or(c_int::MAX)
}

unsafe extern "C" fn x_roundup(size: c_int) -> c_int {
    rounded(size).and_then(|size| c_int::try_from(size).ok()).unwrap_or(size)
}

unsafe extern "C" fn x_init(_: *mut c_void) -> c_int {
    ffi::SQLITE_OK
}

unsafe extern "C" fn x_shutdown(_: *mut c_void) {}

static INSTALLED: LazyLock<bool> = LazyLock::new(install);

/// Installs the allocator once, before SQLite's first use. Returns false when that failed.
pub(crate) fn ensure_installed() -> bool {
    *INSTALLED
}

fn install() -> bool {
    let methods = ffi::sqlite3_mem_methods {
        xMalloc: Some(x_malloc),
        xFree: Some(x_free),
        xRealloc: Some(x_realloc),
        xSize: Some(x_size),
        xRoundup: Some(x_roundup),
        xInit: Some(x_init),
        xShutdown: Some(x_shutdown),
        pAppData: ptr::null_mut(),
    };
    // SAFETY: each option gets the argument that it expects. SQLite copies the methods. It refuses
    // them if it is already in use.
    let installed = unsafe {
        let without_statistics: c_int = 0;
        ffi::sqlite3_config(ffi::SQLITE_CONFIG_MALLOC, &raw const methods) == ffi::SQLITE_OK
            && ffi::sqlite3_config(ffi::SQLITE_CONFIG_MEMSTATUS, without_statistics)
                == ffi::SQLITE_OK
    };
    if !installed {
        tracing::warn!(
            "this program used SQLite before it started a node: limits.memory does not count what \
             SQLite allocates"
        );
    }
    installed
}
