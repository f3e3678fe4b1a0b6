//! Programs of other projects that tests run. `.ci/tools` installs them.
//!
//! *Invariant*: a missing tool is an error. `build.rs` decides if its tests are ignored.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow, ensure};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Directory of Go package sources on Debian.
const GOPATH: &str = "/usr/share/gocode";

/// Returns the program that `variable` names, or else the one that `.ci/tools` has installed.
fn installed(variable: &str, path: &str) -> Result<PathBuf> {
    let named = std::env::var(variable).unwrap_or_else(|_| format!("target/tools/{path}"));
    if !named.contains('/') {
        return Ok(named.into());
    }
    let program = Path::new(ROOT).join(&named);
    ensure!(program.is_file(), "{named} is missing: run `.ci/tools full`, or set {variable}");
    Ok(program)
}

/// Returns Python 3.13 or later, with the packages of both `requirements.txt`.
pub fn python() -> Result<PathBuf> {
    installed("QUIRE_TEST_PYTHON", "python/bin/python")
}

/// Returns Python with the packages of `clients/python/applications/requirements.txt`.
pub fn python_applications() -> Result<PathBuf> {
    installed("QUIRE_TEST_APPLICATIONS", "applications/bin/python")
}

/// Returns the directory of Django's source distribution.
pub fn django() -> Result<PathBuf> {
    let tests = installed("QUIRE_TEST_DJANGO", "django/tests/runtests.py")?;
    Ok(tests.ancestors().nth(2).context("the directory of Django")?.to_owned())
}

pub fn helm() -> Result<PathBuf> {
    installed("QUIRE_TEST_HELM", "helm/bin/helm")
}

/// Returns `etcd`, `kubectl` or a server of Kubernetes. All are in one directory.
pub fn kubernetes(program: &str) -> Result<PathBuf> {
    Ok(installed("QUIRE_TEST_KUBECTL", "kubernetes/bin/kubectl")?.with_file_name(program))
}

pub fn minio() -> Result<PathBuf> {
    installed("QUIRE_TEST_MINIO", "servers/bin/minio")
}

/// Returns `prometheus` or `promtool`. Both are in one directory.
pub fn prometheus(program: &str) -> Result<PathBuf> {
    Ok(installed("QUIRE_TEST_PROMTOOL", "prometheus/usr/bin/promtool")?.with_file_name(program))
}

pub fn mysql() -> Result<PathBuf> {
    installed("QUIRE_TEST_MYSQL", "servers/bin/mysqld")
}

/// Returns the program of `clients/libsql`.
pub fn libsql() -> Result<PathBuf> {
    installed("QUIRE_TEST_LIBSQL", "libsql/debug/libsql-test")
}

/// The newest release. `.ci/tools` names its commit.
pub const LAST_RELEASE: &str = "0.17";

/// Returns the `quire` program of [`LAST_RELEASE`].
pub fn last_release() -> Result<PathBuf> {
    installed("QUIRE_TEST_LAST_RELEASE", &format!("quire-{LAST_RELEASE}/quire"))
}

/// Returns the folder `clients` of [`LAST_RELEASE`].
pub fn last_releases_clients() -> Result<PathBuf> {
    let clients = Path::new(ROOT).join(format!("target/tools/quire-{LAST_RELEASE}/clients"));
    ensure!(clients.is_dir(), "{clients:?} is missing: run `.ci/tools full`");
    Ok(clients)
}

/// Builds the program of `clients/go` once.
pub fn go_clients() -> Result<&'static Path> {
    static BUILT: OnceLock<Result<PathBuf>> = OnceLock::new();
    let built = BUILT.get_or_init(|| {
        // Several test programs may build at the same time, so each has its own copy.
        let program = std::env::current_exe()?.with_extension("go-clients");
        build_go(&Path::new(ROOT).join("cluster-tests/clients/go"), &program)?;
        Ok(program)
    });
    built.as_deref().map_err(|error| anyhow!("{error:#}"))
}

/// Builds the program of `clients/app` once. It links Debian's libdqlite.
pub fn go_app() -> Result<&'static Path> {
    static BUILT: OnceLock<Result<PathBuf>> = OnceLock::new();
    let built = BUILT.get_or_init(|| {
        let program = std::env::current_exe()?.with_extension("go-app");
        go_build(&Path::new(ROOT).join("cluster-tests/clients/app"), &program, "libsqlite3", "1")?;
        Ok(program)
    });
    built.as_deref().map_err(|error| anyhow!("{error:#}"))
}

/// Installs Quire's libdqlite once, as a user would. Returns the prefix.
pub fn libdqlite() -> Result<&'static Path> {
    static INSTALLED: OnceLock<Result<PathBuf>> = OnceLock::new();
    let installed = INSTALLED.get_or_init(|| {
        let test = std::env::current_exe()?;
        let named = std::env::var_os("QUIRE_TEST_LIBDQLITE").map(PathBuf::from);
        // Cargo puts the library beside the tests that depend on it.
        let library = named.unwrap_or_else(|| test.with_file_name("libdqlite.so"));
        let prefix = test.with_extension("libdqlite");
        let mut install = Command::new(Path::new(ROOT).join("crates/dqlite/install"));
        let output = install.args([&prefix, &library]).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(prefix)
    });
    installed.as_deref().map_err(|error| anyhow!("{error:#}"))
}

/// Builds the Go package in `dir`. The build uses only installed packages, and no network.
pub fn build_go(dir: &Path, program: &Path) -> Result<()> {
    go_build(dir, program, "nosqlite3", "0")
}

fn go_build(dir: &Path, program: &Path, tags: &str, cgo: &str) -> Result<()> {
    let output = Command::new("go")
        .args(["build", "-tags", tags, "-o"])
        .arg(program)
        .arg(".")
        .current_dir(dir)
        .envs([("GO111MODULE", "off"), ("GOPATH", GOPATH), ("GOFLAGS", ""), ("CGO_ENABLED", cgo)])
        .env("CGO_LDFLAGS_ALLOW", "-Wl,-z,now")
        .output()
        .context("Go is missing: run `.ci/tools`")?;
    ensure!(output.status.success(), "go build: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}
