//! Tests that need no database.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Result;
use quire_events::db::{Dialect, Row, Value};
use quire_events::projections::Operator::*;
use quire_events::projections::{
    AggregateId, AggregateRoot, Changed, Matcher, MemoryEventStore, Message, MessageFactory as _,
    Metadata, Payload, PersistenceStrategy as _, QueryExecutor, Registry, Repository, Root,
    SharedTable, TablePerStream, Uuid, random_uuid,
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::bank::{Account, Deposited, Subject, change, deposit, refused, registry};
use super::matching::OPERATORS;
use super::stores::Sum;

/// `TestGenerateTableName`. A table's name has only the safe characters of its stream's name.
#[test]
fn table_names_are_cleaned() {
    let name = |stream: &str| TablePerStream.generate_table_name(stream);
    assert_eq!(name("Order").unwrap(), "events_order");
    assert_eq!(name("order_1_").unwrap(), "events_order_1");
    assert_eq!(name("or_de_r__&@#_").unwrap(), "events_or_de_r");
    for stream in ["order[1]", "order(1)", "order%1#?", "order'1\"", "orderé1"] {
        assert_eq!(name(stream).unwrap(), "events_order1");
    }
    for stream in ["", "_", "#", &"a".repeat(60)] {
        refused(name(stream), "goengine: invalid argument: streamName");
    }
}

/// `TestCreateSchema`. The statements name only their own table. A view is made only on request.
#[test]
fn a_strategy_creates_a_table_a_view_or_nothing() {
    for dialect in [Dialect::Sqlite, Dialect::Postgres, Dialect::MariaDb] {
        let own = TablePerStream.create_schema(dialect, "events_a", 1);
        assert!(own[0].contains("CREATE TABLE events_a("), "{own:?}");
        assert!(own.iter().all(|it| it.contains(" events_a") && !it.contains("ev_event(")));
        assert_eq!(SharedTable { views: true }.create_schema(dialect, "events_a", 1).len(), 1);
        assert!(SharedTable::default().create_schema(dialect, "events_a", 1).is_empty());
    }
}

/// `TestColumnNames` and `TestPrepareData`. The values have goengine's order, then the media type.
#[test]
fn values_follow_the_columns() -> Result<()> {
    let id = AggregateId::random();
    let message = Message { created_at: UNIX_EPOCH + Duration::from_micros(5), ..change(id, 3) };
    let (columns, values): (Vec<_>, Vec<Value>) = [
        ("event_id", message.uuid.to_string().into()),
        ("type", "deposited".into()),
        ("payload", b"3".to_vec().into()),
        ("meta", json!(message.metadata).to_string().into()),
        ("source_type", "account".into()),
        ("source_id", id.to_string().into()),
        ("source_no", 3.into()),
        ("created_at", 5.into()),
        ("media_type", "application/json".into()),
    ]
    .into_iter()
    .unzip();
    assert_eq!(TablePerStream.insert_column_names(), columns);
    assert_eq!(TablePerStream.event_column_names(), [&columns[..4], &columns[7..]].concat());
    assert_eq!(TablePerStream.prepare_data(&registry(), &message)?, values);
    refused(TablePerStream.prepare_data(&registry(), &Message::new(1)), "is not registered");
    Ok(())
}

/// `TestAggregateChangedFactory` and `TestReconstituteChange`. A row becomes a change of an
/// aggregate. Each damaged column gives its error.
#[test]
fn the_factory_reads_rows_and_names_their_faults() -> Result<()> {
    let (id, uuid) = (AggregateId::random(), random_uuid());
    let good = change(id, 2).metadata;
    let meta = |key, value| Value::from(json!(good.with(key, value)).to_string());
    let read = |column: usize, value| {
        let texts =
            [&uuid.to_string(), "deposited", "7", &json!(good).to_string()].map(Value::from);
        let mut row = [&texts[..], &[5.into(), "application/json".into()]].concat();
        row[column] = value;
        TablePerStream.create_message(&registry(), Row(row))
    };
    let message = read(4, 6.into())?;
    assert_eq!((message.uuid, message.get()), (uuid, Some(&Deposited(7))));
    assert_eq!(message.created_at, UNIX_EPOCH + Duration::from_micros(6));
    let changed = Changed::of(&message)?;
    assert_eq!((changed.aggregate_type, changed.aggregate_id, changed.version), ("account", id, 2));
    let (id, version) = ("_aggregate_id", "_aggregate_version");
    for (column, value, text) in [
        (0, "x".into(), "damaged"),
        (0, Value::Null, "column 0"),
        (1, "other".into(), "goengine: unknown payload type provided: other"),
        (2, "{".into(), "event \"deposited\""),
        (3, "{".into(), "damaged"),
        (3, "[]".into(), "damaged"),
        (3, "{}".into(), "goengine: metadata key _aggregate_id is not set or nil"),
        (3, meta(id, json!(1)), "_aggregate_id with value 1 was expected to be of type string"),
        (3, meta(id, json!("")), "goengine: an aggregate.ID must be a valid UUID"),
        (3, meta(version, json!(null)), "metadata key _aggregate_version is not set or nil"),
        (3, meta(version, json!("1")), "_aggregate_version with value \"1\" was expected to be"),
        (3, meta(version, json!(1.5)), "_aggregate_version with value 1.5 was expected to be"),
        (3, meta(version, json!(0)), "must have a version number greater than zero"),
        (3, meta(version, json!(-1)), "must have a version number greater than zero"),
        (4, "x".into(), "column 4"),
    ] {
        refused(read(column, value).and_then(|it| Changed::of(&it).map(drop)), text);
    }
    Ok(())
}

/// `TestPayloadTransformer` and `TestPayloadRegistry`. A name belongs to one type, even if another
/// module has a type with the same name.
#[test]
fn the_registry_converts_registered_types() -> Result<()> {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Deposited(u64);
    type Pairs = BTreeMap<(u8, u8), u8>;

    let (payload, json) = (Payload::new(Deposited(7)), "application/json");
    refused(registry().encode(&payload), "payload is not registered");
    refused(registry().register::<Deposited>("deposited"), "payload type is already registered");
    refused(registry().register::<self::Deposited>("new"), "payload type is already registered");
    refused(registry().register::<Deposited>(""), "cannot be the name");
    let all = registry().register::<Deposited>("second")?.register::<Pairs>("pairs")?;
    let (name, packet) = all.encode(&payload)?;
    assert_eq!((name, &*packet.media_type, &packet.data[..]), ("second", json, &b"7"[..]));
    assert_eq!(all.name_of(&deposit(1).payload)?, "deposited");
    assert_eq!(all.decode("second", json, b"7")?.get(), Some(&Deposited(7)));
    assert_eq!(all.decode("deposited", json, b"7")?.get::<Deposited>(), None);
    refused(all.decode("third", json, b"7"), "unknown payload type provided");
    refused(all.decode("second", json, b"[]"), "event \"second\"");
    refused(all.encode(&Payload::new(Pairs::from([((1, 2), 3)]))), "event \"pairs\"");
    Ok(())
}

/// `TestGenerateID` and `TestIDFromString`. An id is a UUID, and has one spelling.
#[test]
fn an_id_is_a_uuid() -> Result<()> {
    assert_ne!(AggregateId::random(), AggregateId::random());
    assert_ne!(random_uuid(), Uuid::nil());
    let text = "f4ec75db-c0b0-4b00-a04f-a0d9ed18e9fb";
    for spelling in [text.to_uppercase(), text.replace('-', ""), format!("urn:uuid:{text}")] {
        assert_eq!(spelling.parse::<AggregateId>()?.to_string(), text);
    }
    for wrong in ["", "x", &text[1..]] {
        refused(wrong.parse::<AggregateId>(), "goengine: an aggregate.ID must be a valid UUID");
    }
    Ok(())
}

/// `TestRecordChange` and `TestChanged_WithMetadata`. A root applies and keeps its events in order.
/// It adds its metadata to a copy of the caller's message.
#[test]
fn a_root_records_in_order() -> Result<()> {
    let (mut root, message) = (Root::<Account>::new(AggregateId::random()), deposit(10));
    root.record(Deposited(100));
    root.record_message(&message.with_metadata("user", "ann"));
    assert_eq!((root.version(), &root.0[..]), (2, &[(1, 100), (2, 10)][..]));
    assert_eq!(Changed::of(&root.pending()[0])?.version, 1);
    let expected = json!({ "user": "ann", "_aggregate_type": "account", "_aggregate_version": 2,
        "_aggregate_id": root.id().to_string() });
    let last = &root.pending()[1];
    assert_eq!((last.uuid, json!(last.metadata)), (message.uuid, expected));
    assert_eq!(message.metadata, Metadata::default());
    Ok(())
}

/// The tests of `metadata`. The newest value of a key wins, and older copies stay as they are.
#[test]
fn metadata_is_immutable_and_converts_to_json() -> Result<()> {
    let old = Metadata::default().with("a", 1).with("b", "x");
    let new = old.with("a", true);
    assert_eq!(
        [old.value("a"), new.value("a"), new.value("c")],
        [&json!(1), &json!(true), &json!(null)]
    );
    assert_eq!(new.as_map().len(), 2);
    assert_eq!(serde_json::to_string(&new)?, r#"{"a":true,"b":"x"}"#);
    assert_eq!(serde_json::to_string(&Metadata::default())?, "{}");
    let parse = serde_json::from_str::<Metadata>;
    assert_eq!(parse(r#"{"a":1,"b":"x","a":true}"#)?, new);
    assert_eq!([parse("null")?, parse("{}")?], [Metadata::default(), Metadata::default()]);
    assert!(parse("[]").is_err());
    Ok(())
}

/// `TestMetadataMatcher_Matches`. Each operator compares two values of one kind, and no others.
#[test]
fn operators_compare_values_of_one_kind() {
    let (equal, above, below) = ("= >= <=", "!= > >=", "!= < <=");
    let rows = json!([
        [1, 1, equal],
        [1, 1.0, equal],
        [10, 9, above],
        [-1.5, -1, below],
        [i64::MAX, i64::MAX - 1, above],
        ["a", "a", equal],
        ["10", "9", below],
        ["a", "B", above],
        ["a ", "a", above],
        [true, true, "="],
        [false, true, "!="],
        [1, "1", ""],
        ["1", 1, ""],
        [true, 1, ""],
        ["true", true, ""],
        [null, 1, ""],
        [[1], 1, ""],
    ]);
    for row in rows.as_array().unwrap() {
        let stored = Metadata::default().with("k", row[0].clone());
        let holds = OPERATORS.into_iter().filter(|operator| {
            let matcher = Matcher::default().with("k", *operator, row[1].clone());
            assert!(!matcher.matches(&Metadata::default()));
            matcher.check().is_ok() && matcher.matches(&stored)
        });
        assert_eq!(Vec::from_iter(holds.map(|it| it.sql())).join(" "), row[2], "{row}");
    }
    assert!(Matcher::default().matches(&Metadata::default()));
}

/// `TestWithConstraint` and `TestNewMetadataMatcher`. Constraints keep their order, and one error
/// lists all that are incompatible.
#[test]
fn a_matcher_lists_its_incompatible_constraints() {
    let matcher = Matcher::default().with("z", GreaterThan, true).with("good", Equals, 1);
    let matcher = matcher.with("a", Equals, json!([1])).with("n", NotEquals, json!(null));
    let fields = matcher.constraints().iter().map(|it| &*it.field);
    assert_eq!(Vec::from_iter(fields), ["z", "good", "a", "n"]);
    let text = "goengine: incompatible metadata.Matcher: \"z\" > true: goengine: the operator is \
        not supported for this type; \"a\" = [1]: the value is not a scalar type; \"n\" != null: \
        the value is not a scalar type";
    refused(matcher.check(), text);
    refused(Matcher::default().with("\0", Equals, 1).check(), "NUL");
    refused(Matcher::default().with("a", Equals, "\0").check(), "NUL");
}

/// `TestNewRepository`, `TestNewType` and `TestNewQueryExecutor`. Each wrong argument is named.
#[test]
fn constructors_check_their_arguments() {
    #[derive(Default)]
    struct Nameless;
    impl AggregateRoot for Nameless {
        const TYPE: &str = "";
        fn apply(&mut self, _: Changed<'_>) {}
    }

    let store = Arc::new(MemoryEventStore::default());
    refused(
        Repository::<Account>::new(store.clone(), ""),
        "goengine: invalid argument: streamName",
    );
    refused(Repository::<Nameless>::new(store.clone(), "a"), "invalid argument: aggregateType");
    let executor = |stream, names| {
        QueryExecutor::new(store.clone(), stream, registry(), Sum { names, ..Sum::default() })
    };
    refused(executor("", &["deposited"]), "goengine: invalid argument: streamName");
    refused(executor("a", &[]), "goengine: invalid argument: eventHandlers");
    refused(executor("a", &["typo"]), "goengine: unknown payload type provided");
}

/// The errors of `TestQueryExecutor`. A query never gets past an event at which it has failed.
#[tokio::test]
async fn a_query_stops_at_a_failure() -> Result<()> {
    for (bad, text) in [
        (deposit(0), "goengine: the projection handler returned with an error. (world)"),
        (deposit(13), "goengine: the projection handler returned with an error. (evil)"),
        (deposit(99), "a query cannot write"),
        (Message::new(1), "goengine: payload is not registered"),
    ] {
        let it = Subject::create(Arc::new(MemoryEventStore::default()), "a").await?;
        it.append(&[deposit(1), bad, deposit(2)]).await?;
        let sum = Sum { names: &["deposited"], ..Sum::default() };
        let mut executor = QueryExecutor::new(it.store, it.stream, registry(), sum.clone())?;
        refused(executor.run().await, text);
        refused(executor.run().await, text);
        assert!(!sum.calls.lock().contains(&2));
    }
    Ok(())
}

/// Each variant is stored like a struct of its name, so upcasters and other readers see no enum.
#[test]
fn each_variant_of_an_enum_has_its_own_name() -> Result<()> {
    #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(rename_all = "snake_case")]
    enum Plain {
        PaidIn { cents: u64 },
        Renamed(String),
        Closed,
    }
    #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    #[serde(tag = "type")]
    enum Tagged {
        Moved { to: u8 },
        Stopped,
    }
    fn stored<T: Clone + PartialEq + Send + Sync + 'static>(
        all: &Registry,
        event: &T,
    ) -> Result<String> {
        let (name, packet) = all.encode(&Payload::new(event.clone()))?;
        let back = all.decode(name, &packet.media_type, &packet.data)?;
        assert!(back.get() == Some(event) && all.name_of(&back)? == name);
        Ok(format!("{name} {}", String::from_utf8_lossy(&packet.data)))
    }

    let all = Registry::default()
        .register_enum::<Plain>()?
        .register_tagged_enum::<Tagged>("type", &["Moved"])?;
    assert_eq!(stored(&all, &Plain::PaidIn { cents: 5 })?, r#"paid_in {"cents":5}"#);
    assert_eq!(stored(&all, &Plain::Renamed("a".into()))?, r#"renamed "a""#);
    assert_eq!(stored(&all, &Plain::Closed)?, "closed null");
    assert_eq!(stored(&all, &Tagged::Moved { to: 1 })?, r#"Moved {"to":1}"#);
    refused(stored(&all, &Tagged::Stopped), "unknown payload type provided: Stopped");
    refused(Registry::default().register_enum::<Tagged>(), "register_tagged_enum");
    refused(all.register::<u8>("closed"), "already registered: closed");
    Ok(())
}

#[test]
fn an_event_that_could_not_be_loaded_is_not_stored() -> Result<()> {
    let all = Registry::default().register::<(f64, Option<u8>)>("measured")?;
    all.encode(&Payload::new((1.5, None::<u8>)))?;
    refused(all.encode(&Payload::new((f64::NAN, Some(1_u8)))), "could not be loaded again");
    Ok(())
}
