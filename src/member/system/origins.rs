//! The origin of each imported database: a file, a copy or a restore. The log is purged, but a
//! restore must still tell such a database from one that a stray client has created.
//!
//! *Invariant*: an import is recorded before it gets its name. If a record may have been lost, the
//! database's origin is unknown.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::tables::{self, ORIGINS};
use crate::member::rows::params;
use crate::member::{Failure, Member};
use quire_backup::history::DatabaseOrigin;
use quire_backup::owner::cluster_name;
use quire_base::DatabaseId;
use quire_cli::api::answers::ImportOrigin;

/// Suffixes of the database name in an import request. A restore adds `SOURCE,LINEAGE`.
pub(crate) const COPY: &str = "?copy";
pub(crate) const RESTORE: &str = "?restore=";

const SUFFIX_BYTES_MAX: usize = 256;

/// The rows of dropped databases are removed once they outnumber the databases by this many.
const SURPLUS_MAX: usize = 100;

/// Rows that the table `copies` keeps, which only leaders of 0.16 write.
const COPIES_MAX: i64 = 1000;

/// Asks whether the database ?1 is a copy, and whether its row could be gone. ?2 is [`COPIES_MAX`].
const FIND_COPY: &str =
    "SELECT max(database = ?1), max(number) >= ?2 AND min(database) > ?1 FROM copies";

/// Splits the name in an import request. A malformed suffix stays, and makes the name invalid.
pub(crate) fn split_name(text: &str) -> (&str, ImportOrigin) {
    if let Some(name) = text.strip_suffix(COPY) {
        return (name, ImportOrigin { is_copy: true, ..ImportOrigin::default() });
    }
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-@,".contains(&byte);
    if let Some((name, suffix)) = text.split_once(RESTORE)
        && suffix.len() <= SUFFIX_BYTES_MAX
        && suffix.bytes().all(is_plain)
        && let Some((source, lineage)) = suffix.split_once(',')
    {
        let lineage = (!lineage.is_empty()).then(|| lineage.to_owned());
        return (name, ImportOrigin { is_copy: false, source: Some(source.to_owned()), lineage });
    }
    (text, ImportOrigin::default())
}

/// On the leader: records the origin of the import `id`.
pub(crate) async fn record(
    member: &Arc<Member>,
    id: DatabaseId,
    import: ImportOrigin,
) -> Result<(), Failure> {
    remove_surplus(member).await?;
    let row = params![id, import.is_copy, import.source, import.lineage];
    ORIGINS.write(member, "REPLACE INTO origins VALUES(?, ?, ?, ?)", row).await
}

async fn remove_surplus(member: &Arc<Member>) -> Result<(), Failure> {
    let rows_max = 2 * member.catalog().count() + SURPLUS_MAX;
    let find_surplus = "SELECT 1 WHERE (SELECT count(*) FROM origins) > ?";
    if !tables::exists(member, find_surplus, params![rows_max as u64]).await? {
        return Ok(());
    }

    let mut dropped = Vec::from_iter(from_id(member, 0).await?.into_keys());
    dropped.retain(|id| member.catalog().by_id(*id).is_none());
    let remove = "DELETE FROM origins WHERE database IN (SELECT value FROM json_each(?))";
    ORIGINS.write(member, remove, params![format!("{dropped:?}")]).await
}

/// Reads the imports with the id `first`, or a higher one, from this member's copy.
pub(crate) async fn from_id(
    member: &Member,
    first: DatabaseId,
) -> Result<BTreeMap<DatabaseId, ImportOrigin>, Failure> {
    let sql = "SELECT * FROM origins WHERE database >= ?";
    Ok(imports_in(tables::read(member, sql, params![first]).await?))
}

/// Like [`from_id`], for these databases.
pub(crate) async fn of_ids(
    member: &Member,
    ids: &[DatabaseId],
) -> Result<BTreeMap<DatabaseId, ImportOrigin>, Failure> {
    let sql = "SELECT * FROM origins WHERE database IN (SELECT value FROM json_each(?))";
    Ok(imports_in(tables::read(member, sql, params![format!("{ids:?}")]).await?))
}

type Row = (DatabaseId, bool, Option<String>, Option<String>);

fn imports_in(rows: Vec<Row>) -> BTreeMap<DatabaseId, ImportOrigin> {
    let import = |(id, is_copy, source, lineage)| (id, ImportOrigin { is_copy, source, lineage });
    rows.into_iter().map(import).collect()
}

/// Returns the *lineage* of the database `id`: the cluster and id of the original database in its
/// chain of restores, or of itself if it was never restored.
pub(crate) async fn lineage(member: &Member, id: DatabaseId) -> Result<String, Failure> {
    let restored = of_ids(member, &[id]).await?.remove(&id).and_then(|it| it.lineage);
    let cluster = cluster_name(member.network().cluster()).unwrap_or_default();
    Ok(restored.unwrap_or_else(|| format!("{cluster}-{id}")))
}

/// Returns the origin of an import that an earlier release has made, if it is still known.
pub(crate) async fn of_unrecorded_import(
    member: &Member,
    id: DatabaseId,
) -> Option<DatabaseOrigin> {
    match tables::read_one(member, FIND_COPY, params![id, COPIES_MAX]).await.ok()? {
        Some((Some(true), _)) => Some(DatabaseOrigin::Copied),
        Some((_, Some(true))) => None,
        _ => Some(DatabaseOrigin::Imported),
    }
}

#[cfg(test)]
mod tests {
    use super::tables::tests::{open_sample, query};
    use super::*;

    #[test]
    fn the_stored_sample_is_read() {
        let connection = open_sample("origins-1.sql", &[ORIGINS]);
        let (_, restore) = split_name("shop?restore=3af0bf3e3249e19a-9@41,3af0bf3e3249e19a-4");
        let (_, copy) = split_name("shop?copy");
        let expected = [(7, ImportOrigin::default()), (12, copy), (20, restore)];
        assert_eq!(
            imports_in(query(&connection, "SELECT * FROM origins", Vec::new())),
            expected.into()
        );
    }

    #[test]
    fn only_a_plain_suffix_is_taken_from_a_name() {
        assert_eq!(split_name("a?restore=0f,").1.lineage, None);
        let long = format!("a?restore={},", "0".repeat(SUFFIX_BYTES_MAX));
        for text in ["a", "a?restore=0f", "a?restore=0f,'", "a?other", &long] {
            assert_eq!(split_name(text), (text, ImportOrigin::default()));
        }
    }

    #[test]
    fn the_stored_copies_are_read_and_old_ones_are_unknown() {
        let connection = open_sample("copies-1.sql", &[]);
        let ask = |id: i64| {
            connection.query_row(FIND_COPY, [id, COPIES_MAX], |it| Ok((it.get(0)?, it.get(1)?)))
        };
        assert_eq!([12, 5].map(ask), [Ok((true, false)), Ok((false, false))]);

        let add = "REPLACE INTO copies VALUES(?1 % ?2, ?1, 100 + 2 * (?1 - ?2))";
        for number in COPIES_MAX..2 * COPIES_MAX {
            connection.execute(add, [number, COPIES_MAX]).unwrap();
        }
        let expected = [(false, true), (true, false), (false, false)];
        assert_eq!([12, 100, 101].map(ask), expected.map(Ok));
    }
}
