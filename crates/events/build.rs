//! Tells the crate whether the application has chosen rusqlite 0.41.

fn main() {
    println!("cargo::rustc-check-cfg=cfg(rusqlite_0_41)");
    println!("cargo::rerun-if-env-changed=DEP_SQLITE3_INCLUDE");
    let source = std::env::var("DEP_SQLITE3_INCLUDE").unwrap_or_default();
    if source.contains("libsqlite3-sys-0.39.") {
        println!("cargo::rustc-cfg=rusqlite_0_41");
    }
}
