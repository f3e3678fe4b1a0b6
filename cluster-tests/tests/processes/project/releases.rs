//! A user has written scripts and stored data with a release, and then upgrades. All of it must
//! still work: see docs/compatibility.md.
//!
//! `data/releases/VERSION` has what `releases/record.py` recorded from each release. Only the last
//! one has a `manual`. `documented.rs` runs its pages, and `examples/last_release.rs` compiles its
//! Rust programs.

mod archives;
mod clients;
mod earlier_forms;
mod library;
mod replicas;
mod rolling;
pub(super) mod stored;
mod versions;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::tools::LAST_RELEASE;
use tempfile::TempDir;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Returns the file `name` of each release that has it.
fn files(name: &str) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for release in std::fs::read_dir(data())? {
        found.extend(Some(release?.path().join(name)).filter(|file| file.exists()));
    }
    ensure!(!found.is_empty(), "no release has {name}");
    Ok(found)
}

pub(super) fn data() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("data/releases")
}

/// Returns the folder with the examples and the names that the last release's manual shows.
pub(super) fn manual() -> PathBuf {
    data().join(LAST_RELEASE).join("manual")
}

/// Returns the path of a program in `cluster-tests/releases`.
fn script(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("releases").join(name)
}

fn unpack(archive: &Path) -> Result<TempDir> {
    let dir = tempfile::tempdir()?;
    stdout(Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()))?;
    Ok(dir)
}

/// Returns a command without the variables of the test.
pub(super) fn quire() -> Result<Command> {
    let mut command = Command::new(cluster_tests::program()?);
    command.env_clear().stdin(Stdio::null());
    Ok(command)
}

pub(super) fn stdout(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

#[test]
fn each_command_keeps_its_flags_variables_and_values() -> Result<()> {
    let file = manual().join("commands.txt");
    for line in std::fs::read_to_string(&file)?.lines() {
        let (command, words) = line.split_once(':').context("a line without a colon")?;
        let help = stdout(quire()?.args(command.split_whitespace()).arg("--help"))?;
        let is_in_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
        let mut listed = BTreeSet::new();
        for line in help.lines().map(str::trim_start) {
            // The description of one flag may name another one, which proves nothing.
            let words = line.split(|c| !is_in_word(c)).filter(|word| !word.is_empty());
            listed.extend(words.clone().take_while(|word| word.starts_with('-')));
            listed.extend(words.filter(|word| !word.starts_with('-')));
        }
        for word in words.split_whitespace() {
            ensure!(listed.contains(word), "{file:?}: `quire {command}` has lost {word}");
        }
    }
    Ok(())
}

/// Reads the output of `quire config print` as pairs such as `("timeouts.busy", "\"5s\"")`.
fn settings(text: &str) -> BTreeSet<(String, String)> {
    let (mut section, mut found) = (String::new(), BTreeSet::new());
    for line in text.lines() {
        if let Some((key, value)) = line.split_once(" = ") {
            found.insert((format!("{section}{key}"), value.to_owned()));
        } else if let Some(name) = line.strip_prefix('[') {
            section = name.replace(']', ".");
        }
    }
    found
}

#[test]
fn each_setting_works_in_a_file_a_variable_and_a_flag() -> Result<()> {
    let defaults = settings(&stdout(quire()?.args(["config", "print"]))?);
    let file = manual().join("settings.toml");
    let given = settings(&std::fs::read_to_string(&file)?);
    ensure!(given.len() > 30, "{file:?} has only {given:?}");
    let [mut from_file, mut from_variables, mut from_flags] = [quire()?, quire()?, quire()?];
    from_file.args(["config", "print", "--config"]).arg(&file);
    from_variables.args(["config", "print"]);
    from_flags.args(["config", "print"]);
    for (key, value) in &given {
        let value = value.trim_matches(['"', '[', ']']);
        from_variables.env(format!("QUIRE_{}", key.to_uppercase().replace('.', "__")), value);
        from_flags.args(["--set", &format!("{key}={value}")]);
    }
    for mut command in [from_file, from_variables, from_flags] {
        let lost = &given - &settings(&stdout(&mut command)?);
        ensure!(lost.is_empty(), "{command:?} ignores {lost:?}");
    }
    let changed = &given - &defaults;
    ensure!(changed.is_empty(), "{file:?}: these defaults have changed: {changed:?}");
    Ok(())
}
