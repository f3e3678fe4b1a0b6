//! Tells the operator where the readers of event logs continue after a restore.

use quire_client::Client;

use crate::api::answers::{RestoredLog, RestoredLogs};
use crate::data::database::look_up;
use crate::process::note;

/// Prints a note for each log. The restore is done, so a failed request is ignored.
pub(crate) async fn print_positions(client: &Client, database: &str) {
    let answer = look_up(client, None, &format!("/db/{database}/restored-logs")).await;
    let listed: RestoredLogs = answer.unwrap_or_default();
    for RestoredLog { kind, name, restored_head, resume_after } in listed.logs {
        let advice = match resume_after {
            Some(shared) => format!(
                "readers of the events that are now lost resume after {shared} (if a reader's \
                 position is older than an earlier restore or drop, follow its own error instead)"
            ),
            None => "readers that are further resume there only if this is an earlier state of \
                     what they have read"
                .to_owned(),
        };
        note(format_args!("note: {database}: {kind} {name:?} ends at {restored_head}; {advice}"));
    }
}
