//! The list of dot commands, and their syntax.

use anyhow::{Result, bail};

/// Each command begins a line. Indented lines continue its description.
const HELP: &str = r"
.bail on|off                stop a script at its first error (default: on)
.databases                  list the databases
    create|drop NAME        create or drop a database
    rename NAME NEW         rename a database
.dump [OPTIONS] [LIKE...]   write the database, or some tables, as SQL
    --data-only             only the rows
    --newlines              leave line ends in texts unescaped
    --nosys                 without sqlite_sequence and sqlite_stat1
    --preserve-rowids       each rowid, not only those after a gap
.headers on|off             show the names of the columns
.help [COMMAND]             show this list, or a part of it
.import FILE TABLE          insert the rows of a CSV file
    --empty-as-null         read NULL and blobs as the mode csv writes them
    --dry-run, --strict     store nothing; store nothing after a warning
    --skip ROWS, --header   and all options for CSV of `quire import --help`
.indexes [LIKE]             list the indexes of tables
.mode [MODE] [OPTION]       show or set the format of results
    table, box, column, markdown, line, html
    csv, tabs, list, quote, json, jsonl, insert [TABLE]
    --guard-formulas        csv, tabs, list: put ' before a text like =1+1
    --exact                 turn that off
.nullvalue TEXT             show NULL as this text
.once [--bom] FILE          like .output, for the next result only
.open [OPTION] DATABASE     use another database of the cluster
    --create                create it if it is missing
    --new                   create it, and fail if it exists
    --readonly              refuse statements that write
.output [--bom] [FILE]      send results to FILE or |COMMAND; without one, stop
.parameter ACTION           manage the values of :name, @name, $name and ?1
    set NAME VALUE          VALUE is an SQL expression, or else a text
    unset NAME, list, clear, init
.print [TEXT...]            write a line
.quit [CODE]                leave (also .exit and Ctrl-D)
.read FILE                  run the statements of a file
.schema [LIKE]              show the CREATE statements of tables and views
.separator COLUMN [ROW]     set the separators, after .mode; \t is a tab
.tables [LIKE]              list tables and views
.timer on|off               show how long statements take";

const HELP_END: &str = "\
The start of a name is enough, such as .tab. Everything else is SQL and ends
with a semicolon. Long results go to $PAGER (default: less). The prompt has *
in a transaction, and ! if the transaction was lost: then enter ROLLBACK.";

const ALIASES: [(&str, &str); 2] = [(".exit", ".quit"), (".indices", ".indexes")];

pub(super) fn names() -> impl Iterator<Item = &'static str> {
    HELP.lines().filter(|line| line.starts_with('.')).filter_map(|line| line.split(' ').next())
}

/// Returns the help for one command, or for all.
pub(super) fn help(topic: Option<&str>) -> Result<String> {
    let Some(topic) = topic.filter(|topic| !topic.starts_with('-')) else {
        return Ok(format!("{}\n{HELP_END}", HELP.trim_start()));
    };
    let name = full_name(&format!(".{}", topic.trim_start_matches('.')))?;
    let entry = HELP.split("\n.").find(|entry| entry.starts_with(&name[1..]));
    Ok(format!(".{}", entry.unwrap_or_default()))
}

fn full_name(typed: &str) -> Result<&'static str> {
    let start = typed.to_ascii_lowercase();
    let all = names().map(|name| (name, name)).chain(ALIASES);
    let mut found: Vec<&str> = all.filter(|it| it.0.starts_with(&start)).map(|it| it.1).collect();
    found.dedup();
    match found[..] {
        [] if matches!(&*start, ".backup" | ".save" | ".clone") => {
            bail!("{typed} is missing: `quire dump DATABASE FILE` writes an SQLite file")
        }
        [] => bail!("unknown command {typed:.40}; .help lists them"),
        [name] => Ok(name),
        _ => bail!("{typed} is ambiguous: write {}", found.join(" or ")),
    }
}

#[derive(Debug, PartialEq, Eq)]
pub struct DotCommand {
    /// The full name, with its dot.
    pub name: &'static str,
    pub arguments: Vec<String>,
}

impl DotCommand {
    /// Splits a line into words. Quotes keep a word with blanks together.
    pub fn parse(line: &str) -> Result<DotCommand> {
        let (typed, mut rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let name = full_name(typed.trim_end_matches(';'))?;
        // In free text, a backslash begins an escape, and `;` and `--` are ordinary characters.
        let is_text = [".nullvalue", ".print", ".separator"].contains(&name);
        let mut arguments = Vec::new();
        while let Some(first) = rest.trim_start().chars().next() {
            let (start, word) = (rest.trim_start(), &mut String::new());
            if let Some(quoted) = start.strip_prefix(['"', '\'']) {
                let has_escapes = first == '"' && (is_text || name == ".parameter");
                rest = read_word(quoted, &|c| c == first, has_escapes, word);
                arguments.push(word.clone());
                continue;
            }
            rest = read_word(start, &char::is_whitespace, is_text, word);
            match word.trim_end_matches(';') {
                _ if is_text => arguments.push(word.clone()),
                "--" => break,
                "" if rest.trim_start().is_empty() || name != ".import" => {}
                "" => arguments.push(word.clone()),
                word => arguments.push(word.to_owned()),
            }
        }
        Ok(DotCommand { name, arguments })
    }

    /// Returns the only argument. A comment may follow it.
    pub(super) fn only(&self) -> Result<&str> {
        match &self.arguments[..] {
            [] => Err(self.usage()),
            [_, next, ..] if !next.starts_with("--") && !next.starts_with('#') => {
                bail!("{} takes one argument: put the rest on its own line", self.name)
            }
            [first, ..] => Ok(first),
        }
    }

    /// Returns the error for wrong arguments.
    pub(super) fn usage(&self) -> anyhow::Error {
        let help = help(Some(self.name)).unwrap_or_default();
        let form = help.split("  ").next().unwrap_or_default();
        anyhow::anyhow!("write {form}; `.help {}` says more", &self.name[1..])
    }
}

/// Copies `text` to `word`, up to the character that ends the word. Returns the text after that.
fn read_word<'a>(
    text: &'a str,
    is_end: &dyn Fn(char) -> bool,
    has_escapes: bool,
    word: &mut String,
) -> &'a str {
    let mut rest = text.chars();
    while let Some(c) = rest.next().filter(|c| !is_end(*c)) {
        let after = rest.as_str();
        let (c, bytes) = if has_escapes && c == '\\' { unescape(after) } else { (c, 0) };
        word.push(c);
        rest = after[bytes..].chars();
    }
    rest.as_str()
}

/// Reads the text after a backslash. Returns the character, and the number of bytes that it took.
fn unescape(text: &str) -> (char, usize) {
    let digits = text.chars().take(3).take_while(|c| c.is_digit(8)).count();
    match text.chars().next() {
        Some('t') => ('\t', 1),
        Some('n') => ('\n', 1),
        Some('r') => ('\r', 1),
        Some(c @ ('\\' | '"' | '\'')) => (c, 1),
        _ => u8::from_str_radix(&text[..digits], 8).map_or(('\\', 0), |it| (it.into(), digits)),
    }
}

pub(super) fn switch(word: &str) -> Result<bool> {
    match word.to_ascii_lowercase().as_str() {
        "on" | "yes" | "true" | "1" => Ok(true),
        "off" | "no" | "false" | "0" => Ok(false),
        _ => bail!("write on or off, not {word}"),
    }
}

/// Separates the options from the other arguments. An option has one or two dashes, which are
/// removed.
pub(super) fn options<'a>(arguments: &[&'a str]) -> (Vec<&'a str>, Vec<&'a str>) {
    let (options, others): (Vec<&str>, _) = arguments.iter().partition(|it| it.starts_with('-'));
    (options.iter().map(|option| option.trim_start_matches('-')).collect(), others)
}
