//! The static program on a host with other modules for names. A static build of Quire takes too
//! long for a test, so a small program stands in, with Quire's code and its wrapper of rustc.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use cluster_tests::commands::printed;

use super::CONFIG;

const STAND_IN: &str = r#"
    mod static_nss;
    use std::net::ToSocketAddrs;

    fn main() {
        if std::env::args().any(|word| word == "guarded") {
            static_nss::use_built_in_sources();
        }
        for name in ["db1:1", "unknown:1", "db1:1"] {
            let found = std::thread::spawn(move || name.to_socket_addrs()).join();
            print!("{} ", found.unwrap().is_ok());
        }
        std::env::home_dir();
    }
"#;

/// Ends the program that loads it, as a module of another glibc can.
const MODULE: &str = "#include <unistd.h>
    __attribute__((constructor)) static void end(void) { _exit(77); }";

const BUILD: &str = r#"
    cp "$0/../src/static_nss.rs" .
    cc -shared -fPIC -o libnss_foreign.so.2 module.c
    CARGO_BIN_NAME=quire "$0/packages/rustc-static" rustc --edition 2024 main.rs -o static
    rustc --edition 2024 main.rs -o dynamic
"#;

const ENTER: &str = r#"
    for file in hosts resolv.conf nsswitch.conf; do mount --bind $file /etc/$file; done
    exec env -i LD_LIBRARY_PATH="$PWD" "$@"
"#;

/// RHEL lists a module after `dns`, so each name without an address reaches it. A static program
/// must not load it. A dynamic one still does.
#[test]
#[ignore = "long, needs unshare"]
fn a_static_program_loads_no_module_of_its_host() -> Result<()> {
    let dir = tempfile::tempdir()?;
    for (file, text) in [
        ("main.rs", STAND_IN),
        ("module.c", MODULE),
        ("hosts", "127.0.0.1 db1\n"),
        ("resolv.conf", "nameserver 127.0.0.1\n"),
        ("nsswitch.conf", "hosts: files dns foreign\npasswd: foreign files\n"),
    ] {
        fs::write(dir.path().join(file), text)?;
    }
    printed(&Command::new("sh").args(["-ec", BUILD, CONFIG]).current_dir(&dir).output()?)?;
    let run = |words: &str| {
        let mut unshare = Command::new("unshare");
        unshare.args(["-rmn", "sh", "-ec", ENTER, "sh"]).args(words.split(' '));
        unshare.current_dir(&dir).output()
    };

    assert_eq!(printed(&run("./static guarded")?)?.trim(), "true false true");
    for words in ["./static", "./dynamic guarded"] {
        let output = run(words)?;
        ensure!(output.status.code() == Some(77), "{words}: {output:?}");
    }
    Ok(())
}
