//! Makes docs/cli.md from the definitions of the commands. Only a test uses it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::LazyLock;

use clap::{Arg, Command, Id};

use super::subjects::SUBJECTS;

const INTRODUCTION: &str = "\
# Commands

This page lists each command of `quire` with its flags, as `quire COMMAND --help` does. It is made
from the program: see [Contributing](../CONTRIBUTING.md#add-a-command).

A command exits with 0 after a success, and with 1 if the operation has failed. It exits with 2 if
you must first correct the command line, the configuration or the machine. Results go to stdout.
Errors, warnings and notes go to stderr.

`quire completions` makes the Tab key complete commands and flags. For bash, zsh and fish:

```sh
mkdir -p ~/.local/share/bash-completion/completions
quire completions bash > ~/.local/share/bash-completion/completions/quire
quire completions zsh > \"${fpath[1]}/_quire\"
quire completions fish > ~/.config/fish/completions/quire.fish
```
";

/// A flag that at least this many commands have is described only once.
const SHARED_MIN: usize = 6;

fn page() -> String {
    let mut quire = super::command();
    quire.build();

    let mut uses: BTreeMap<(Option<&str>, String), usize> = BTreeMap::new();
    for command in with_subcommands(&quire) {
        for flag in own_arguments(command).filter(|it| !it.is_positional()) {
            *uses.entry((flag.get_long(), describe(flag))).or_default() += 1;
        }
    }
    // Sections list shared flags by name alone, so each name gets only its commonest description.
    let mut uses = Vec::from_iter(uses.into_iter().filter(|(_, count)| *count >= SHARED_MIN));
    uses.sort_by_key(|(_, count)| *count);
    let shared: BTreeMap<Option<&str>, String> = uses.into_iter().map(|(flag, _)| flag).collect();

    let mut page = INTRODUCTION.to_owned();
    page += "\n## Shared flags\n\nEach command takes these:\n\n";
    page.extend(quire.get_arguments().filter(|it| it.is_global_set()).map(describe));
    page += "\nA command takes these if its section names them:\n\n";
    page.extend(shared.values().map(String::as_str));

    for (subject, names) in SUBJECTS {
        let _ = write!(page, "\n## {subject}\n");
        let commands = names.iter().filter_map(|name| quire.find_subcommand(name));
        for command in commands.flat_map(with_subcommands) {
            page += &section(command, |flag| shared.values().any(|it| *it == describe(flag)));
        }
    }
    page
}

fn with_subcommands(command: &Command) -> Vec<&Command> {
    let below = command.get_subcommands().filter(|it| it.get_name() != "help" && !it.is_hide_set());
    std::iter::once(command).chain(below.flat_map(with_subcommands)).collect()
}

/// Leaves out the flags that each command has.
fn own_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    static OF_ALL: LazyLock<Vec<Id>> =
        LazyLock::new(|| super::command().get_arguments().map(|it| it.get_id().clone()).collect());
    let is_of_all = |flag: &Arg| flag.is_global_set() && OF_ALL.contains(flag.get_id());
    command
        .get_arguments()
        .filter(move |it| !it.is_hide_set() && !is_of_all(it) && it.get_id() != "help")
}

fn section(command: &Command, is_shared: impl Fn(&Arg) -> bool) -> String {
    let name = command.get_bin_name().unwrap_or(command.get_name());
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string);
    let about = escaped(about.unwrap_or_default().trim_end_matches('.'));
    let mut text = format!("\n### {name}\n\n{about}.\n");

    let (shared, own): (Vec<&Arg>, Vec<&Arg>) =
        own_arguments(command).partition(|it| is_shared(it));
    let usage = command.clone().render_usage().to_string();
    let forms: Vec<&str> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
    let _ = write!(text, "\n```text\n{}\n```\n", forms.join("\n"));

    if !own.is_empty() {
        text.push('\n');
        text.extend(own.into_iter().map(describe));
    }
    if !shared.is_empty() {
        let flags = shared.iter().filter_map(|it| it.get_long()).map(|it| format!("`--{it}`"));
        let _ = write!(text, "\nShared flags: {}.\n", flags.collect::<Vec<_>>().join(", "));
    }
    text
}

/// Returns the Markdown list item for an argument.
fn describe(argument: &Arg) -> String {
    let help = argument.get_long_help().or(argument.get_help()).map(ToString::to_string);
    let help = help.unwrap_or_default().split_whitespace().collect::<Vec<_>>().join(" ");
    let mut sentences = vec![escaped(help.trim_end_matches('.'))];

    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let shown = values.iter().filter(|it| !it.is_hide_set());
        let names: Vec<String> = shown.map(|it| format!("`{}`", it.get_name())).collect();
        if !names.is_empty() {
            sentences.push(format!("Values: {}", names.join(", ")));
        }
        if let [default, ..] = argument.get_default_values() {
            sentences.push(format!("Default: `{}`", default.display()));
        }
    }
    if let Some(variable) = argument.get_env() {
        sentences.push(format!("Variable: `{}`", variable.display()));
    }

    sentences.retain(|sentence| !sentence.is_empty());
    let short = argument.get_short().map(|letter| format!("`-{letter}`, ")).unwrap_or_default();
    if sentences.is_empty() {
        return format!("- {short}`{argument}`\n");
    }
    format!("- {short}`{argument}`: {}.\n", sentences.join(". "))
}

/// Escapes what Markdown would read as markup, except within backticks.
fn escaped(text: &str) -> String {
    let mut is_code = false;
    let mut escaped = String::new();
    for character in text.chars() {
        is_code ^= character == '`';
        if !is_code && matches!(character, '<' | '*' | '\\') {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[test]
fn the_manual_has_each_command_and_flag() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/cli.md");
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(file, page()).unwrap();
    }
    let stored = std::fs::read_to_string(file).unwrap();
    assert!(stored == page(), "docs/cli.md is outdated: run this test with UPDATE_GOLDENFILES=1");
}

#[test]
fn each_command_has_one_subject() {
    let quire = super::command();
    let mut declared: Vec<&str> = quire.get_subcommands().map(Command::get_name).collect();
    let mut listed: Vec<&str> = SUBJECTS.iter().flat_map(|(_, names)| names.to_vec()).collect();
    declared.sort_unstable();
    listed.sort_unstable();
    assert_eq!(declared, listed);
}
