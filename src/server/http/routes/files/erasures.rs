//! Repeats the erasures of a database that an upload replaces, because the upload may have the keys
//! of subjects that were erased after it was made.
//!
//! *Invariant*: an erasure that was read is either repeated, or listed in the answer. A list that
//! cannot be read stops no upload, which may be the cure for that database.

use std::time::Duration;

use quire_client::Client;
use quire_events::db::Cluster;
use quire_events::erasure;

use super::Imported;

/// Time limit for the read that only decides about a warning.
const PROBE_MAX: Duration = Duration::from_secs(10);

pub(super) struct Erasures {
    client: Client,
    name: String,
    subjects: Vec<String>,
    /// Why `subjects` may be incomplete.
    unread: Option<erasure::Error>,
}

impl Erasures {
    pub(super) async fn read(client: Client, name: String) -> Erasures {
        let mut subjects = Vec::new();
        let read = erasure::read_all(&Cluster::new(client.database(&name)), &mut subjects).await;
        Erasures { client, name, subjects, unread: read.err() }
    }

    /// Erases the subjects in the new content, and notes the result in `answer`.
    pub(super) async fn repeat(self, answer: &mut Imported) {
        let name = &self.name;
        if let Some(why) = &self.unread
            && self.may_have_keys().await
        {
            answer.warn(format!(
                "the erasures of the earlier {name} are unknown ({why}), so erased keys may work \
                 again: give a saved list to `quire erasures repeat`"
            ));
        }
        if self.subjects.is_empty() {
            return;
        }

        let database = Cluster::new(self.client.database(name));
        let why = match erasure::repeat(&database, &self.subjects).await {
            Ok(true) => {
                answer.erasures = Some(self.subjects.len());
                return;
            }
            Ok(false) => format!("{name} has no table ev_key now"),
            Err(error) => error.to_string(),
        };
        answer.warn(format!(
            "the erasures were not repeated ({why}), so erased keys may work again: keep \
             unrepeated_erasures for `quire erasures repeat`"
        ));
        answer.unrepeated_erasures = self.subjects;
    }

    async fn may_have_keys(&self) -> bool {
        let database = Cluster::new(self.client.database(&self.name).timeout(PROBE_MAX));
        erasure::has_keys(&database).await.unwrap_or(true)
    }
}
