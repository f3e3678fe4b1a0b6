//! Prints the result of a restore: the warnings and notes, a summary, and the error.
//!
//! *Invariant*: the command fails if any diagnostic is a failure, however few lines it prints.

use anyhow::{Result, anyhow, bail};

use quire_backup::history::{AmbiguityError, show_time};

use super::RestoreRequest;
use super::diagnostics::{Consequence, Diagnostic, DiagnosticKind};
use crate::backup::brief::TopicSummary;
use crate::data::sets::{self, join_truncated};
use crate::data::upload::UnchangedError;
use crate::process::{note, say};

/// Failures that get a line each.
const FAILURES_MAX: usize = 8;

pub(super) struct RestoreReport<'a> {
    request: &'a RestoreRequest<'a>,
    /// Lines without a topic, which are never summarized.
    remarks: Vec<String>,
    by_topic: TopicSummary<DiagnosticKind>,
    failures: Vec<Diagnostic>,
    /// The time of each restored version.
    times_ms: Vec<u64>,
    /// Databases that an earlier run has restored.
    earlier: usize,
}

impl<'a> RestoreReport<'a> {
    /// Prints the notes and warnings of a plan. Fails if one of its diagnostics stops the restore.
    pub(super) fn begin(
        request: &'a RestoreRequest<'a>,
        diagnostics: Vec<Diagnostic>,
        earlier: usize,
    ) -> Result<RestoreReport<'a>> {
        let stops =
            diagnostics.iter().filter(|it| it.kind.consequence(request) == Consequence::Stop);
        if let Some(stop) = stops.min_by_key(|it| it.kind) {
            return Err(UnchangedError(anyhow!("{}", stop.text)).into());
        }

        let mut report = RestoreReport {
            request,
            remarks: Vec::new(),
            by_topic: TopicSummary::new(request.args.verbose),
            failures: Vec::new(),
            times_ms: Vec::new(),
            earlier,
        };
        for diagnostic in diagnostics {
            report.add(diagnostic);
        }
        report.print_diagnostics();
        Ok(report)
    }

    pub(super) fn add(&mut self, diagnostic: Diagnostic) {
        let level = match diagnostic.kind.consequence(self.request) {
            Consequence::None => return,
            Consequence::Note => "note",
            Consequence::Warn => "warning",
            Consequence::Fail | Consequence::Stop => return self.failures.push(diagnostic),
        };
        let line = format!("{level}: {diagnostic}");
        match diagnostic.kind {
            DiagnosticKind::Info | DiagnosticKind::Warning => self.remarks.push(line),
            kind => self.by_topic.add(kind, line),
        }
    }

    pub(super) fn add_restored(&mut self, time_ms: u64) {
        self.times_ms.push(time_ms);
    }

    pub(super) fn print_diagnostics(&mut self) {
        for line in self.remarks.drain(..).chain(self.by_topic.take()) {
            note(line);
        }
    }

    pub(super) fn has_failures(&self) -> bool {
        !self.failures.is_empty()
    }

    pub(super) fn restored(&self) -> usize {
        self.times_ms.len() + self.earlier
    }

    fn summary(&self) -> String {
        let verb = if self.request.args.dry_run { "would restore" } else { "restored" };
        let mut summary = format!("{verb} {}", sets::count(self.times_ms.len()));
        if let Some((first, last)) = self.times_ms.iter().min().zip(self.times_ms.iter().max()) {
            summary += &format!(", with versions of {}", show_time(*first));
            if first < last {
                summary += &format!(" to {}", show_time(*last));
            }
        }
        if self.earlier > 0 {
            summary += &format!("; an earlier run has restored {} more", self.earlier);
        }
        summary
    }

    pub(super) fn finish(mut self) -> Result<()> {
        self.print_diagnostics();
        let RestoreRequest { args, .. } = self.request;
        if !self.request.is_one() {
            say(self.summary());
        }
        let Some(first) = self.failures.first() else { return Ok(()) };
        if self.request.is_one() {
            bail!("{first}");
        }

        let has_several = self.failures.len() > 1;
        let shown_max = if args.verbose { usize::MAX } else { FAILURES_MAX };
        // A missing private key is reported once, however many databases need it.
        let is_one_cause =
            !args.verbose && self.failures.iter().all(|it| it.kind == DiagnosticKind::NoKey);
        for failure in self.failures.iter().take(shown_max) {
            if has_several && !is_one_cause {
                note(format_args!("error: {}", with_options(failure)));
            }
            for option in &failure.options {
                note(format_args!("{}: {}", option.flags, option.description));
            }
        }

        let verb = match self.restored() {
            _ if args.dry_run => "would be",
            1 => "is",
            _ => "are",
        };
        let count = format!("{} {verb} restored", sets::count(self.restored()));
        if !has_several {
            bail!("{}; {count}", with_options(first));
        }
        let names: Vec<String> = self.failures.iter().map(|it| it.about.clone()).collect();
        let is_cut = is_one_cause || names.len() > shown_max;
        let see = if is_cut { "--verbose names each cause" } else { "see above" };
        bail!("{count}, but not {} ({see}). {first}", join_truncated(&names))
    }
}

fn with_options(failure: &Diagnostic) -> String {
    if failure.options.is_empty() {
        return failure.to_string();
    }
    AmbiguityError { why: failure.to_string(), options: failure.options.clone() }.summary()
}
