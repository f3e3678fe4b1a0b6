//! Reads the program into which SQLite compiles a statement, by EXPLAIN. The subprograms of
//! triggers and of foreign keys follow the main program, and each begins at the address 0.

pub(super) struct Instruction {
    pub address: i64,
    pub opcode: String,
    pub p1: i64,
    pub p2: i64,
    pub p3: i64,
    pub p4: String,
}

/// Gives each instruction of `sql` to `is_wanted`. Returns true at the first one that it wants.
pub(super) fn any_instruction(
    raw: &rusqlite::Connection,
    sql: &str,
    mut is_wanted: impl FnMut(Instruction) -> bool,
) -> rusqlite::Result<bool> {
    let mut query = raw.prepare(&format!("EXPLAIN {}", quire_base::sql::skip_blank(sql)))?;
    let mut rows = query.raw_query();
    while let Some(row) = rows.next()? {
        let instruction = Instruction {
            address: row.get(0)?,
            opcode: row.get(1)?,
            p1: row.get(2)?,
            p2: row.get(3)?,
            p3: row.get(4)?,
            // A literal of the client need not be UTF-8.
            p4: row.get(5).unwrap_or_default(),
        };
        if is_wanted(instruction) {
            return Ok(true);
        }
    }
    Ok(false)
}
