//! Texts of a client's prepared statements, by id. Only the text is kept here. The SQLite
//! connection that runs a statement prepares it.
//!
//! *Invariant*: the number of texts and their total size are bounded. A new statement gets the
//! lowest free id.

use std::sync::Arc;

use quire_base::limits;
use quire_base::memory::{Account, Reservation};

pub(crate) struct PreparedTexts {
    texts: Vec<Option<Arc<str>>>,
    /// The total length of the texts, as it is charged to the client.
    held: Reservation,
}

impl PreparedTexts {
    pub(crate) fn new(account: &Arc<Account>) -> PreparedTexts {
        PreparedTexts { texts: Vec::new(), held: account.empty_reservation() }
    }

    /// Keeps a text and returns its id, or the reason why there is no room.
    pub(crate) fn add(&mut self, sql: &str) -> Result<u32, String> {
        let finalize = "finalize statements that are not used any more";
        let at = self.texts.iter().position(Option::is_none).unwrap_or(self.texts.len());
        if at >= limits::PREPARED_STATEMENTS_MAX {
            return Err(format!("this connection has {at} prepared statements: {finalize}"));
        }
        let bytes = self.held.bytes() + sql.len() as u64;
        let max = limits::PREPARED_BYTES_MAX as u64;
        if bytes > max {
            return Err(format!(
                "the prepared statements of this connection would have {bytes} bytes of text, but \
                 at most {max} are allowed: {finalize}"
            ));
        }
        self.held.resize(bytes).map_err(|exhausted| exhausted.to_string())?;
        match self.texts.get_mut(at) {
            Some(slot) => *slot = Some(sql.into()),
            None => self.texts.push(Some(sql.into())),
        }
        Ok(u32::try_from(at).unwrap_or(u32::MAX))
    }

    pub(crate) fn get(&self, statement: u32) -> Option<&Arc<str>> {
        let at = usize::try_from(statement).ok()?;
        self.texts.get(at)?.as_ref()
    }

    /// Drops a text. Returns false if there was none.
    pub(crate) fn remove(&mut self, statement: u32) -> bool {
        let slot = usize::try_from(statement).ok().and_then(|at| self.texts.get_mut(at));
        let Some(text) = slot.and_then(Option::take) else { return false };
        // Giving memory back cannot fail.
        let _ = self.held.resize(self.held.bytes() - text.len() as u64);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quire_base::Memory;

    #[test]
    fn as_many_as_there_may_be() {
        let mut statements = PreparedTexts::new(&Memory::new(1 << 20).open_account());
        for id in 0..limits::PREPARED_STATEMENTS_MAX {
            assert_eq!(statements.add("SELECT 1"), Ok(u32::try_from(id).unwrap()));
        }
        assert!(statements.add("SELECT 1").unwrap_err().contains("4096 prepared statements"));
        assert!(statements.remove(7) && !statements.remove(7));
        assert_eq!(statements.get(7), None);
        assert_eq!(statements.add("SELECT 2"), Ok(7));
        assert_eq!(statements.get(7).map(|sql| &**sql), Some("SELECT 2"));
    }
}
