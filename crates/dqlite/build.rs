//! Gives the library the name under which programs ask for dqlite's, and hides all else.

fn main() {
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libdqlite.so.0");
    // Rust would also export the C functions that other crates define. With LTO this has no effect.
    println!("cargo::rustc-cdylib-link-arg=-Wl,--exclude-libs,ALL");
}
