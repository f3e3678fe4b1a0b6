//! Sets `cfg(lacks = "TOOL")` for each tool of the quick tier that is missing, so that its tests
//! are reported as ignored. In CI it sets none: there a test without its tool fails.

use std::env;
use std::path::Path;
use std::process::Command;

const GO_DQLITE: &str = "/usr/share/gocode/src/github.com/canonical/go-dqlite";

fn runs(program: &str, argument: &str) -> bool {
    Command::new(program).arg(argument).output().is_ok_and(|output| output.status.success())
}

fn main() {
    let exists = |path: &str| Path::new(path).exists();
    let is_set = |name: &str| {
        println!("cargo::rerun-if-env-changed={name}");
        env::var_os(name).is_some()
    };
    let has_go = runs("go", "version");
    let tools = [
        ("certutil", runs("certutil", "--build-flags")),
        ("chromium", runs("chromium", "--version")),
        ("curl", runs("curl", "--version")),
        ("go", has_go),
        ("go-dqlite", has_go && exists(GO_DQLITE)),
        ("helm", is_set("QUIRE_TEST_HELM") || exists("../target/tools/helm/bin/helm")),
        ("javascript", runs("node", "--version") && exists("clients/javascript/generated")),
        ("libdqlite", has_go && runs("pkg-config", "dqlite") && exists(GO_DQLITE)),
        ("python", is_set("QUIRE_TEST_PYTHON") || exists("../target/tools/python/bin/alembic")),
        ("script", runs("script", "--version")),
        ("sqlite3", runs("sqlite3", "--version")),
    ];
    let is_ci = is_set("CI");
    for (tool, is_installed) in tools {
        println!("cargo::rustc-check-cfg=cfg(lacks, values(\"{tool}\"))");
        if !is_installed && !is_ci {
            println!("cargo::rustc-cfg=lacks=\"{tool}\"");
        }
    }
}
