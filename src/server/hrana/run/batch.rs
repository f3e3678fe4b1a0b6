//! Runs the steps of a batch, each under its condition.

mod push;
mod references;
mod shifts;

use crate::server::http::output::Output;
use crate::server::http::problem::Problem;

use self::push::Push;
use super::super::messages::Batch;
use super::{ResultForm, StreamRunner};

/// Longest error message of a step. The errors of a batch are kept until its end.
const MESSAGE_BYTES_MAX: usize = 2000;

impl StreamRunner {
    pub(super) async fn batch(
        &mut self,
        batch: &Batch,
        (before, after): (&str, &str),
        out: &mut Output,
    ) -> Result<(), Problem> {
        out.put(before);
        out.put(r#"{"step_results":["#);
        let errors = self.steps(batch, false, out).await;
        out.put_json("],\"step_errors\":", &errors.as_deref().unwrap_or_default(), "}");
        out.put(after);
        errors.map(drop)
    }

    /// Runs the steps of a batch, and writes their results. Returns the error of each step, unless
    /// `as_entries` is set.
    pub(super) async fn steps(
        &mut self,
        batch: &Batch,
        as_entries: bool,
        out: &mut Output,
    ) -> Result<Vec<Option<Problem>>, Problem> {
        let mut conditions = batch.steps.iter().enumerate();
        if !conditions.all(|(at, step)| step.condition.iter().all(|it| it.looks_back_from(at))) {
            let why = "a condition names a step that does not come before it";
            return Err(self.fail(Problem::bad_request(why)));
        }

        // Turso's sync SDK sends a push outside of a transaction, and never as a cursor.
        let may_push = !as_entries && !self.stream.session.session.client_has_transaction();
        if may_push && let Some(push) = Push::recognize(batch) {
            return Box::pin(push.run(self, out)).await;
        }

        let (mut succeeded, mut errors) = (Vec::new(), Vec::new());
        let mut held = self.stream.session.session.record.account().empty_reservation();
        for (at, step) in batch.steps.iter().enumerate() {
            self.check_usable()?;
            let is_autocommit = !self.stream.session.session.client_has_transaction();
            let comma = if at == 0 { "" } else { "," };
            let result_form =
                if as_entries { ResultForm::Entries(at) } else { ResultForm::Between(comma, "") };
            let done = match step.condition.iter().all(|it| it.holds(&succeeded, is_autocommit)) {
                true => Some(self.execute(&step.stmt, result_form, out).await),
                false => None,
            };
            if let Some(problem) = self.broken.clone() {
                // libSQL's Rust client cannot read the entry `error` that will end the cursor.
                if as_entries {
                    put_step_error(at, &problem, out);
                }
                return Err(problem);
            }

            succeeded.push(done.as_ref().map(Result::is_ok));
            let mut error = done.and_then(Result::err);
            if let Some(Problem { message, .. }) = &mut error {
                *message = message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)].to_owned();
                held.resize(held.bytes() + message.len() as u64)
                    .map_err(|it| self.fail(it.into()))?;
            }

            if !as_entries {
                if succeeded[at] != Some(true) {
                    out.put(if at == 0 { "null" } else { ",null" });
                }
                errors.push(error);
            } else if let Some(problem) = error {
                put_step_error(at, &problem, out);
            }
            self.flush_if_full(out).await.map_err(|problem| self.fail(problem))?;
        }
        Ok(errors)
    }
}

fn put_step_error(step: usize, problem: &Problem, out: &mut Output) {
    out.put_json(&format!(r#"{{"type":"step_error","step":{step},"error":"#), problem, "}\n");
}
