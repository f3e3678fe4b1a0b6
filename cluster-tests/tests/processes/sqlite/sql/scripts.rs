//! Scripts of the differential test. A seed chooses their values, and the order of their changes.

use quire_base::{Randomness as _, SplitMix};

use super::protocols::Protocol;

/// Statements for one session. Only the last one may fail in SQLite, and its answer is compared.
pub struct Step {
    pub statements: Vec<String>,
    /// Protocols that must refuse the step, and words of their reason.
    pub refusal: Option<(&'static [Protocol], &'static str)>,
}

const TAKE_SCRIPTS: &[Protocol] = &[Protocol::Query, Protocol::QueryLines, Protocol::Shell];

const VALUES: &[&str] = &[
    "NULL",
    "0",
    "1",
    "5",
    "-1",
    "9223372036854775807",
    "1700000000000",
    "0.1",
    "-2.5e300",
    "''",
    "'tea'",
    "'true'",
    "' 7'",
    "'2024-02-29T23:04:05+02:00'",
    "'a;\"é\" -- /* ''b'''",
    "'a' || char(0) || 'b'",
    "CAST(x'e4' AS TEXT)",
    "x''",
    "x'00ff'",
];

const WORDS: &[&str] = &["tea", "salt", "green", "replace", "delete", "returning"];

pub struct Script {
    random: SplitMix,
    pub steps: Vec<Step>,
}

type Topic = (&'static str, fn(&mut Script));

pub const TOPICS: &[Topic] = &[
    ("rebuild", rebuild),
    ("pragmas", pragmas),
    ("lone-pragma", one_shot_pragma),
    ("comments", comments),
    ("triggers", triggers),
    ("search", search),
    ("with", with),
    ("names", names),
    ("types", types),
];

impl Script {
    pub fn new(seed: u64, write: fn(&mut Script)) -> Script {
        let mut script = Script { random: SplitMix::new(seed), steps: Vec::new() };
        write(&mut script);
        script
    }

    fn below(&self, end: usize) -> usize {
        (self.random.next_u64() % end as u64) as usize
    }

    fn pick<'a>(&self, of: &[&'a str]) -> &'a str {
        of[self.below(of.len())]
    }

    /// Adds a step. `$n` stands for a small number, `$v` for any value, and `$w` for a word.
    fn step(&mut self, statements: &[&str]) -> &mut Step {
        let fill = |statement: &&str| {
            let mut parts = statement.split('$');
            let mut text = parts.next().unwrap_or_default().to_owned();
            for (kind, rest) in parts.map(|part| part.split_at(1)) {
                text += match kind {
                    "n" => self.pick(&["1", "2", "3", "4"]),
                    "v" => self.pick(VALUES),
                    _ => self.pick(WORDS),
                };
                text += rest;
            }
            text
        };
        let statements = statements.iter().map(fill).collect();
        self.steps.push(Step { statements, refusal: None });
        self.steps.last_mut().expect("the new step")
    }

    /// Adds a step for each statement, in any order.
    fn shuffled(&mut self, statements: &[&str]) {
        let mut left = statements.to_vec();
        while !left.is_empty() {
            let statement = left.swap_remove(self.below(left.len()));
            self.step(&[statement]);
        }
    }

    fn family(&mut self) {
        let action = self.pick(&["CASCADE", "SET NULL"]);
        self.step(&[
            "CREATE TABLE parent(id INTEGER PRIMARY KEY, v)",
            &format!("CREATE TABLE child(parent REFERENCES parent ON DELETE {action}, v)"),
            "INSERT INTO parent VALUES (1, $v), (2, $v), (3, $v), (4, $v)",
            "INSERT INTO child VALUES ($n, $v), ($n, $v), ($n, $v)",
        ]);
    }
}

fn rebuild(script: &mut Script) {
    script.family();
    for off in ["PRAGMA foreign_keys=OFF", "/* a = 1 */ pragma main.\"FOREIGN_KEYS\"(0)"] {
        script.step(&[
            off,
            "CREATE TABLE parent_new(id INTEGER PRIMARY KEY, v, name TEXT DEFAULT '$w')",
            "INSERT INTO parent_new(id, v) SELECT id, v FROM parent",
            "DROP TABLE parent",
            "ALTER TABLE parent_new RENAME TO parent",
            "PRAGMA foreign_keys=ON",
        ]);
    }
    script.shuffled(&[
        "PRAGMA foreign_key_check",
        "INSERT INTO child VALUES (9, $v)",
        "DELETE FROM parent WHERE id = $n RETURNING *",
    ]);
}

fn pragmas(script: &mut Script) {
    script.family();
    script.step(&["PRAGMA case_sensitive_like = ON", "SELECT 'a' LIKE 'A' AS is_like"]);
    script.step(&[
        "PRAGMA recursive_triggers = ON",
        "CREATE TABLE n(i)",
        "CREATE TRIGGER more AFTER INSERT ON n WHEN new.i < 6 BEGIN \
         INSERT INTO n VALUES (new.i + 1); END",
        "INSERT INTO n VALUES ($n)",
    ]);
    script.step(&["PRAGMA writable_schema = ON"]).refusal =
        Some((Protocol::ALL, "writable_schema"));
    script.shuffled(&[
        "SELECT 'a' LIKE 'A' AS is_like",
        "INSERT INTO n VALUES ($n)",
        "PRAGMA user_version = $n",
        "PRAGMA foreign_keys = ON",
        "PRAGMA foreign_keys",
        "PRAGMA table_info(child)",
        "PRAGMA foreign_key_list(child)",
    ]);
}

/// The session of a request to `/query` ends at once, so the PRAGMA cannot have an effect.
fn one_shot_pragma(script: &mut Script) {
    script.family();
    script.step(&["PRAGMA foreign_keys = OFF"]).refusal =
        Some((&[Protocol::Shell], "foreign_keys"));
    let over_http = &[Protocol::Query, Protocol::QueryLines, Protocol::Pipeline, Protocol::Cursor];
    script.step(&["DELETE FROM parent"]).refusal = Some((over_http, "child tables"));
}

fn comments(script: &mut Script) {
    script.family();
    script.step(&["DELETE FROM child -- some; /*\r\nWHERE /* ; */ parent = $n"]);
    script.step(&["DELETE FROM child /* some\nWHERE parent = $n"]).refusal =
        Some((TAKE_SCRIPTS, "never closed"));
    script.step(&["DELETE FROM parent -- some\rWHERE id = $n\n"]).refusal =
        Some((TAKE_SCRIPTS, "carriage return"));
}

fn triggers(script: &mut Script) {
    script.family();
    script.step(&[
        "CREATE TABLE log(what TEXT NOT NULL CHECK (what <> 'salt'), size AS (length(what)))",
        "CREATE VIEW pair AS SELECT id, child.v FROM parent JOIN child ON id = child.parent",
        "CREATE TRIGGER put INSTEAD OF INSERT ON pair BEGIN \
         INSERT INTO child VALUES (new.id, new.v); \
         INSERT INTO log VALUES (CASE WHEN new.id > 2 THEN '$w' ELSE 'end;' END); END",
        "CREATE TRIGGER keep BEFORE DELETE ON parent WHEN old.id = $n BEGIN \
         SELECT RAISE(ABORT, 'this one stays'); END",
        "CREATE VIEW fields AS SELECT name, type FROM pragma_table_info('parent')",
        "CREATE VIEW own AS SELECT name FROM sqlite_schema WHERE tbl_name NOT GLOB '_quire_*'",
    ]);
    script.shuffled(&[
        "INSERT INTO pair VALUES ($n, $v), ($n, $v)",
        "INSERT INTO log VALUES ('$w'), ('salt')",
        "DELETE FROM parent WHERE id <= $n",
        "SELECT * FROM pair",
        "SELECT * FROM fields",
    ]);
}

fn search(script: &mut Script) {
    script.step(&[
        "CREATE VIRTUAL TABLE doc USING fts5(body)",
        "CREATE VIRTUAL TABLE term USING fts5vocab(doc, row)",
        "CREATE VIEW hit AS SELECT highlight(doc, 0, '[', ']') AS body, bm25(doc) AS score \
         FROM doc WHERE doc MATCH 'tea' ORDER BY rank, rowid",
        "CREATE VIEW frequent AS SELECT term FROM term WHERE cnt > 1",
        "CREATE TABLE asked(word, found)",
        "CREATE TRIGGER look AFTER INSERT ON asked BEGIN UPDATE asked SET found = \
         (SELECT count(*) FROM doc WHERE doc MATCH new.word) WHERE rowid = new.rowid; END",
        "INSERT INTO doc VALUES ('tea $w'), ('$w $w $w'), ('$w tea tea'), ('$w'), ('$w $w')",
    ]);
    script.shuffled(&[
        "SELECT * FROM hit",
        "SELECT * FROM frequent",
        "INSERT INTO asked(word) VALUES ('$w'), ('tea')",
        "UPDATE doc SET body = body || ' $w' WHERE rowid = $n",
    ]);
}

fn with(script: &mut Script) {
    script.family();
    script.shuffled(&[
        "WITH w(s) AS (VALUES ('a-$w')) SELECT replace(s, '-', '+') FROM w",
        "WITH replace(\"delete\") AS (SELECT 'insert into $w') SELECT * FROM replace",
        "WITH RECURSIVE n(i) AS (SELECT $n UNION ALL SELECT i + 1 FROM n LIMIT 3) VALUES (1), ($v)",
        "WITH w AS (SELECT $n + 4, $v) REPLACE INTO parent SELECT * FROM w",
        "WITH w AS (SELECT $n) UPDATE child SET v = 'returning' WHERE parent IN w",
        "WITH w AS (SELECT $n) DELETE FROM parent WHERE id IN w RETURNING replace('ab', 'a', id)",
    ]);
}

fn names(script: &mut Script) {
    script.family();
    script.shuffled(&[
        "SELECT * FROM parent JOIN child ON id = child.parent",
        "SELECT $v AS id, $v AS id, $v AS id_2, $v AS \"\", $v AS \"a \"\"b\"\"\", $v AS ID",
        "UPDATE parent SET v = $v WHERE id = $n RETURNING v, v, *",
    ]);
}

fn types(script: &mut Script) {
    let rows: Vec<String> = VALUES.iter().map(|it| format!("({})", [*it; 8].join(", "))).collect();
    script.step(&[
        "CREATE TABLE typed(a BOOLEAN, b DATETIME, c date, d TIMESTAMP, e TEXT, f REAL, g JSON, h)",
        &format!("INSERT INTO typed VALUES {}", rows.join(", ")),
    ]);
    script.shuffled(&[
        "SELECT * FROM typed",
        "INSERT INTO typed VALUES ($v, $v, $v, $v, $v, $v, $v, $v) RETURNING *",
        "SELECT a, b FROM typed WHERE rowid = $n UNION ALL SELECT $v, $v",
    ]);
}
