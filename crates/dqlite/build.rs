//! Gives the library dqlite's soname, and hides the symbols of other crates.

fn main() {
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libdqlite.so.0");
    // Rust would also export the C functions that other crates define. With LTO this has no effect.
    println!("cargo::rustc-cdylib-link-arg=-Wl,--exclude-libs,ALL");
}
