//! Log output to stderr, as text or JSON.
//!
//! *Invariant*: a closed stderr never ends the process. Each event is one line, and no field has a
//! control character.

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{DefaultFields, FormatFields, Writer};

use crate::output::escape::{EscapingWriter, one_line};
use quire_config::{Log, LogFormat};

use super::args::{LogArgs, LogFormatArg};
use super::process::CommandError;

/// Starts logging. The caller does this once, before anything logs.
pub fn start(log: &Log) -> Result<(), CommandError> {
    let wrong = || CommandError::Usage(format!("log.level: \"{}\" is not a level", log.level));
    // openraft's messages are off unless `log.level` mentions "openraft". Quire itself logs what
    // operators need to know about consensus.
    let quiet = if log.level.contains("openraft") { "" } else { ",openraft=off" };
    let filter = EnvFilter::try_new(format!("{}{quiet}", log.level)).map_err(|_| wrong())?;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal())
        // Off, because the subscriber reports its own errors with `eprintln!`, which panics if
        // stderr is closed.
        .log_internal_errors(false);
    // Only tests start logging twice. The second start is ignored.
    let _ = match log.format {
        LogFormat::Text => builder.fmt_fields(EscapedFields).try_init(),
        LogFormat::Json => {
            // JSON itself escapes only the control characters below U+0020.
            let builder = builder.with_writer(|| EscapingWriter(std::io::stderr()));
            builder.json().flatten_event(true).try_init()
        }
    };
    Ok(())
}

/// Format of the message and the fields of events and spans.
struct EscapedFields;

impl<'a> FormatFields<'a> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut out: Writer<'a>, fields: R) -> std::fmt::Result {
        let mut text = String::new();
        DefaultFields::new().format_fields(Writer::new(&mut text), fields)?;
        out.write_str(&one_line(&text))
    }
}

/// Starts logging for the client commands. The default level is `warn`.
pub fn start_client(args: &LogArgs) -> Result<(), CommandError> {
    start(&Log {
        format: match args.log_format {
            Some(LogFormatArg::Json) => LogFormat::Json,
            Some(LogFormatArg::Text) | None => LogFormat::Text,
        },
        level: args.log_level.clone().unwrap_or_else(|| "warn".to_owned()),
        ..Log::default()
    })
}
