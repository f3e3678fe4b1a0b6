//! A *baton* is the token by which a request names its stream. It also carries the stream's state.
//! With that state, any leader can replace a stream that is gone. libSQL's clients never drop a
//! baton, so they could not recover otherwise.
//!
//! A client can forge this state. That is harmless: the client could send the same PRAGMAs itself.
//!
//! *Invariant*: a new stream runs a statement only if the lost stream would have given the same
//! result.

use crate::server::client::one_shot::unused::makes_temporary;
use crate::sqlite::pragma::{self, SessionSetting};
use quire_base::sql::{self, Verb, counters};

/// Bits of the first byte.
const REPLACEABLE: u8 = 1;
const IN_TRANSACTION: u8 = 2;
const HAS_COUNTERS: u8 = 4;
const CHOSE_FOREIGN_KEYS: u8 = 8;
const COMMIT_STORES_KEY: u8 = 16;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BatonState {
    /// Set if the stream may have state that a baton cannot carry, such as a temporary table.
    pub is_irreplaceable: bool,
    pub in_transaction: bool,
    /// Set once a statement may have set `last_insert_rowid()` or `changes()`.
    pub has_counters: bool,
    /// Set if the client has itself turned foreign keys on.
    pub chose_foreign_keys: bool,
    /// Set if only a COMMIT can commit the open transaction, and would store its `Idempotency-Key`
    /// with it. False after an opening SAVEPOINT, and on a member of release 0.17.
    pub commit_stores_key: bool,
    /// [`SessionSetting::bit`] of each setting that differs from its default.
    settings: u8,
}

impl BatonState {
    pub(super) fn encode(self) -> [u8; 2] {
        let bit = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
        let flags = bit(!self.is_irreplaceable, REPLACEABLE)
            | bit(self.in_transaction, IN_TRANSACTION)
            | bit(self.has_counters, HAS_COUNTERS)
            | bit(self.chose_foreign_keys, CHOSE_FOREIGN_KEYS)
            | bit(self.commit_stores_key, COMMIT_STORES_KEY);
        [flags, self.settings]
    }

    pub(super) fn decode([flags, settings]: [u8; 2]) -> BatonState {
        BatonState {
            is_irreplaceable: flags & REPLACEABLE == 0,
            in_transaction: flags & IN_TRANSACTION != 0,
            has_counters: flags & HAS_COUNTERS != 0,
            chose_foreign_keys: flags & CHOSE_FOREIGN_KEYS != 0,
            commit_stores_key: flags & COMMIT_STORES_KEY != 0,
            settings,
        }
    }

    /// Adds the state that a successful statement has left.
    pub(super) fn update(&mut self, sql: &str, in_transaction: bool) {
        self.has_counters |= Verb::of(sql).counts_changes();
        self.is_irreplaceable |= makes_temporary(sql);
        let outlives_transaction = |setting: &SessionSetting| match setting.name() {
            pragma::FOREIGN_KEYS => !in_transaction,
            pragma::DEFER_FOREIGN_KEYS => false,
            _ => true,
        };
        if let Some(setting) = pragma::setting(sql).filter(outlives_transaction) {
            self.settings &= !setting.bit();
            self.settings |= if setting.is_default() { 0 } else { setting.bit() };
        }
    }

    /// Returns the PRAGMAs that give a new session these settings.
    pub(super) fn pragmas(self) -> Vec<String> {
        let changed =
            SessionSetting::all_changed().filter(|setting| self.settings & setting.bit() != 0);
        let chosen = self.chose_foreign_keys.then(|| "PRAGMA foreign_keys = true".to_owned());
        changed.map(|it| format!("PRAGMA {} = {}", it.name(), it.is_on)).chain(chosen).collect()
    }
}

/// True when `sql` reads `last_insert_rowid()`, `changes()` or `total_changes()`. A CREATE never
/// does.
pub(super) fn reads_counters(sql: &str) -> bool {
    Verb::of(sql) != Verb::Create && (counters::calls_any(sql) || sql::calls(sql, "total_changes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members of different versions read each other's batons.
    #[test]
    fn the_bytes_are_stable() {
        let mut carried = BatonState::default();
        for sql in ["PRAGMA foreign_keys = no", "PRAGMA recursive_triggers(1)", "DELETE FROM t"] {
            carried.update(sql, false);
        }
        carried.update("PRAGMA foreign_keys = ON", true);
        assert_eq!(carried.encode(), [0b101, 0b100_0100]);
        assert_eq!(
            BatonState::decode(carried.encode()).pragmas(),
            ["PRAGMA foreign_keys = false", "PRAGMA recursive_triggers = true"]
        );
        assert!(BatonState::decode([0, 0]).is_irreplaceable);
    }
}
