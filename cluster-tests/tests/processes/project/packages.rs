//! An operator installs Quire as docs/deploy.md says, and later upgrades and removes it.
//!
//! `QUIRE_TEST_PACKAGES` can name the output of `config/packages/build`. Without it, the tests pack
//! the tested program. They need root.

mod machine;
mod static_names;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, Result, anyhow, ensure};
use cluster_tests::commands::printed;
use cluster_tests::tools::{last_release, libdqlite};
use cluster_tests::{free_ports, leader_known_to, program, wait_for};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::cli::up::{rows_of, write_chinook};
use machine::Machine;

const CONFIG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config");

/// Some container images tell dpkg to leave out manual pages.
const INSTALL: &str = "dpkg --no-triggers --path-include '*' --install";

const UNPACK: &str = "tar -xf quire-*.tar.gz -C /usr/local --strip-components 1 --no-overwrite-dir";

const MAINTAINER: &str = "Q & A <test@quire.invalid>";
const HOMEPAGE: &str = "https://quire.invalid/?a&b";

fn build_packages() -> Result<PathBuf> {
    if let Some(dir) = std::env::var_os("QUIRE_TEST_PACKAGES") {
        return Ok(dir.into());
    }
    let dir = std::env::current_exe()?.with_extension("packages");
    let mut build = Command::new(Path::new(CONFIG).join("packages/build"));
    build.arg("--out").arg(&dir).arg("--program").arg(program()?);
    build.arg("--library").arg(libdqlite()?.join("lib/libdqlite.so.0"));
    build.args(["--maintainer", MAINTAINER, "--homepage", HOMEPAGE]);
    // xz takes minutes for a debug build.
    printed(&build.env("DPKG_DEB_COMPRESSOR_TYPE", "none").output()?)?;
    Ok(dir)
}

/// Returns a new directory with the packages, after a check of their checksums.
fn download() -> Result<TempDir> {
    static BUILT: OnceLock<Result<PathBuf>> = OnceLock::new();
    let built = BUILT.get_or_init(build_packages).as_ref().map_err(|error| anyhow!("{error:#}"))?;
    let dir = tempfile::tempdir()?;
    let mut check = Command::new("sha256sum");
    check.args(["--check", "SHA256SUMS"]).current_dir(built).env("LC_ALL", "C");
    for line in printed(&check.output()?)?.lines() {
        let name = line.trim_end_matches(": OK");
        std::fs::copy(built.join(name), dir.path().join(name))?;
    }
    Ok(dir)
}

/// Waits until the machine's node serves, and all three members answer as voters.
async fn wait_until_whole(machine: &Machine) -> Result<()> {
    let is_whole = async || {
        let script = "quire health; quire cluster list";
        let list = machine.run(script).unwrap_or_default();
        let voters =
            list.lines().filter(|line| line.contains("127.0.0.1") && line.contains(" voter "));
        Ok((voters.count() == 3 && !list.contains("does not answer")).then_some(()))
    };
    wait_for("three voters", is_whole).await.with_context(|| machine.log())
}

/// Runs a secure cluster through an import, a rolling upgrade and a killed leader.
///
/// The script `install` installs the last release, from the file `old`. `upgrade` installs this one.
async fn operate(dir: &Path, install: &str, upgrade: &str) -> Result<Vec<Machine>> {
    let addresses: Vec<_> = free_ports(3)?.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    std::fs::copy(last_release()?, dir.join("old"))?;
    std::fs::write(dir.join("secret"), quire::internal::tls::Secret::generate())?;
    write_chinook(&dir.join("music.db"))?;

    let mut machines = Vec::new();
    for address in &addresses {
        let settings = format!(
            "cluster = {addresses:?}\naddress = {address:?}\nsecret_file = \"/etc/quire/secret\"\n"
        );
        std::fs::write(dir.join("node.toml"), settings)?;
        let mut machine = Machine::new(dir)?;
        machine.run(install)?;
        machine.run("install -D -m 0644 node.toml /etc/quire/node.toml")?;
        machine.run("install -o quire -m 0400 secret /etc/quire/secret")?;
        machine.start()?;
        machines.push(machine);
    }
    wait_until_whole(&machines[0]).await?;
    machines[0].run("quire import music music.db")?;

    let original = rusqlite::Connection::open(dir.join("music.db"))?;
    let insert = "INSERT INTO Genre (Name) VALUES ('Skiffle')";
    for machine in &mut machines {
        machine.run(upgrade)?;
        ensure!(machine.run("quire --version")?.contains(env!("CARGO_PKG_VERSION")));
        machine.stop(Signal::TERM)?;
        machine.start()?;
        wait_until_whole(machine).await?;
        machine.run(&format!("quire sql music \"{insert}\""))?;
        original.execute_batch(insert)?;
    }
    machines[0].run("quire import again music.db")?;

    let leader = wait_for("a leader", async || Ok(leader_known_to(&addresses[0]).await)).await?;
    let killed = addresses.iter().position(|address| *address == leader).context(leader)?;
    machines[killed].stop(Signal::KILL)?;
    for database in ["music", "again"] {
        has_all_rows(&machines[(killed + 1) % 3], dir, database)?;
    }
    machines[killed].start()?;
    wait_until_whole(&machines[killed]).await?;
    machines[killed].run("quire digest music --deep")?;
    Ok(machines)
}

fn has_all_rows(machine: &Machine, dir: &Path, database: &str) -> Result<()> {
    machine.run(&format!("rm -f dump.db; quire dump {database} dump.db"))?;
    let rows = rows_of(&dir.join("dump.db"))?;
    assert_eq!(rows.len(), 15_607 + 3);
    ensure!(rows == rows_of(&dir.join("music.db"))?, "{database} has other rows");
    Ok(())
}

#[tokio::test]
#[ignore = "long"]
async fn the_debian_package_keeps_all_rows_through_an_upgrade_and_a_purge() -> Result<()> {
    let dir = download()?;
    let install = format!(
        "if [ ! -e old.deb ]; then
            dpkg-deb --raw-extract quire_*.deb unpacked
            cp old unpacked/usr/bin/quire
            sed -i 's/^Version: .*/&~old/' unpacked/DEBIAN/control
            dpkg-deb -Z none --build unpacked old.deb
        fi
        {INSTALL} old.deb"
    );
    let upgrade = format!("{INSTALL} quire_*.deb");
    let mut machines = operate(dir.path(), &install, &upgrade).await?;

    let files =
        "find /var/lib/quire /etc/quire/secret -printf '%p %u %m %C@\n' -type f -exec cksum {} +";
    for machine in &mut machines {
        machine.stop(Signal::TERM)?;
        machine.run("cp /etc/quire/node.toml node.toml")?;
        let before = machine.run(files)?;
        for step in [
            "dpkg --no-triggers --remove quire; test ! -e /usr/bin/quire",
            "dpkg --no-triggers --purge quire; test ! -e /etc/quire/node.toml",
            &upgrade,
        ] {
            machine.run(step)?;
            assert_eq!(machine.run(files)?, before, "{step}");
        }
        machine.run("cp node.toml /etc/quire/node.toml")?;
    }
    machines.iter_mut().try_for_each(Machine::start)?;
    wait_until_whole(&machines[0]).await?;
    has_all_rows(&machines[0], dir.path(), "music")
}

#[tokio::test]
#[ignore = "long"]
async fn the_tarball_keeps_all_rows_through_an_upgrade() -> Result<()> {
    let dir = download()?;
    let install = format!("{UNPACK}; systemd-sysusers; install old /usr/local/bin/quire");
    operate(dir.path(), &install, UNPACK).await.map(drop)
}

/// `.ci/installs` runs this test on the program of `cargo install --git`.
#[tokio::test]
#[ignore = "long"]
async fn a_program_from_cargo_keeps_all_rows_through_an_upgrade() -> Result<()> {
    let dir = tempfile::tempdir()?;
    std::fs::copy(program()?, dir.path().join("quire"))?;
    std::fs::copy(Path::new(CONFIG).join("quire.service"), dir.path().join("quire.service"))?;
    let install = "useradd --system --user-group --shell /usr/sbin/nologin quire
        install -D -m 0644 -t /usr/local/lib/systemd/system quire.service
        install old /usr/local/bin/quire";
    operate(dir.path(), install, "install quire /usr/local/bin/quire").await.map(drop)
}

/// An operator starts the service before the list of members is written. Three clusters of one
/// node each would accept writes that can never be merged.
#[tokio::test]
#[ignore = "long"]
async fn a_new_install_is_complete_and_founds_no_cluster() -> Result<()> {
    let dir = download()?;
    let mut machine = Machine::new(dir.path())?;
    machine.run(&format!("{INSTALL} quire_*.deb"))?;
    assert_eq!(machine.run("systemctl is-enabled quire || true")?, "disabled\n");
    machine.run("test ! -e /var/lib/quire; systemd-analyze verify quire.service")?;
    machine.run("zgrep -c 'Tokio Contributors' /usr/share/doc/quire/THIRD-PARTY-LICENSES.gz")?;
    machine.run("cd /usr/share/doc/quire/docs; ls troubleshooting.md ../config/alerts.yml")?;
    ensure!(machine.run("man quire-cert-ca")?.contains("--browser"));
    machine.run("bash -ec '. /usr/share/bash-completion/completions/quire; complete -p quire'")?;

    let address = cluster_tests::free_address()?;
    machine.run(&format!("echo 'address = {address:?}' >> /etc/quire/node.toml"))?;
    machine.run("quire cert secret /etc/quire/secret; chown quire /etc/quire/secret")?;
    machine.start()?;
    assert_eq!(wait_for("the node to refuse", async || machine.exit_code()).await?, 2);
    ensure!(machine.log().contains("--cluster"), "{}", machine.log());
    Ok(())
}

/// An operator makes a typing error in `node.toml`. A reload must name it and leave the node
/// running. A start must end with the code after which systemd gives up.
#[tokio::test]
#[ignore = "long"]
async fn a_typing_error_ends_no_running_node_and_causes_no_restarts() -> Result<()> {
    let dir = download()?;
    let mut machine = Machine::new(dir.path())?;
    machine.run(&format!("{INSTALL} quire_*.deb"))?;
    let settings = format!("address = {:?}\nbootstrap = true", cluster_tests::free_address()?);
    machine.run(&format!("echo '{settings}' > /etc/quire/node.toml"))?;
    machine.start()?;
    wait_for("the node to serve", async || Ok(machine.run("quire health").ok())).await?;

    machine.run("echo 'clutser = []' >> /etc/quire/node.toml")?;
    machine.reload()?;
    wait_for("the error", async || Ok(machine.log().find("clutser"))).await?;
    machine.run("quire health")?;

    machine.stop(Signal::TERM)?;
    machine.start()?;
    assert_eq!(wait_for("the node to refuse", async || machine.exit_code()).await?, 2);
    Ok(())
}

/// Only the builder knows who answers for a package, and where its source is.
#[test]
#[ignore = "long"]
fn the_builder_gives_the_maintainer_and_the_home_page() -> Result<()> {
    let mut build = Command::new(Path::new(CONFIG).join("packages/build"));
    let nameless = build.arg("--program").arg(program()?).env_remove("DEBEMAIL").output()?;
    ensure!(String::from_utf8(nameless.stderr)?.contains("give --maintainer"));

    let dir = download()?;
    let machine = Machine::new(dir.path())?;
    let origin = machine.run(&format!("{UNPACK}; cat /usr/local/share/doc/quire/ORIGIN"))?;
    for package in ["quire", "quire-libdqlite"] {
        let fields = format!("dpkg-deb --field {package}_*.deb Maintainer Homepage");
        assert_eq!(machine.run(&fields)?, origin);
    }
    if std::env::var_os("QUIRE_TEST_PACKAGES").is_none() {
        assert_eq!(origin, format!("Maintainer: {MAINTAINER}\nHomepage: {HOMEPAGE}\n"));
    }
    Ok(())
}

/// A script that records its calls stands in for systemd.
#[test]
#[ignore = "long"]
fn an_upgrade_restarts_a_running_node_and_a_removal_stops_it() -> Result<()> {
    let dir = download()?;
    let machine = Machine::new(dir.path())?;
    std::fs::write(dir.path().join("systemctl"), "#!/bin/sh\necho \"$*\" >> /mnt/calls\n")?;
    machine
        .run("install systemctl /bin; mkdir -p /run/systemd/system; rm -f /usr/sbin/policy-rc.d")?;

    let install = format!("{INSTALL} quire_*.deb");
    let remove = "dpkg --no-triggers --remove quire";
    for (step, expected) in [(&*install, ""), (&*install, "try-restart"), (remove, "stop")] {
        machine.run(&format!(": > calls; {step}"))?;
        let acts = machine.run("grep -oE '[a-z-]*(start|stop)' calls || true")?;
        assert_eq!(acts.trim(), expected, "{step}");
    }
    Ok(())
}

/// The node would go on with the old program, though the upgrade has succeeded.
#[test]
#[ignore = "long"]
fn the_package_warns_of_a_tarball_that_hides_it() -> Result<()> {
    let dir = download()?;
    let said = Machine::new(dir.path())?.run(&format!("{UNPACK}; {INSTALL} quire_*.deb 2>&1"))?;
    for file in ["/usr/local/bin/quire", "/usr/local/lib/systemd/system/quire.service"] {
        ensure!(said.contains(&format!("warning: {file} hides")), "{said}");
    }
    Ok(())
}

/// A host with dqlite's data would not start again if the package replaced its library.
#[test]
#[ignore = "long"]
fn the_library_is_loaded_only_by_programs_that_ask_for_it() -> Result<()> {
    let dir = download()?;
    let machine = Machine::new(dir.path())?;
    machine.run(&format!("{INSTALL} quire-libdqlite_*.deb; ldconfig"))?;
    let host = "#include <dqlite.h>\nint main(void) { return dqlite_version_number() == 0; }\n";
    std::fs::write(dir.path().join("host.c"), host)?;
    machine.run(
        "export PKG_CONFIG_PATH=/usr/lib/quire/lib/pkgconfig
        cc host.c -o host $(pkg-config --cflags --libs dqlite)",
    )?;

    let by_default = machine.run("ldd host")?;
    ensure!(by_default.contains("libdqlite.so.0 => /") && !by_default.contains("quire"));
    let on_request = machine.run("export LD_LIBRARY_PATH=/usr/lib/quire/lib; ./host; ldd host")?;
    ensure!(on_request.contains("/usr/lib/quire/lib/libdqlite.so.0"), "{on_request}");
    Ok(())
}
