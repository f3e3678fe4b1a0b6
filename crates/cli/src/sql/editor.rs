//! Line editor of the shell: history, statements over several lines, completion of words.
//!
//! *Invariant*: the editor never talks to a server. The shell supplies table and column names.

use std::borrow::Cow;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use reedline::{
    ColumnarMenu, Completer, CompletionResult, Emacs, FileBackedHistory, KeyCode, KeyModifiers,
    MenuBuilder, Prompt, PromptEditMode, PromptHistorySearch, Reedline, ReedlineEvent,
    ReedlineMenu, Span, Suggestion, ValidationResult, Validator, default_emacs_keybindings,
};

use crate::output::literal::KEYWORDS;
use quire_client::sql;

use super::command;

/// Table, view and column names, shared with the shell.
pub(crate) type CompletionNames = Arc<Mutex<Vec<String>>>;

const HISTORY_LINES_MAX: usize = 10_000;
const SUGGESTIONS_MAX: usize = 200;

/// Words of SQL that are no keywords.
const OTHER_WORDS: &str = "FALSE INTEGER ROWID STRICT TEXT TRUE";

/// Returns true if `input` needs no further line: it is empty, is a shell command such as
/// `.tables`, or consists of complete SQL statements.
pub(crate) fn is_ready(input: &str) -> bool {
    let text = input.trim_start();
    text.is_empty() || text.starts_with('.') || sql::is_complete(text)
}

struct InputValidator;

impl Validator for InputValidator {
    fn validate(&self, line: &str) -> ValidationResult {
        if is_ready(line) { ValidationResult::Complete } else { ValidationResult::Incomplete }
    }
}

struct WordCompleter {
    names: CompletionNames,
}

/// Returns the position of the last word or path in `line`, and its completions.
fn candidates(line: &str, names: &[String]) -> (usize, Vec<String>) {
    let path = [".read ", ".import ", ".once ", ".output "]
        .iter()
        .find_map(|word| line.trim_start().strip_prefix(word));
    if let Some(path) = path.map(str::trim_start) {
        return (line.len() - path.len(), paths(path));
    }
    let is_part = |c: char| c.is_alphanumeric() || c == '_' || c == '$';
    let start = line.trim_end_matches(is_part).len();
    let dot = line.trim_start().starts_with('.') && !line.trim_start().contains(' ');
    let start = if dot { line.len() - line.trim_start().len() } else { start };
    let prefix = line.get(start..).unwrap_or_default();
    if prefix.is_empty() {
        return (start, Vec::new());
    }
    let continues =
        |word: &str| word.get(..prefix.len()).is_some_and(|head| head.eq_ignore_ascii_case(prefix));
    let mut found: Vec<String> = if dot {
        command::names().filter(|word| continues(word)).map(str::to_owned).collect()
    } else {
        let lower = prefix.chars().all(|c| !c.is_uppercase());
        let shown = |word: &str| if lower { word.to_lowercase() } else { word.to_owned() };
        let keywords = KEYWORDS.split(' ').chain(OTHER_WORDS.split(' '));
        let keywords = keywords.filter(|word| continues(word)).map(shown);
        names.iter().filter(|name| continues(name)).cloned().chain(keywords).collect()
    };
    found.retain(|word| !word.contains(char::is_control));
    found.truncate(SUGGESTIONS_MAX);
    (start, found)
}

/// Returns the paths that begin with `typed`. The path of a directory ends with a slash.
fn paths(typed: &str) -> Vec<String> {
    let (dir, prefix) = typed.split_at(typed.rfind('/').map_or(0, |slash| slash + 1));
    let entries = std::fs::read_dir(if dir.is_empty() { "." } else { dir }).into_iter().flatten();
    let path = |entry: std::fs::DirEntry| {
        let name = entry.file_name().into_string().ok().filter(|name| name.starts_with(prefix))?;
        Some(format!("{dir}{name}{}", if entry.path().is_dir() { "/" } else { "" }))
    };
    let mut found: Vec<String> = entries.flatten().filter_map(path).take(SUGGESTIONS_MAX).collect();
    found.retain(|path| !path.contains(char::is_control));
    found.sort();
    found
}

impl Completer for WordCompleter {
    fn complete(&mut self, line: &str, pos: usize) -> CompletionResult {
        let before = line.get(..pos).unwrap_or(line);
        let (start, words) = candidates(before, &self.names.lock());
        let span = Span { start, end: before.len().max(start) };
        let suggestion = |value| Suggestion { value, span, ..Suggestion::default() };
        CompletionResult::fresh(words.into_iter().map(suggestion).collect::<Vec<_>>())
    }
}

/// Returns the history's path: `$XDG_DATA_HOME/quire/history` or `~/.local/share/quire/history`.
fn history_path() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let data =
        set("XDG_DATA_HOME").or_else(|| set("HOME").map(|home| home.join(".local/share")))?;
    Some(data.join("quire/history"))
}

/// Creates the editor. Without a history file, the history lasts until the process ends.
pub(crate) fn editor(names: CompletionNames) -> Reedline {
    const MENU: &str = "completions";
    let mut keys = default_emacs_keybindings();
    let complete = vec![ReedlineEvent::Menu(MENU.to_owned()), ReedlineEvent::MenuNext];
    keys.add_binding(KeyModifiers::NONE, KeyCode::Tab, ReedlineEvent::UntilFound(complete));
    let menu = Box::new(ColumnarMenu::default().with_name(MENU));
    let mut editor = Reedline::create()
        .with_validator(Box::new(InputValidator))
        .with_completer(Box::new(WordCompleter { names }))
        .with_partial_completions(true)
        .with_menu(ReedlineMenu::EngineCompleter(menu))
        .with_edit_mode(Box::new(Emacs::new(keys)));
    if let Some(path) = history_path()
        && let Ok(history) = FileBackedHistory::with_file(HISTORY_LINES_MAX, path)
    {
        editor = editor.with_history(Box::new(history));
    }
    editor
}

/// Prompt of the shell. For a database `shop` it is `shop> `, or `shop*> ` in a transaction.
pub(crate) struct ShellPrompt {
    pub text: String,
}

impl Prompt for ShellPrompt {
    fn render_prompt_left(&self) -> Cow<'_, str> {
        Cow::Borrowed(&self.text)
    }

    fn render_prompt_right(&self) -> Cow<'_, str> {
        Cow::Borrowed("")
    }

    fn render_prompt_indicator(&self, _: PromptEditMode) -> Cow<'_, str> {
        Cow::Borrowed("> ")
    }

    fn render_prompt_multiline_indicator(&self) -> Cow<'_, str> {
        Cow::Borrowed("...> ")
    }

    fn render_prompt_history_search_indicator(&self, search: PromptHistorySearch) -> Cow<'_, str> {
        Cow::Owned(format!("(history: {}) ", search.term))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_completed() {
        let names = ["orders".to_owned(), "order_items".to_owned(), "Ärger".to_owned()];
        let complete = |line: &str| candidates(line, &names);
        assert_eq!(
            complete("SELECT * FROM ord"),
            (14, vec!["orders".into(), "order_items".into(), "order".into()])
        );
        assert_eq!(candidates("zz", &["zz\x1b[2J".to_owned()]), (0, vec![]));
        assert_eq!(complete("SEL"), (0, vec!["SELECT".into()]));
        assert_eq!(complete("sel"), (0, vec!["select".into()]));
        assert_eq!(complete("x(Är"), (2, vec!["Ärger".into()]));
        assert_eq!(complete("SELECT "), (7, vec![]));
        assert_eq!(complete(" .ta"), (1, vec![".tables".into()]));
        assert_eq!(complete(".tables ord").0, 8);
        assert_eq!(complete(".read src/lib"), (6, vec!["src/lib.rs".into()]));
    }

    #[test]
    fn an_input_is_ready_when_nothing_is_missing() {
        for ready in ["", "  ", ".tables", "SELECT 1;", "-- just a remark"] {
            assert!(is_ready(ready), "{ready}");
        }
        for open in ["SELECT 1", "SELECT '.;", "CREATE TRIGGER t AFTER DELETE ON a BEGIN SELECT 1;"]
        {
            assert!(!is_ready(open), "{open}");
        }
    }
}
