//! The shell at a terminal: reads an input, runs it, and continues after errors and Ctrl-C.

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use reedline::Signal;
use tokio::signal::unix::SignalKind;

use crate::data::database::is_missing_database;
use crate::output::escape;
use quire_client::{Value, params};

use super::args::SqlArgs;
use super::editor::{self, CompletionNames, ShellPrompt};
use super::pager::{self, Pager};
use super::runner::{ScriptEnd, Shell, advice, report};

const COMPLETIONS: &str = "SELECT name FROM sqlite_schema WHERE type IN ('table', 'view') \
    UNION SELECT c.name FROM sqlite_schema s, pragma_table_info(s.name) c \
    WHERE s.type IN ('table', 'view') ORDER BY 1 LIMIT 10000";

pub(super) async fn run(args: SqlArgs) -> anyhow::Result<ExitCode> {
    let out = escape::protect(Box::new(Pager::default()), io::stdout().is_terminal());
    let mut shell = Shell::new(args, out)?;
    if let Err(error) = shell.session.query("SELECT 1", params![]).await
        && is_missing_database(&error)
    {
        bail!("{error}{}", advice(&error));
    }

    let names = CompletionNames::default();
    let mut editor = editor::editor(Arc::clone(&names));
    eprintln!("quire {}: .help for commands, Ctrl-D to leave", env!("CARGO_PKG_VERSION"));
    shell.load_names(&names).await;
    loop {
        let prompt = ShellPrompt { text: format!("{}{}", shell.args.database, shell.mark()) };
        let line = tokio::task::spawn_blocking(move || {
            let signal = editor.read_line(&prompt);
            (editor, signal)
        });
        let (returned, signal) = line.await.context("the line editor failed")?;
        editor = returned;
        let text = match signal {
            Ok(Signal::Success(text)) => text,
            Ok(Signal::CtrlD) => break,
            Ok(_) => continue,
            Err(error) => bail!("cannot read a line: {error}"),
        };

        let open = shell.session.in_transaction();
        let mut interrupt = crate::signals::listen(SignalKind::interrupt())?;
        let result = tokio::select! {
            result = shell.script(&text) => Some(result),
            _ = interrupt.recv() => None,
        };
        match result {
            Some(Ok(())) => {}
            Some(Err(ScriptEnd::Quit | ScriptEnd::Closed)) => break,
            Some(Err(ScriptEnd::Failed { message, .. } | ScriptEnd::Refused(message))) => {
                shell.show()?;
                report(&message);
            }
            Some(Err(ScriptEnd::Io(error))) if error.kind() == pager::CLOSED => {}
            Some(Err(ScriptEnd::Io(error))) => {
                return Err(error).context("cannot write the results");
            }
            None => {
                // Ctrl-C interrupted a request, so its answer is unread and the connection cannot
                // be reused. Closing the connection also rolls back an open transaction.
                shell.session.abandon();
                shell.files.clear();
                if let Err(error) = shell.end_redirect() {
                    report(&format!("{error:#}"));
                }
                eprintln!(
                    "Interrupted{}",
                    if open { "; the transaction was rolled back" } else { "" }
                );
            }
        }
        shell.show()?;

        // These statements, and `.import`, `.open` and `.read`, may change the names to complete.
        if mentions(&text, &["create", "drop", "alter", ".im", ".op", ".r"]) {
            shell.load_names(&names).await;
        }
        if shell.session.accept_lost_state() {
            eprintln!("The connection was replaced: its temporary tables and settings are gone");
        }
    }
    shell.end_redirect()?;
    shell.show()?;
    if shell.session.in_transaction() {
        eprintln!("The open transaction was rolled back");
    }
    Ok(ExitCode::SUCCESS)
}

fn mentions(text: &str, words: &[&str]) -> bool {
    words.iter().any(|word| text.to_lowercase().contains(word))
}

impl Shell {
    /// Shows the text that the pager holds. A file of `.output` is flushed after each step.
    fn show(&mut self) -> io::Result<()> {
        if self.redirect.is_none() { self.output.flush() } else { Ok(()) }
    }

    /// Returns the mark that the prompt shows: `*` in a transaction. The mark is `!` if the server
    /// has ended the transaction, and the user must still enter ROLLBACK.
    fn mark(&self) -> &'static str {
        if !self.session.in_transaction() {
            return "";
        }
        if self.session.is_lost() { "!" } else { "*" }
    }

    /// Reads table and column names for completion. After an error the old names stay.
    async fn load_names(&mut self, names: &CompletionNames) {
        if self.session.in_transaction() {
            return;
        }
        if let Ok(rows) = self.session.query(COMPLETIONS, params![]).await {
            let found = rows.rows.iter().flatten().map(|value| match value {
                Value::Text(text) => text.to_string(),
                _ => String::new(),
            });
            *names.lock() = found.collect();
        }
    }
}
