//! Tells the node whether SQLite has its preupdate hook, which reports changed rows.
//!
//! rusqlite's own feature for the hook needs libclang. So `.cargo/config.toml` sets SQLite's flag
//! directly. An application that embeds the node must set the flag too, if it wants changes.

fn main() {
    println!("cargo::rerun-if-env-changed=LIBSQLITE3_FLAGS");
    let flags = std::env::var("LIBSQLITE3_FLAGS").unwrap_or_default();
    if flags.contains("SQLITE_ENABLE_PREUPDATE_HOOK") {
        println!("cargo::rustc-cfg=preupdate_hook");
    }
}
