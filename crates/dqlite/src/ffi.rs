//! The exported functions. They only convert between C and [`Handle`].
//!
//! # Safety
//! Each function relies on its caller to keep the rules of `include/dqlite.h`.
#![allow(unsafe_code)]

use std::ffi::{CStr, OsStr, c_char, c_int, c_uint, c_void};
use std::os::fd::{FromRawFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{ptr, slice};

use parking_lot::Mutex;

use quire::internal::node::{HostDir, new_id};
use quire::node::Config;
use quire_base::{MemberInfo, Role};

use crate::failure::ApiFailure;
use crate::handle::Handle;

const OK: c_int = 0;
const ERROR: c_int = 1;
const MISUSE: c_int = 2;

/// The version of dqlite that has this interface. go-dqlite checks it.
const VERSION: (c_int, &CStr) = (11806, c"1.18.6");

/// What a `dqlite_node *` points to.
type Node = Mutex<Handle>;

type Connect = unsafe extern "C" fn(*mut c_void, *const c_char, *mut c_int) -> c_int;

#[repr(C)]
struct Info {
    id: u64,
    address: *const c_char,
}

#[repr(transparent)]
struct Text(*const c_char);

// SAFETY: the text is static, and never written.
unsafe impl Sync for Text {}

#[unsafe(export_name = "dqlite_version_string")]
static VERSION_STRING: Text = Text(VERSION.1.as_ptr());

fn call(node: Option<&Node>, work: impl FnOnce(&mut Handle) -> Result<(), ApiFailure>) -> c_int {
    let Some(mut handle) = node.map(Mutex::lock) else { return MISUSE };
    let panicked = |_| Err(ApiFailure::Error("the library panicked: this is a bug".to_owned()));
    let done = catch_unwind(AssertUnwindSafe(|| work(&mut handle))).unwrap_or_else(panicked);
    let (code, why) = match done {
        Ok(()) => return OK,
        Err(ApiFailure::Error(why)) => (ERROR, why),
        Err(ApiFailure::Misuse(why)) => (MISUSE, why),
    };
    handle.record_failure(&why);
    code
}

fn set(node: Option<&Node>, change: impl FnOnce(&mut Config)) -> c_int {
    call(node, |handle| handle.settings().map(change))
}

unsafe fn bytes<'a>(text: *const c_char) -> Result<&'a CStr, ApiFailure> {
    // SAFETY: the caller passes NULL or a C string.
    (!text.is_null())
        .then(|| unsafe { CStr::from_ptr(text) })
        .ok_or(ApiFailure::misuse("a text is NULL"))
}

unsafe fn address<'a>(text: *const c_char) -> Result<&'a str, ApiFailure> {
    // SAFETY: as above.
    unsafe { bytes(text) }?.to_str().map_err(|_| ApiFailure::misuse("an address is not UTF-8"))
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_version_number() -> c_int {
    VERSION.0
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_generate_node_id(_address: *const c_char) -> u64 {
    // No node can have the id 0.
    catch_unwind(new_id).unwrap_or(0)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dqlite_node_create(
    id: u64,
    own: *const c_char,
    dir: *const c_char,
    out: *mut *mut Node,
) -> c_int {
    if out.is_null() {
        return MISUSE;
    }
    let node = Box::new(Node::new(Handle::new(0, "", HostDir::new(""))));
    let code = call(Some(&node), |handle| {
        // SAFETY: both are NULL or C strings.
        let (own, dir) = unsafe { (address(own)?, bytes(dir)?) };
        *handle = Handle::new(id, own, HostDir::new(OsStr::from_bytes(dir.to_bytes())));
        handle.check_arguments()
    });
    // SAFETY: `out` may be written.
    unsafe { out.write(Box::into_raw(node)) };
    code
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_destroy(node: Option<Box<Node>>) {
    let _ = catch_unwind(AssertUnwindSafe(|| node.map(|node| node.lock().stop())));
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_errmsg(node: Option<&Node>) -> *const c_char {
    node.map_or(c"the node is NULL".as_ptr(), |node| node.lock().last_failure().as_ptr())
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_start(node: Option<&Node>) -> c_int {
    call(node, Handle::start)
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_handover(node: Option<&Node>) -> c_int {
    call(node, Handle::hand_over)
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_stop(node: Option<&Node>) -> c_int {
    call(node, Handle::stop)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dqlite_node_set_bind_address(node: Option<&Node>, at: *const c_char) -> c_int {
    // SAFETY: `at` is NULL or a C string.
    call(node, |handle| handle.bind(unsafe { address(at) }?))
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_get_bind_address(node: Option<&Node>) -> *const c_char {
    node.and_then(|node| node.lock().bind_address().map(CStr::as_ptr)).unwrap_or(ptr::null())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dqlite_node_set_connect_func(
    node: Option<&Node>,
    connect: Option<Connect>,
    argument: *mut c_void,
) -> c_int {
    let argument = argument.expose_provenance();
    call(node, |handle| {
        let connect = connect.ok_or(ApiFailure::misuse("the function is NULL"))?;
        handle.set_connect(Arc::new(move |to| {
            let (argument, mut fd) = (ptr::with_exposed_provenance_mut(argument), -1);
            // SAFETY: the host program lets any thread call its function. If it returns 0, we own
            // `fd`.
            unsafe {
                let has_socket = connect(argument, to.as_ptr(), &raw mut fd) == 0 && fd >= 0;
                has_socket.then(|| OwnedFd::from_raw_fd(fd))
            }
        }))
    })
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_network_latency(node: Option<&Node>, nanoseconds: u64) -> c_int {
    call(node, |handle| handle.set_latency(Duration::from_nanos(nanoseconds)))
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_network_latency_ms(node: Option<&Node>, ms: c_uint) -> c_int {
    call(node, |handle| handle.set_latency(Duration::from_millis(ms.into())))
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_failure_domain(node: Option<&Node>, code: u64) -> c_int {
    set(node, |config| config.member.failure_domain = code)
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_busy_timeout(node: Option<&Node>, ms: c_uint) -> c_int {
    set(node, |config| config.timeouts.busy = Duration::from_millis(ms.into()))
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_enable_role_management(node: Option<&Node>) -> c_int {
    set(node, |config| config.roles.automatic = true)
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_target_voters(node: Option<&Node>, count: c_int) -> c_int {
    // Quire needs an odd number of voters.
    set(node, |config| config.roles.voters = count.max(1).unsigned_abs() | 1)
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_target_standbys(node: Option<&Node>, count: c_int) -> c_int {
    set(node, |config| config.roles.standbys = count.max(0).unsigned_abs())
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_snapshot_params(
    node: Option<&Node>,
    threshold: c_uint,
    trailing: c_uint,
) -> c_int {
    dqlite_node_set_snapshot_params_v2(node, threshold, trailing, 0)
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_set_snapshot_params_v2(
    node: Option<&Node>,
    threshold: c_uint,
    trailing: c_uint,
    strategy: c_int,
) -> c_int {
    call(node, |handle| match trailing >= threshold.max(4) && matches!(strategy, 0 | 1) {
        true => handle.settings().map(drop),
        false => Err(ApiFailure::misuse("dqlite allows no such parameters for snapshots")),
    })
}

/// Exports setters that have no effect in Quire.
macro_rules! without_effect {
    ($($name:ident($($value:ty)?),)*) => {$(
        #[unsafe(no_mangle)]
        extern "C" fn $name(node: Option<&Node> $(, _: $value)?) -> c_int {
            set(node, |_| ())
        }
    )*};
}

without_effect! {
    dqlite_node_enable_disk_mode(),
    dqlite_node_set_auto_recovery(bool),
    dqlite_node_set_block_size(usize),
    dqlite_node_set_pool_thread_count(c_uint),
    dqlite_node_set_snapshot_compression(bool),
}

fn count_of<T>(members: *const T, count: c_int) -> Result<usize, ApiFailure> {
    let count = usize::try_from(count).ok().filter(|count| *count > 0 && !members.is_null());
    count.ok_or(ApiFailure::misuse("the list of members is empty"))
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dqlite_node_recover(
    node: Option<&Node>,
    members: *const Info,
    count: c_int,
) -> c_int {
    call(node, |handle| {
        // SAFETY: there are `count` members, each with NULL or a C string.
        let members = unsafe { slice::from_raw_parts(members, count_of(members, count)?) };
        let voter = |it: &Info| {
            // SAFETY: as above.
            let address = unsafe { address(it.address) }?.to_owned();
            Ok(MemberInfo { id: it.id, address, role: Role::Voter })
        };
        handle.recover(&members.iter().map(voter).collect::<Result<Vec<_>, ApiFailure>>()?)
    })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn dqlite_node_recover_ext(
    node: Option<&Node>,
    mut next: *const u64,
    count: c_int,
) -> c_int {
    let unknown = || ApiFailure::misuse("a member has an unknown size, field or role");
    call(node, |handle| {
        let mut members = Vec::new();
        for _ in 0..count_of(next, count)? {
            // SAFETY: each of the `count` records begins with its size in bytes.
            let size = usize::try_from(unsafe { next.read() }).map_err(|_| unknown())?;
            // SAFETY: as above.
            let record = unsafe { slice::from_raw_parts(next, size / 8) };
            let [_, id, at, role, later @ ..] = record else { return Err(unknown()) };
            let is_known = size % 8 == 0 && later.iter().all(|field| *field == 0);
            let role = Role::from_code(*role).filter(|_| is_known).ok_or_else(unknown)?;
            let at = ptr::with_exposed_provenance(usize::try_from(*at).map_err(|_| unknown())?);
            // SAFETY: the field is NULL or a C string.
            members.push(MemberInfo { id: *id, address: unsafe { address(at) }?.to_owned(), role });
            next = record.as_ptr_range().end;
        }
        handle.recover(&members)
    })
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_node_describe_last_entry(
    node: Option<&Node>,
    index: Option<&mut u64>,
    term: Option<&mut u64>,
) -> c_int {
    call(node, |handle| {
        let (index, term) =
            index.zip(term).ok_or(ApiFailure::misuse("the pointer for a result is NULL"))?;
        (*index, *term) = handle.last_entry()?;
        Ok(())
    })
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_server_create(_dir: *const c_char, out: Option<&mut *mut c_void>) -> c_int {
    if let Some(out) = out {
        *out = ptr::null_mut();
    }
    ERROR
}

/// Exports failing stubs for the rest of dqlite's experimental interface, so that programs load.
macro_rules! unsupported {
    ($($name:ident($($value:ty),*) -> $result:ty = $failed:expr,)*) => {$(
        #[unsafe(no_mangle)]
        extern "C" fn $name(_server: *mut c_void $(, _: $value)*) -> $result {
            $failed
        }
    )*};
}

unsupported! {
    dqlite_server_get_id() -> u64 = 0,
    dqlite_server_handover() -> c_int = ERROR,
    dqlite_server_set_address(*const c_char) -> c_int = ERROR,
    dqlite_server_set_auto_bootstrap(bool) -> c_int = ERROR,
    dqlite_server_set_auto_join(*const *const c_char, c_uint) -> c_int = ERROR,
    dqlite_server_set_bind_address(*const c_char) -> c_int = ERROR,
    dqlite_server_set_connect_func(Option<Connect>, *mut c_void) -> c_int = ERROR,
    dqlite_server_start() -> c_int = ERROR,
    dqlite_server_stop() -> c_int = ERROR,
}

#[unsafe(no_mangle)]
extern "C" fn dqlite_server_destroy(_server: *mut c_void) {}
