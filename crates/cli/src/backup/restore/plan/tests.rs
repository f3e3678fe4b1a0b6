//! Each row is a command, what the destination and the cluster have, and what the restore does.

use clap::Parser;
use quire_backup::{Header, Place};
use quire_base::DatabaseName;

use super::super::RestoreArgs;
use super::super::source::End;
use super::*;

const OWN: &str = "00000000000000aa";

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    args: RestoreArgs,
}

/// Version 5 of the database 4 of the cluster [`OWN`].
fn saved(name: &str) -> Saved {
    let mut header = Header::new(name, std::time::Duration::ZERO, 5, (4096, 2), 77);
    header.cluster = Some(OWN.to_owned());
    header.database_id = Some(4);
    Saved::of_backup(DatabaseName::new(name).unwrap(), Place::local("file"), &header, false)
}

fn source(saved: impl IntoIterator<Item = Saved>) -> Source {
    Source { cluster: OWN.to_owned(), saved: Vec::from_iter(saved), ..Source::default() }
}

fn own_cluster(databases: impl IntoIterator<Item = (&'static str, Present)>) -> Running {
    let mut running = Running { relation: Relation::Same, ..Running::default() };
    running.identity.cluster = OWN.to_owned();
    running.databases.extend(databases.into_iter().map(|(name, it)| (name.to_owned(), it)));
    running
}

/// Returns the restored names, and after a semicolon each diagnostic with its consequence.
fn outcome(words: &str, source: &Source, running: &Running) -> String {
    let Command { args } = Command::parse_from(["restore"].into_iter().chain(words.split(' ')));
    let request = Request::of(&args).unwrap();
    let plan = make(&request, source, Some(running));

    let mut parts = vec![Vec::from_iter(plan.steps.iter().map(|it| it.name.as_str())).join(" ")];
    for Diagnostic { kind, .. } in plan.diagnostics {
        match kind.consequence(&request) {
            Consequence::None => {}
            consequence => parts.push(format!("{kind:?} {consequence:?}")),
        }
    }
    parts.join("; ")
}

#[test]
fn a_database_that_exists_is_replaced_only_on_request() {
    let source = source([saved("t_a"), saved("t_b")]);
    let running = own_cluster([("t_a", Present { id: 4, version: 9, ..Present::default() })]);
    for (words, expected) in [
        ("t_* destination", "t_b; Exists Stop"),
        ("--all destination", "t_b; Exists Stop"),
        ("--all destination --only-missing", "t_b"),
        ("t_* destination --replace", "t_a t_b"),
    ] {
        assert_eq!(outcome(words, &source, &running), expected, "{words}");
    }
}

#[test]
fn a_repeated_restore_goes_on_where_it_was() {
    let source = source([saved("t_a"), saved("t_b")]);
    let restored =
        |version| Present { id: 9, version, mark: Some(saved("t_a").mark), ..Present::default() };
    assert_eq!(outcome("--all destination", &source, &own_cluster([("t_a", restored(1))])), "t_b");
    let written = own_cluster([("t_a", restored(2))]);
    assert_eq!(outcome("--all destination", &source, &written), "t_b; WrittenSince Warn");
}

#[test]
fn tokens_stay_only_with_the_same_tenant() {
    let source = source([saved("t_a")]);
    let lineage = |it: &str| Some(format!("{OWN}-{it}"));
    for (id, lineage, words, expected) in [
        (4, None, "t_* destination --replace", "t_a"),
        (9, lineage("4"), "t_* destination --replace", "t_a"),
        (9, lineage("5"), "t_* destination --replace", "t_a; GrantsOfOthers Stop"),
        (9, None, "t_* destination --replace", "t_a; GrantsOfOthers Stop"),
        (9, None, "t_a destination --replace", "t_a; GrantsOfOthers Stop"),
        (9, None, "t_* destination --replace --keep-tokens", "t_a"),
    ] {
        let mut running = own_cluster([("t_a", Present { id, lineage, ..Present::default() })]);
        running.granted.insert("t_a".to_owned());
        assert_eq!(outcome(words, &source, &running), expected, "{id} {words}");
    }
}

#[test]
fn the_end_of_an_archive_sets_no_later_database_back() {
    let one = "shop destination --as-of latest --replace";
    let all = "--all destination --as-of latest --replace";
    for (end, version, words, expected) in [
        (End::Open, 5, one, "shop"),
        (End::Open, 6, one, "shop; Outdated Stop"),
        (End::Open, 6, all, "; Outdated Fail"),
        (End::Open, 6, &format!("{all} --allow-stale"), "shop"),
        (End::Off, 5, one, "shop; ReplacesWithEnded Stop"),
    ] {
        let source = source([Saved { end: Some(end), ..saved("shop") }]);
        let running = own_cluster([("shop", Present { id: 4, version, ..Present::default() })]);
        assert_eq!(outcome(words, &source, &running), expected, "{version} {words}");
    }

    let ended = source([Saved { end: Some(End::Off), ..saved("shop") }]);
    assert_eq!(outcome(one, &ended, &Running::default()), "shop");
}

#[test]
fn only_data_that_was_meant_to_be_kept_fails_a_restore() {
    let all = "--all destination --as-of latest";
    for (kind, words, expected) in [
        (Kind::NotKept, all, "shop; NotKept Note"),
        (Kind::Unarchived, all, "shop; Unarchived Fail"),
        (Kind::Unarchived, &format!("{all} --allow-unarchived"), "shop; Unarchived Note"),
        (Kind::Lacking, &format!("{all} --allow-unarchived"), "shop; Lacking Fail"),
    ] {
        let mut source = source([saved("shop")]);
        source.unsaved.push(Unsaved::of(Diagnostic::about("cache", kind, "")));
        assert_eq!(outcome(words, &source, &Running::default()), expected, "{words}");
    }
}

#[test]
fn the_gated_database_comes_last() {
    let running = Running { gated: Some("a".to_owned()), ..own_cluster([]) };
    assert_eq!(outcome("--all destination", &source([saved("a"), saved("b")]), &running), "b a");
}
