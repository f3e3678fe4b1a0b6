//! Events as Rust types. The original's panic for a codec in use has no test: a conductor owns its
//! codec, so such a program does not compile.

use std::panic::catch_unwind;

use anyhow::Result;
use quire_events::conductor::{Codec, Conductor, Db, Event};
use quire_events::payload::Upcasters;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::probes::{Journal, Note, codec, event, note, refusal, start};
use crate::engines::TestDb;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Clash {
    time: u8,
    version: u8,
    type_name: u8,
    revision_vcs: u8,
}

/// The original's "JSON round trip" and "tag conflicts": a payload has only the event's own fields.
/// They may have the names of the metadata.
#[test]
fn fields_may_have_the_names_of_metadata() -> Result<()> {
    let codec = codec().register::<Clash>("Clash");
    let clash = Clash { time: 1, version: 2, type_name: 3, revision_vcs: 4 };
    let event = Event { version: 9, time: std::time::UNIX_EPOCH, ..codec.encode(&clash)? };
    assert_eq!(event.payload, r#"{"time":1,"version":2,"type_name":3,"revision_vcs":4}"#);
    let message = codec.decode(event)?;
    assert_eq!((message.get(), message.get::<Note>()), (Some(&clash), None));
    assert_eq!((message.version, message.time), (9, std::time::UNIX_EPOCH));
    assert_eq!([message.type_name, message.revision_vcs], ["Clash", "abc123"]);
    Ok(())
}

/// The original's "unregistered", "no type" and "malformed": each error names the event's type.
#[test]
fn unknown_and_malformed_events_are_refused() {
    assert_eq!(refusal(codec().encode(&1_u8)), r#"event "u8" not registered"#);
    for (name, payload, expected) in [
        ("X", "{}", r#"event "X" not registered"#),
        ("", "{}", r#"event "" not registered"#),
        ("Note", "\"a", r#"event "Note" of version 1: EOF"#),
        ("Note", "7", r#"event "Note" of version 1: invalid type"#),
    ] {
        let text = refusal(codec().decode(Event::new(name, payload)));
        assert!(text.starts_with(expected), "{text}");
    }
}

/// The original's "new": a bad name, or a second registration, panics with its reason.
#[test]
fn a_bad_registration_panics() {
    let text = |result: std::thread::Result<Codec>| {
        let panic = result.err().unwrap();
        let literal = panic.downcast_ref::<&str>().map(|it| (*it).to_owned());
        literal.or(panic.downcast_ref::<String>().cloned()).unwrap()
    };
    for (name, expected) in [
        ("", "empty event name"),
        (" A", r#"event name " A" has leading or trailing spaces"#),
        ("A ", r#"event name "A " has leading or trailing spaces"#),
        ("Note", r#"event "Note" already registered"#),
    ] {
        assert_eq!(text(catch_unwind(|| codec().register::<u8>(name))), expected);
    }
    let twice = catch_unwind(|| codec().register::<u8>("A").register::<u8>("B"));
    assert_eq!(text(twice), "type u8 already registered");
}

/// A new program upcasts an old event for its plug-ins, but not its own event. The old program
/// cannot read the new event, and says so.
pub async fn old_events_are_upcast(test: TestDb) -> Result<()> {
    let journal = Journal::default();
    let old = start(test.another(), Journal::default().plugins("p")).await?;
    let upcasters = Upcasters::default()
        .register("Note", 1, |old| Ok(json!(old.as_str().ok_or("no text")?.to_uppercase())));
    let db = Db::open(test.another()).await?;
    let new = Conductor::new(db, codec().upcasters(upcasters), journal.plugins("s")).await?;
    old.append(&note("a")).await?;
    new.append(&note("b")).await?;
    new.append_encoded(event("c")).await?;
    assert_eq!(journal.take("commits"), ["s commits A@1", "s commits b@2", "s commits C@3"]);
    let first = new.events(0).await?.next(1).await?.remove(0);
    assert_eq!((first.get(), &*first.revision_vcs), (Some(&note("A")), "abc123"));
    assert_eq!(
        refusal(old.events(2).await?.next(1).await),
        r#"event "Note" has version 2, which this program does not know: upgrade it"#
    );
    Ok(())
}
