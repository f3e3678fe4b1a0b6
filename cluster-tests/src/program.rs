//! The `quire` program that the tests run.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow, bail};

pub fn program() -> Result<&'static Path> {
    static PROGRAM: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    match PROGRAM.get_or_init(|| find_program().map_err(|error| format!("{error:#}"))) {
        Ok(path) => Ok(path),
        Err(error) => Err(anyhow!("cannot find or build the quire program: {error}")),
    }
}

fn find_program() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("QUIRE_BIN") {
        let path = PathBuf::from(path);
        return if path.is_file() { Ok(path) } else { Err(anyhow!("QUIRE_BIN is {path:?}")) };
    }
    // The running executable is TARGET/PROFILE/deps/TEST or TARGET/PROFILE/cluster-tests. The
    // tested program is TARGET/PROFILE/quire, and Cargo builds it only if needed.
    let test = std::env::current_exe()?;
    let profile_dir = test
        .ancestors()
        .skip(1)
        .find(|dir| !dir.ends_with("deps"))
        .context("where the tests are")?;
    let profile = profile_dir.file_name().and_then(|name| name.to_str()).unwrap_or("debug");
    let target = profile_dir.parent().context("where the tests are")?;
    let profile = if profile == "debug" { "dev" } else { profile };
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut cargo = Command::new(cargo);
    // A test has these variables, and build scripts watch them. With them, this build would compile
    // `ring` and all above it again, and so would the next `cargo test`.
    const OF_TEST: [&str; 4] = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR", "RUSTC_BOOTSTRAP"];
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in names.filter(|name| OF_TEST.iter().any(|start| name.starts_with(start))) {
        cargo.env_remove(name);
    }

    // With an example, Cargo chooses the features of `cargo test --workspace`, and so builds nothing
    // again.
    let built = cargo
        .args(["build", "--quiet", "--workspace", "--bin=quire", "--example=failover_writer"])
        .args(["--profile", profile])
        .arg("--target-dir")
        .arg(target)
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .status();
    let path = profile_dir.join("quire");
    match built {
        Ok(status) if status.success() && path.is_file() => Ok(path),
        _ => bail!("{path:?} could not be built; set QUIRE_BIN to a program"),
    }
}
