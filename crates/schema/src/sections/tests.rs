//! In these texts, `$` is a statement of the up section, and `!` one of the down section.

use super::{DownSection, Sections};
use quire_client::sql;

const UP: &str = "CREATE TABLE t(n)";
const DOWN: &str = "DROP TABLE t";

fn read(text: &str) -> Sections {
    let text = text.replace('$', UP).replace("!;", &format!("{DOWN};"));
    Sections::of("1.sql", &text, DownSection::ByComments)
}

fn statements(sections: &Sections) -> Vec<&str> {
    sql::pieces(&sections.up)
        .map(|piece| piece.text.trim_end_matches([';', '\n', '\r', ' ']))
        .collect()
}

/// No tool's down section runs, even if its marker has a typo.
#[test]
fn the_marker_of_each_tool_skips_its_section() {
    for text in [
        "-- +goose Up\n$;\n-- +goose Down\n!;",
        "--+GOOSE UP\n$;\n--\t+goose\u{a0}down\n!;",
        "-- +goose Up\n$;\n-- +gooseDown\n!;",
        "-- +goose Up\n$; -- + goose Down\n!;",
        "-- +micrate Up\n$;\n-- +micrate Down\n!;",
        "-- +migrate Down notransaction\n!;\nIt can't be undone.\n-- +migrate Up\n$;",
        "-- migrate:up transaction:false\n$\n-- migrate:down transaction:false\n!;",
        "-- +migrate Up adds t\n$;\n-- +migrate Down removes t\n!;",
        "-- migrate: up\n$;\n-- migrate: down\n!;",
        "$;\n---- create above / drop below ----\n!;",
        "-- // create t\n$;\n-- //@UNDO\n!;",
        "-- @DO sql script --\n$;\n-- @UNDO sql script --\n!;",
        "-- drift:migrate\n$;\n-- drift:rollback\n!;",
        "-- Up\n$;\n-- Down\n!;",
        "-- Up Migration\n$;\n/*\n * Down Migration\n */\n!;",
        "-- Up\n$;\n-- Down\n!;\n-- Clean up\n!;",
        "-- !Ups\n$;\n-- !Downs\n!;",
        "-- Upgrade\n$;\n-- Downgrade\n!;",
        "-- upgrade\n$;\n-- rollback\nDELETE FROM other;",
        "-- upgrade --\n$;\n-- downgrade --\nDELETE FROM other;",
        "-- Up\n$;\n-- Down\n!;\n-- Up votes\n!;",
        "-- +goose Up\n$;\n-- -- +goose Down\n!;",
        "-- +migrate Up\n$;\n-- +migrate Down\n!;\n-- +migrate Down\n!;",
    ] {
        for text in [text.to_owned(), format!("\u{feff}{}", text.replace('\n', " \r\n"))] {
            let sections = read(&text);
            assert_eq!(statements(&sections), [UP], "{text}");
            assert!(sections.has_down && sections.ambiguity.is_none(), "{text}");
            assert_eq!(sections.up.lines().count(), text.lines().count(), "{text}");
        }
    }
}

/// A comment in prose is no heading, whatever its words.
#[test]
fn an_ordinary_comment_skips_nothing() {
    for text in [
        "-- +goose Up\n$;\n-- Downgrade\n$;\n-- +goose Down\n!;",
        "-- +goose Up\n$;\n-- Downgrade\n$;",
        "-- +goose Up\n$;\n-- Rounds each price\n-- down to the cent.\n$;\n-- +goose Down\n!;",
        "-- +goose Up\n-- +goose StatementBegin\n$\n-- +goose StatementEnd\n$;",
        "-- migrate:up\n$\n-- migrate:down\n!;\n-- migrate:up\n$\n-- migrate:down\n!;",
        "-- Up\n$;\n-- Downgrade\n$;\n-- Down\n!;",
        "-- Up\n$;\n-- Each price is now rounded\n-- down.\n$;",
        "$;\n-- Migrate: down payments are in cents\n$;",
        "$;\n/*\n-- +goose Down\n!;\n*/\n$;",
        "-- +goose Up\n$;\n$;\n-- -- +goose Down\n-- !;",
        "-- +goose Up\n$;\n$;\n/*\n-- +goose Down\n!;\n*/",
        "-- Up\n$;\n-- Downgrade\n$;\n-- Down",
        "$;\n-- Earlier versions, kept for rollback\n$;",
        "-- Revert\n$;\n-- Manual rollback\n$;",
        "$;\n-- Downgrade\n$;",
        "-- round up\n$;\n-- round down\n$;",
        "-- Set up\n$;\n-- Tear down\n$;",
        "-- Up votes\n$;\n-- Down votes\n$;",
        "-- Upload\n$;\n-- Download\n$;",
        "$;\n-- ROLLBACK;\n--rollback DROP TABLE t\n$;",
        "$\n--> statement-breakpoint\n$",
    ] {
        let sections = read(text);
        assert_eq!(
            statements(&sections).iter().filter(|it| it.starts_with(UP)).count(),
            2,
            "{text}"
        );
        assert_eq!(statements(&sections).len(), 2, "{text}");
        assert!(sections.ambiguity.is_none(), "{text}");
    }
}

/// A few comments may begin a down section.
#[test]
fn a_stray_heading_is_in_doubt() {
    for text in [
        "-- +dbx Up\n$;\n-- +dbx Down\nDELETE FROM other;",
        "\n$;\n-- Downgrade\n!;",
        "-- Up\n$;\n-- Roll back SQL\n!;",
        "-- Forward migration\n$;\n-- Reverse migration\n!;",
        "-- schema up\n$;\n-- schema down\n!;",
        "-- forward\n$;\n-- backward\n!;",
        "-- +goose Up\n$;\n-- +goose Dwon\n!;",
        "-- +goose Up\n$;\n-- Down\n!;",
        "-- Up\n\n$; -- Down\n!;",
        "-- Up\n$;\n-- Down drops t\n!;",
        "-- Up migration adds t\n$;\n-- Down migration drops t\n!;",
        "-- Up migration for t\n$;\n-- Down migration for t\n!;",
        "\n$;\n-- Rollback\nDELETE FROM t;",
        "\n$;\n-- Rollback\nDELETE FROM other;",
        "\nINSERT INTO t VALUES (1);\n-- Downgrade\n!;",
        "-- dbx:migrate\n$;\n-- dbx:rollback\n!;",
        "-- round up\n$;\n-- round down\nUPDATE t SET n = 1;",
    ] {
        let sections = read(text);
        let ambiguity = sections.ambiguity.expect(text);
        assert!(ambiguity.text.starts_with("line 3 may begin a down section"), "{text}");
        assert!(!sections.has_down, "{text}");
    }
}

/// A tool that reads by lines would run other SQL than SQLite.
#[test]
fn a_hidden_marker_is_in_doubt() {
    for text in
        ["-- +goose Up\n$;\n/*\n$;\n-- +goose Down\n*/\n!;", "\n\n$;--> statement-breakpoint $;"]
    {
        assert!(
            read(text).ambiguity.expect(text).text.starts_with("line 3 may be a marker"),
            "{text}"
        );
    }
}

/// An up section is not skipped with the down section above it, even with `DownSection::FromLine`.
#[test]
fn a_down_section_hides_no_up_section() {
    for text in [
        "-- Up\n$;\n-- Down\n!;\n-- Up\n$;",
        "-- Up\n$;\n-- Down\n!;\n-- Up 2\n$;",
        "-- Up\n$;\n-- Down\n!;\n-- UP - the orders\n$;",
        "-- upgrade\n$;\n-- rollback\n!;\n-- upgrade\n$;",
        "-- Up\n$;\n-- Down\n!;\n-- +goose Up\n$;",
        "-- +goose Up\n$;\n-- +goose Down\n!;\n-- Up\n$;",
        "-- migrate:up\n$;\n-- migrate:down\n\n!;-- migrate:up\n$;",
    ] {
        let ambiguity = read(text).ambiguity.expect(text);
        assert!(ambiguity.text.starts_with("line 5 begins an up section"), "{text}");
        let ambiguity =
            Sections::of("1.sql", text, DownSection::FromLine(3)).ambiguity.expect(text);
        assert!(ambiguity.text.contains("another section in line 5"), "{text}");
    }

    let copied_marker = format!("-- +goose Up\n{UP};\n-- +goose Up\n{DOWN};");
    let sections = Sections::of("1.sql", &copied_marker, DownSection::FromLine(3));
    assert!(sections.ambiguity.is_none());
    assert_eq!(statements(&sections), [UP]);
}
