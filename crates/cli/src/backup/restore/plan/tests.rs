//! Each row is a command, what the destination and the cluster have, and what the restore does.

use clap::Parser;
use quire_backup::{Header, StoragePath};
use quire_base::DatabaseName;

use super::super::RestoreArgs;
use super::super::source::TimelineEnd;
use super::*;

const OWN: &str = "00000000000000aa";

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    args: RestoreArgs,
}

/// Version 5 of the database 4 of the cluster [`OWN`].
fn saved(name: &str) -> SavedVersion {
    let mut header = Header::new(name, std::time::Duration::ZERO, 5, (4096, 2), 77);
    header.cluster = Some(OWN.to_owned());
    header.database_id = Some(4);
    SavedVersion::of_backup(
        DatabaseName::new(name).unwrap(),
        StoragePath::local("file"),
        &header,
        false,
    )
}

fn source(saved: impl IntoIterator<Item = SavedVersion>) -> RestoreSource {
    RestoreSource {
        cluster: OWN.to_owned(),
        saved: Vec::from_iter(saved),
        ..RestoreSource::default()
    }
}

fn own_cluster(
    databases: impl IntoIterator<Item = (&'static str, TargetDatabase)>,
) -> TargetCluster {
    let mut running = TargetCluster { relation: Relation::Same, ..TargetCluster::default() };
    running.identity.cluster = OWN.to_owned();
    running.databases.extend(databases.into_iter().map(|(name, it)| (name.to_owned(), it)));
    running
}

/// Returns the restored names, and after a semicolon each diagnostic with its consequence.
fn outcome(words: &str, source: &RestoreSource, running: &TargetCluster) -> String {
    let Command { args } = Command::parse_from(["restore"].into_iter().chain(words.split(' ')));
    let request = RestoreRequest::of(&args).unwrap();
    let plan = make(&request, source, running);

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
    let running =
        own_cluster([("t_a", TargetDatabase { id: 4, version: 9, ..TargetDatabase::default() })]);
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
    let restored = |version| TargetDatabase {
        id: 9,
        version,
        restore_key: Some(saved("t_a").restore_key),
        ..TargetDatabase::default()
    };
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
        let mut running =
            own_cluster([("t_a", TargetDatabase { id, lineage, ..TargetDatabase::default() })]);
        running.granted.insert("t_a".to_owned());
        assert_eq!(outcome(words, &source, &running), expected, "{id} {words}");
    }
}

#[test]
fn the_end_of_an_archive_sets_no_later_database_back() {
    let one = "shop destination --as-of latest --replace";
    let all = "--all destination --as-of latest --replace";
    for (end, version, words, expected) in [
        (TimelineEnd::Open, 5, one, "shop"),
        (TimelineEnd::Open, 6, one, "shop; Outdated Stop"),
        (TimelineEnd::Open, 6, all, "; Outdated Fail"),
        (TimelineEnd::Open, 6, &format!("{all} --allow-stale"), "shop"),
        (TimelineEnd::Off, 5, one, "shop; ReplacesWithStale Stop"),
    ] {
        let source = source([SavedVersion { end: Some(end), ..saved("shop") }]);
        let running =
            own_cluster([("shop", TargetDatabase { id: 4, version, ..TargetDatabase::default() })]);
        assert_eq!(outcome(words, &source, &running), expected, "{version} {words}");
    }

    let ended = source([SavedVersion { end: Some(TimelineEnd::Off), ..saved("shop") }]);
    assert_eq!(outcome(one, &ended, &TargetCluster::default()), "shop");
}

#[test]
fn only_data_that_was_meant_to_be_kept_fails_a_restore() {
    let all = "--all destination --as-of latest";
    for (kind, words, expected) in [
        (DiagnosticKind::NothingToRestore, all, "shop; NothingToRestore Note"),
        (DiagnosticKind::Unarchived, all, "shop; Unarchived Fail"),
        (DiagnosticKind::Unarchived, &format!("{all} --allow-unarchived"), "shop; Unarchived Note"),
        (
            DiagnosticKind::Unrestorable,
            &format!("{all} --allow-unarchived"),
            "shop; Unrestorable Fail",
        ),
    ] {
        let mut source = source([saved("shop")]);
        source.unsaved.push(UnsavedDatabase::of(Diagnostic::about("cache", kind, "")));
        assert_eq!(outcome(words, &source, &TargetCluster::default()), expected, "{words}");
    }
}

#[test]
fn the_gated_database_comes_last() {
    let running = TargetCluster { gated: Some("a".to_owned()), ..own_cluster([]) };
    assert_eq!(outcome("--all destination", &source([saved("a"), saved("b")]), &running), "b a");
}
