//! Random requests of several sessions, from a seed. All tables have the columns `id`, `a`, `b` and
//! `c`, so that most statements succeed.
//!
//! The SQL never uses random numbers, the current time, `OR ROLLBACK`, or statements that Quire
//! refuses (docs/differences.md).

use quire::internal::sqlite::Value;
use quire_base::sql;

use crate::random::Rng;

pub const SESSIONS: usize = 3;

#[derive(Clone, Debug)]
pub struct Step {
    pub session: usize,
    pub sql: String,
    pub params: Vec<Value>,
    /// True if the step runs as a query: `sql` is then one statement that may return rows. False if
    /// `sql` is one or more statements that return no rows.
    pub is_query: bool,
    /// True when the client prepares the statement first and sends its parameters later.
    pub is_prepared: bool,
}

impl Step {
    pub fn query(sql: &str) -> Step {
        let (params, sql) = (vec![], sql.to_owned());
        Step { session: 0, sql, params, is_query: true, is_prepared: false }
    }
}

pub fn script(seed: u64, steps: usize) -> Vec<Step> {
    let mut maker = Maker { rng: Rng(seed), params: vec![] };
    let tables = (0..4).map(|number| {
        let sql = maker.create_table(&format!("t{number}"));
        Step { is_query: false, ..Step::query(&sql) }
    });
    let mut script: Vec<Step> = tables.collect();
    script.extend((0..steps).map(|_| maker.step()));
    script
}

struct Maker {
    rng: Rng,
    /// Parameter values of the current request.
    params: Vec<Value>,
}

impl Maker {
    fn below(&mut self, bound: u64) -> u64 {
        self.rng.below(bound)
    }

    fn one_in(&mut self, bound: u64) -> bool {
        self.rng.one_in(bound)
    }

    fn pick<'a>(&mut self, from: &[&'a str]) -> &'a str {
        from[usize::try_from(self.below(from.len() as u64)).unwrap()]
    }

    fn step(&mut self) -> Step {
        self.params.clear();
        let session = usize::try_from(self.below(SESSIONS as u64)).unwrap();
        let mut sql = self.statement();
        let is_one = sql::pieces(&sql).count() == 1;
        let mut is_query = is_one && (sql::may_yield_rows(&sql) || self.one_in(4));
        if !sql::may_yield_rows(&sql) && self.one_in(6) {
            for _ in 0..=self.below(4) {
                let held = self.params.len();
                let next = self.statement();
                if sql::may_yield_rows(&next) {
                    self.params.truncate(held);
                    continue;
                }
                sql += self.pick(&["; ", ";\n", "; -- it's; a comment\n", ";; /* ; */ "]);
                sql += &next;
                is_query = false;
            }
        }
        if self.one_in(12) {
            sql += self.pick(&[";", " ;; -- the end", "/* open"]);
        }
        let params = std::mem::take(&mut self.params);
        Step { session, sql, params, is_query, is_prepared: is_query && self.one_in(4) }
    }

    /// Returns one statement, and adds values for its parameters to `params`. A value may end up at
    /// another `?` than the one for which it was generated. That does not matter for the test.
    fn statement(&mut self) -> String {
        let held = self.params.len();
        let sql = match self.below(100) {
            0..34 => self.write(),
            34..54 => self.select(),
            54..72 => self.control(),
            72..84 => self.define(),
            84..92 => self.pragma(),
            92..96 => "SELECT last_insert_rowid(), changes(), total_changes()".to_owned(),
            _ => {
                let sql = if self.one_in(2) { self.write() } else { self.define() };
                self.damage(&sql)
            }
        };
        self.params.truncate(held + sql::parameters(&sql));
        sql
    }

    /// Removes one word, which makes most statements invalid.
    fn damage(&mut self, sql: &str) -> String {
        let words: Vec<&str> = sql.split(' ').collect();
        let gone = usize::try_from(self.below(words.len() as u64)).unwrap();
        let kept = words.iter().enumerate().filter(|(at, _)| *at != gone);
        kept.map(|(_, word)| *word).collect::<Vec<_>>().join(" ")
    }

    fn table(&mut self) -> String {
        let number = self.below(4);
        match self.below(32) {
            0 => "x".to_owned(),
            1 => "temp.x".to_owned(),
            2..4 => format!("v{}", number % 2),
            4 => format!("main.t{number}"),
            _ => format!("t{number}"),
        }
    }

    fn column(&mut self) -> &'static str {
        self.pick(&["id", "a", "b", "c", "a", "b", "d", "rowid"])
    }

    /// Returns the SQL for a primary key. Keys are small, because SQLite picks random rowids once a
    /// table has the largest possible rowid.
    fn id(&mut self) -> String {
        match self.below(16) {
            0 => "NULL".to_owned(),
            1 => {
                let id = self.below(12).cast_signed();
                self.params.push(Value::Integer(id));
                "?".to_owned()
            }
            2 => "'5'".to_owned(),
            _ => self.below(14).to_string(),
        }
    }

    fn value(&mut self) -> String {
        const VALUES: &[&str] = &[
            "NULL",
            "'text'",
            "'TEXT'",
            "'7'",
            "1.5",
            "x'00ff'",
            "9007199254740993",
            "''",
            "-0.0",
        ];
        match self.below(12) {
            0..3 => self.pick(VALUES).to_owned(),
            3 => self.pick(&["last_insert_rowid()", "changes()", "'a'||char(0)||'b'"]).to_owned(),
            4..7 => {
                let value = match self.below(8) {
                    0 => Value::Null,
                    1 => Value::Text("text".into()),
                    2 => Value::Text("é\0é".into()),
                    3 => Value::Blob(<_>::default()),
                    4 => Value::Float(0.1),
                    5 => Value::Integer(1 << 62),
                    _ => Value::Integer(self.below(9).cast_signed()),
                };
                self.params.push(value);
                "?".to_owned()
            }
            _ => self.below(9).to_string(),
        }
    }

    fn condition(&mut self) -> String {
        let (column, id, value) = (self.column(), self.id(), self.value());
        match self.below(8) {
            0 => String::new(),
            1 => format!(" WHERE {column} IS {value}"),
            2 => format!(" WHERE {column} > {id} AND a <> 3"),
            3 => format!(" WHERE {column} IN (SELECT b FROM t{})", self.below(4)),
            4 => format!(" WHERE a LIKE 'te%' OR {column} = {id}"),
            5 => format!(" WHERE {column} BETWEEN {id} AND 9"),
            _ => format!(" WHERE id = {id}"),
        }
    }

    fn or(&mut self) -> &'static str {
        self.pick(&["", "", "", "", " OR REPLACE", " OR IGNORE", " OR FAIL", " OR ABORT"])
    }

    fn write(&mut self) -> String {
        let returning = match self.below(6) {
            0 => " RETURNING *",
            1 => " RETURNING id, a || 'x' AS \"the a\", b",
            _ => "",
        };
        let written = match self.below(10) {
            0..6 => self.insert(),
            6..8 => self.update(),
            8 => format!("DELETE FROM {}{}", self.table(), self.condition()),
            _ => {
                let pieces = [self.id(), self.value()];
                let wrote = self.update();
                format!("WITH n(x, y) AS (SELECT {}) {wrote}", pieces.join(", "))
            }
        };
        written + returning
    }

    fn insert(&mut self) -> String {
        let (or, table) = (self.or(), self.table());
        let rows = 1 + self.below(4);
        let row =
            |maker: &mut Maker| format!("({}, {}, {})", maker.id(), maker.value(), maker.value());
        let values = |maker: &mut Maker| {
            let rows: Vec<String> = (0..rows).map(|_| row(maker)).collect();
            format!("VALUES {}", rows.join(", "))
        };
        let into = match self.below(12) {
            0 => return format!("INSERT{or} INTO {table} DEFAULT VALUES"),
            1 => return format!("REPLACE INTO {table}(id, a, b) {}", values(self)),
            2 => {
                self.params.extend([Value::Integer(3), Value::Text("second".into())]);
                return format!("INSERT{or} INTO {table}(a, b) VALUES(?2, ?1)");
            }
            3 => {
                self.params.extend([Value::Integer(4), Value::Float(2.5)]);
                return format!("INSERT{or} INTO {table}(id, a, b) VALUES(:id, @b, :id)");
            }
            4 => format!("(id, a, b) SELECT id + 3, a, b FROM {} WHERE id < 9", self.table()),
            5 => format!("(a, b) SELECT b, a FROM {} WHERE id < 9", self.table()),
            6 => format!("(a, b) VALUES ({}, {})", self.value(), self.value()),
            7 => format!(" VALUES ({}, {}, 2, 1)", self.id(), self.value()),
            _ => format!("(id, a, b) {}", values(self)),
        };
        let upsert = match self.below(10) {
            0 => " ON CONFLICT DO NOTHING".to_owned(),
            1 => " ON CONFLICT(id) DO UPDATE SET a = excluded.a, b = b + 1".to_owned(),
            2 => format!(" ON CONFLICT(a) DO UPDATE SET b = {} WHERE b <> 3", self.value()),
            _ => String::new(),
        };
        format!("INSERT{or} INTO {table}{into}{upsert}")
    }

    fn update(&mut self) -> String {
        let (or, table) = (self.or(), self.table());
        let set = match self.below(8) {
            0 => "id = id + 1".to_owned(),
            1 => "a = b, b = a".to_owned(),
            2 => "a = a + 1".to_owned(),
            3 => {
                let (from, value) = (self.below(4), self.value());
                return format!(
                    "UPDATE{or} {table} SET b = {value} FROM t{from} AS other \
                     WHERE other.id = {table}.id"
                );
            }
            _ => format!("{} = {}", self.pick(&["a", "b", "b", "c"]), self.value()),
        };
        format!("UPDATE{or} {table} SET {set}{}", self.condition())
    }

    fn select(&mut self) -> String {
        let (table, other, condition) = (self.table(), self.table(), self.condition());
        match self.below(14) {
            0 => format!("SELECT count(*), sum(id), min(a), max(b) FROM {table}{condition}"),
            1 => format!("SELECT a, count(*) FROM {table}{condition} GROUP BY a ORDER BY a, 2"),
            2 => format!(
                "SELECT l.*, r.b FROM {table} AS l LEFT JOIN {other} AS r ON l.b = r.id \
                 ORDER BY 1, 2, 3, 4, 5"
            ),
            3 => format!(
                "SELECT id, row_number() OVER (ORDER BY id), sum(b) OVER (PARTITION BY a ORDER BY \
                 id) FROM {table} ORDER BY id"
            ),
            4 => format!("SELECT * FROM {table} UNION SELECT * FROM {other}"),
            5 => format!("SELECT * FROM {table} UNION ALL SELECT * FROM {other}"),
            6 => format!(
                "WITH RECURSIVE n(i) AS (VALUES(1) UNION ALL SELECT i + 1 FROM n WHERE i < 9) \
                 SELECT i, (SELECT a FROM {table} WHERE id = i) AS found FROM n"
            ),
            7 => "SELECT type, name, tbl_name, sql FROM sqlite_schema".to_owned(),
            8 => "SELECT type, name, tbl_name, sql FROM temp.sqlite_schema".to_owned(),
            9 => format!("SELECT {}, {} AS two, ?3", self.value(), self.value()),
            10 => format!("SELECT EXISTS (SELECT 1 FROM {table}{condition}) AS \"is there\""),
            11 => "SELECT 1".to_owned(),
            _ => format!("SELECT * FROM {table}{condition}"),
        }
    }

    fn control(&mut self) -> String {
        const SAVEPOINTS: &[&str] =
            &["SAVEPOINT s", "SAVEPOINT \"R\"", "RELEASE s", "RELEASE SAVEPOINT r"];
        const BACK: &[&str] = &["ROLLBACK TO s", "ROLLBACK TRANSACTION TO SAVEPOINT r"];
        const BEGINS: &[&str] = &["BEGIN", "BEGIN", "BEGIN DEFERRED", "BEGIN IMMEDIATE"];
        let of = match self.below(16) {
            0..5 => BEGINS,
            5 => &["BEGIN EXCLUSIVE", "begin immediate transaction"],
            6..10 => SAVEPOINTS,
            10 => BACK,
            11 => &["ROLLBACK"],
            _ => &["COMMIT", "END", "COMMIT TRANSACTION"],
        };
        self.pick(of).to_owned()
    }

    fn create_table(&mut self, name: &str) -> String {
        if self.one_in(6) {
            let keyless = self.pick(&["STRICT", "STRICT, WITHOUT ROWID"]);
            return format!(
                "CREATE TABLE {name}(id INTEGER PRIMARY KEY, a TEXT, b INT, c ANY) {keyless}"
            );
        }
        let (id, after) = match self.below(16) {
            0..2 => ("id INTEGER PRIMARY KEY AUTOINCREMENT", ""),
            2..4 => ("id PRIMARY KEY", " WITHOUT ROWID"),
            4 => ("id TEXT COLLATE NOCASE PRIMARY KEY DESC", " WITHOUT ROWID"),
            5 => ("id", ""),
            6..8 => ("id INT PRIMARY KEY", ""),
            _ => ("id INTEGER PRIMARY KEY", ""),
        };
        let a = self.pick(&[
            "a",
            "a",
            "a INT DEFAULT 7",
            "a TEXT UNIQUE",
            "a UNIQUE ON CONFLICT REPLACE",
            "a UNIQUE ON CONFLICT IGNORE",
            "a NOT NULL",
            "a NUMERIC COLLATE NOCASE",
            "a CONSTRAINT small CHECK(a < 7)",
        ]);
        let deferred = self.pick(&["", " DEFERRABLE INITIALLY DEFERRED"]);
        let action = self.pick(&[
            "",
            " ON DELETE CASCADE",
            " ON DELETE SET NULL ON UPDATE CASCADE",
            " ON DELETE RESTRICT",
            " ON UPDATE SET DEFAULT",
        ]);
        let b = match self.below(6) {
            0..3 => format!("b REFERENCES t{}(id){action}{deferred}", self.below(4)),
            3 => "b CHECK(typeof(b) <> 'blob')".to_owned(),
            4 => "b REAL NOT NULL DEFAULT 2".to_owned(),
            _ => "b".to_owned(),
        };
        let c = self.pick(&[
            "c",
            "c DEFAULT 'see'",
            "c BLOB",
            "c AS (a || '-' || b)",
            "c GENERATED ALWAYS AS (a * 2) STORED",
        ]);
        format!("CREATE TABLE {name}({id}, {a}, {b}, {c}){after}")
    }

    fn define(&mut self) -> String {
        let (number, column) = (self.below(4), self.column());
        let (table, name) = (self.table(), format!("t{number}"));
        match self.below(30) {
            0 => self.create_table(&name),
            24..30 => self.create_table(&format!("IF NOT EXISTS {name}")),
            // After DROP of an empty table, SQLite may set `changes()` to 0, but a node keeps the
            // old value (docs/differences.md). The UPDATE sets `changes()` to 0 first, so both
            // agree.
            4 => format!("UPDATE {table} SET a = 1 WHERE false; DROP TABLE {table}"),
            5 => self.create_table("IF NOT EXISTS x").replacen("CREATE", "CREATE TEMP", 1),
            6 => self.create_table("x").replacen("CREATE", "CREATE TEMP", 1),
            7 => format!("CREATE TEMP TABLE x AS SELECT id, a, b, c FROM {name}"),
            8..10 => format!("CREATE INDEX IF NOT EXISTS i{} ON {name}({column})", self.below(6)),
            10 => format!("CREATE UNIQUE INDEX i{} ON {name}({column}, a DESC)", self.below(6)),
            11 => format!("CREATE INDEX i{} ON {name}(a || b) WHERE b > 2", self.below(6)),
            12 => format!("DROP INDEX i{}", self.below(6)),
            13 => format!("CREATE VIEW v{} AS SELECT id, a, b, c FROM {name}", number % 2),
            14 => format!("DROP VIEW IF EXISTS v{}", number % 2),
            15 => format!("ALTER TABLE {name} ADD COLUMN d DEFAULT 'd'"),
            16 => format!("ALTER TABLE {name} {}", self.pick(&["DROP COLUMN d", "DROP COLUMN c"])),
            17 => format!("ALTER TABLE {name} RENAME COLUMN {}", self.pick(&["d TO e", "e TO d"])),
            18 => format!("ALTER TABLE {name} RENAME TO t{}", self.below(5)),
            19 => self.pick(&["REINDEX", "REINDEX t1", "REINDEX i1", "VACUUM"]).to_owned(),
            20 => format!("DROP TRIGGER IF EXISTS r{}", self.below(3)),
            _ => self.create_trigger(),
        }
    }

    fn create_trigger(&mut self) -> String {
        let (name, on, to) = (self.below(3), self.below(4), self.below(4));
        let temp = self.pick(&["", "", "TEMP "]);
        let when = match self.below(8) {
            0 => format!("INSTEAD OF INSERT ON v{}", on % 2),
            1 => format!("BEFORE DELETE ON t{on}"),
            2 => format!("AFTER UPDATE OF a ON t{on}"),
            3 => format!("BEFORE INSERT ON t{on}"),
            4 => format!("AFTER UPDATE ON t{on} WHEN new.id > 5"),
            _ => format!("AFTER INSERT ON t{on}"),
        };
        let row = if when.contains("DELETE") { "old" } else { "new" };
        let does = match self.below(7) {
            0 => format!("SELECT RAISE(ABORT, 'no; not this') WHERE {row}.a = 5"),
            1 => format!("SELECT RAISE(FAIL, 'fail') WHERE {row}.a = 4"),
            2 => format!("SELECT RAISE(IGNORE) WHERE {row}.a = 3"),
            3 => format!("UPDATE t{to} SET b = {row}.a WHERE id = {row}.id + 1"),
            4 => format!("DELETE FROM t{to} WHERE id = {row}.b"),
            _ => format!("INSERT OR IGNORE INTO t{to}(a, b) VALUES({row}.id, changes())"),
        };
        format!("CREATE {temp}TRIGGER r{name} {when} BEGIN {does}; END")
    }

    fn pragma(&mut self) -> String {
        const TELLING: &[&str] = &[
            "table_info",
            "table_xinfo",
            "index_list",
            "foreign_key_list",
            "foreign_key_check",
            "temp.table_info",
        ];
        const ALONE: &[&str] = &[
            "application_id",
            "foreign_key_check",
            "foreign_keys",
            "freelist_count",
            "integrity_check",
            "page_count",
            "quick_check",
            "schema_version",
            "user_version",
        ];
        const SWITCHES: &[&str] = &[
            "case_sensitive_like",
            "defer_foreign_keys",
            "foreign_keys",
            "ignore_check_constraints",
            "legacy_alter_table",
            "query_only",
        ];
        match self.below(12) {
            0..4 => format!("PRAGMA {}(t{})", self.pick(TELLING), self.below(4)),
            4 => format!("PRAGMA index_info(i{})", self.below(6)),
            5 => format!("PRAGMA index_xinfo(i{})", self.below(6)),
            6 => "SELECT * FROM pragma_table_list ORDER BY schema, name".to_owned(),
            7 => format!("PRAGMA user_version = {}", self.below(9)),
            8 => {
                format!("PRAGMA {} = {}", self.pick(SWITCHES), self.pick(&["ON", "OFF", "1", "0"]))
            }
            _ => format!("PRAGMA {}", self.pick(ALONE)),
        }
    }
}
