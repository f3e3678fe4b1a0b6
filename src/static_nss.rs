//! Keeps a statically linked program from loading the host's Name Service Switch (NSS) modules.
//!
//! Static glibc still loads each module that `/etc/nsswitch.conf` lists, such as `myhostname`. The
//! module brings the host's glibc into the process, and that can crash it. The sources `files` and
//! `dns` are built in since glibc 2.34.
//!
//! This file belongs to the program, because only that crate is compiled with `crt-static`.

#![allow(unsafe_code, reason = "only a C function of glibc can choose the sources")]

use std::ffi::{c_char, c_int};

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Does nothing in a dynamic program. Call it before the first thread starts.
pub(crate) fn use_built_in_sources() {
    if !cfg!(target_feature = "crt-static") {
        return;
    }
    // Without `HOME`, the standard library looks for the home directory in `passwd`.
    for (database, sources) in [(c"hosts", c"files dns"), (c"passwd", c"files")] {
        // SAFETY: both are static C strings, and no lookup runs yet.
        let code = unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        debug_assert_eq!(code, 0, "glibc knows {database:?}");
    }
}
