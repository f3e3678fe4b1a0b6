//! The released updates of the crate's schema.

/// An update got a new table and kept its number. A database that had the number never got the
/// table. A change of the schema needs a new update.
#[test]
fn a_released_update_never_changes() {
    let files = [
        include_str!("../../../crates/events/src/schema/sqlite.sql"),
        include_str!("../../../crates/events/src/schema/postgres.sql"),
        include_str!("../../../crates/events/src/schema/mysql.sql"),
    ];
    let found = files.map(|sql| (sql.len(), crc32c::crc32c(sql.as_bytes())));
    assert_eq!(found, [(3382, 0x1f8e_e1b6), (3285, 0x910d_35c4), (3335, 0x5599_73df)]);
}
