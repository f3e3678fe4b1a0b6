//! The client's conversions beside those of rusqlite. The module `types` lists each difference that
//! these tests allow.

use std::fmt::Debug;

use anyhow::Result;
use chrono::{DateTime, FixedOffset, NaiveDate, NaiveDateTime, NaiveTime, Utc};
use quire_client::testing::TestNode;
use quire_client::{Json, Row, Rows, SqliteTime, Value};
use rusqlite::types::{FromSql, ToSql};
use serde::de::DeserializeOwned;
use serde_json::json;
use time::{OffsetDateTime, PrimitiveDateTime, UtcDateTime};

/// SQL for values in all forms that SQLite, rusqlite, Go and Python store.
const STORED: &str = r#"NULL; 0; 1; 2; -1; 300; 1798859045; 1.5; ''; 'tea'; x''; x'00ff'
    '2027-01-02'; '2027-1-2'; '03:04'; '03:04:05'; '03:04:05.678'; '2027-13-02 03:04:05'
    '2027-01-02 03:04'; '2027-01-02T03:04'; '2027-01-02 03:04Z'; '2027-01-02T03:04+02:00'
    '2027-01-02 03:04:05'; '2027-01-02T03:04:05'; '2027-01-02 03:04:05.678'; '2027-1-2 3:4:5'
    '2027-01-02T03:04:05Z'; '2027-01-02 03:04:05.123456789Z'; '2027-01-02 03:04:05+00:00'
    '2027-01-02 03:04:05.678-07:00'; '2027-01-02T03:04:05+05:30'; '2027-01-02 03:04:05+02'
    '2027-01-02 03:04:05+0230'; '2027-01-02 03:04:05 +02:00'; '2013-10-07 08:23:19:987 -07:00'
    '{"a":[1,null]}'; '[1.5]'; '"tea"'; 'null'; 'true'; '5'; CAST('{"a":1}' AS BLOB)
    x'000102030405060708090a0b0c0d0e0f'; '00010203-0405-0607-0809-0a0b0c0d0e0f'"#;

struct Table {
    sqlite: rusqlite::Connection,
    /// Each stored value, and its row from a node.
    rows: Vec<(&'static str, Row)>,
}

impl Table {
    /// Returns the values that only rusqlite reads as a `T`. Both must agree on all others that
    /// rusqlite reads.
    fn only_rusqlite<T: FromSql + DeserializeOwned + PartialEq + Debug>(
        &self,
    ) -> Vec<&'static str> {
        let mut only = Vec::new();
        for (stored, row) in &self.rows {
            let theirs =
                self.sqlite.query_row(&format!("SELECT {stored}"), [], |row| row.get::<_, T>(0));
            match (theirs, row.get::<T>(0)) {
                (Ok(theirs), Ok(ours)) => assert_eq!(ours, theirs, "{stored}"),
                (Ok(_), Err(_)) => only.push(*stored),
                (Err(_), _) => {}
            }
        }
        only
    }
}

#[tokio::test]
async fn what_rusqlite_reads_is_read_as_the_same_value() -> Result<()> {
    let node = TestNode::start_program(cluster_tests::program()?)?;
    let db = node.database("types")?;
    let mut table = Table { sqlite: rusqlite::Connection::open_in_memory()?, rows: Vec::new() };
    for stored in STORED.split([';', '\n']).map(str::trim) {
        table.rows.push((stored, db.query_one(&format!("SELECT {stored}"), ()).await?));
    }

    macro_rules! assert_same {
        ($($type:ty),*) => {$(
            assert_eq!(table.only_rusqlite::<$type>(), [""; 0], stringify!($type));
        )*};
    }
    assert_same!(
        i64,
        u8,
        f64,
        String,
        Vec<u8>,
        [u8; 2],
        Option<i32>,
        uuid::Uuid,
        serde_json::Value
    );
    assert_same!(NaiveDate, NaiveTime, NaiveDateTime, DateTime<Utc>, DateTime<FixedOffset>);
    assert_same!(time::Date, time::Time, PrimitiveDateTime, OffsetDateTime, UtcDateTime);
    assert_eq!(table.only_rusqlite::<bool>(), ["2", "-1", "300", "1798859045"]);

    // A declared type changes how the node sends a value, but not what it is.
    let schema = "CREATE TABLE t(at DATETIME DEFAULT CURRENT_TIMESTAMP, unix TIMESTAMP, tags JSON);
        INSERT INTO t(unix, tags) VALUES(unixepoch(), '5')";
    db.execute_batch(schema).await?;
    let row = db.query_one("SELECT * FROM t", ()).await?;
    let (at, unix, Json(tags)): (DateTime<Utc>, OffsetDateTime, Json<u8>) = row.to()?;
    assert_eq!((at.timestamp(), tags), (unix.unix_timestamp(), 5));
    assert_eq!(db.query_as::<OffsetDateTime>("SELECT at FROM t", ()).await?, [unix]);
    Ok(())
}

fn row(value: impl Into<Value>) -> Row {
    Rows::new(vec!["it".to_owned()], vec![vec![value.into()]]).rows.remove(0)
}

/// Returns a value as the client and as rusqlite write it. Ours must come back as it was.
fn written<T: Clone + Into<Value> + ToSql + DeserializeOwned + PartialEq + Debug>(
    value: &T,
) -> [String; 2] {
    let ours = row(value.clone());
    assert_eq!(&ours.get::<T>(0).unwrap(), value);
    let sqlite = rusqlite::Connection::open_in_memory().unwrap();
    let theirs = sqlite.query_row("SELECT quote(?)", [value], |row| row.get(0)).unwrap();
    [format!("'{}'", ours.get::<String>(0).unwrap()), theirs]
}

#[test]
fn what_is_written_differs_only_as_documented() -> Result<()> {
    let chrono = DateTime::<Utc>::from_timestamp(1_798_859_045, 0).unwrap();
    let time = OffsetDateTime::from_unix_timestamp(1_798_859_045)?;
    let plain = time.date().with_time(time.time());
    for (found, expected) in [
        (written(&chrono.date_naive()), ["'2027-01-02'"; 2]),
        (written(&chrono.time()), ["'03:04:05'"; 2]),
        (written(&chrono.naive_utc()), ["'2027-01-02T03:04:05'", "'2027-01-02 03:04:05'"]),
        (written(&chrono), ["'2027-01-02T03:04:05+00:00'", "'2027-01-02 03:04:05+00:00'"]),
        (written(&time.date()), ["'2027-01-02'"; 2]),
        (written(&time.time()), ["'03:04:05'", "'03:04:05.0'"]),
        (written(&plain), ["'2027-01-02T03:04:05'", "'2027-01-02 03:04:05.0'"]),
        (written(&time), ["'2027-01-02T03:04:05Z'", "'2027-01-02 03:04:05.0+00:00'"]),
        (written(&json!({ "a": "b" })), [r#"'{"a":"b"}'"#; 2]),
        (written(&json!("tea")), [r#"'"tea"'"#; 2]),
        (written(&json!(5)), ["'5'", "5"]),
        (written(&json!(null)), ["'null'", "NULL"]),
    ] {
        assert_eq!(found, expected);
    }

    let in_paris = chrono.with_timezone(&FixedOffset::east_opt(3600).unwrap());
    let as_sqlite =
        [Value::from(SqliteTime(in_paris)), SqliteTime(time).into(), SqliteTime(plain).into()];
    assert_eq!(as_sqlite, ["2027-01-02 03:04:05"; 3].map(Value::from));
    Ok(())
}

#[test]
fn a_text_stays_as_it_is_for_any_other_reader() -> Result<()> {
    #[derive(serde::Deserialize)]
    struct ByHand {
        #[serde(deserialize_with = "by_hand")]
        it: NaiveDateTime,
    }
    fn by_hand<'de, D: serde::Deserializer<'de>>(from: D) -> Result<NaiveDateTime, D::Error> {
        let text: String = serde::Deserialize::deserialize(from)?;
        NaiveDateTime::parse_from_str(&text, "%F %T").map_err(serde::de::Error::custom)
    }
    assert_eq!(row("2027-01-02 03:04:05").to::<ByHand>()?.it.to_string(), "2027-01-02 03:04:05");
    assert_eq!(row("5").to::<serde_json::Value>()?, json!({ "it": "5" }));
    assert!(row("2027-01-02 03:04:05+02:00").get::<NaiveDateTime>(0).is_err());
    Ok(())
}
