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

/// A down section ran, because its marker was another tool's, or had a slip.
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
        "-- Up\n$;\n-- Down\n!;",
        "-- Up Migration\n$;\n/*\n * Down Migration\n */\n!;",
        "-- Up\n$;\n-- Down\n!;\n-- Clean up\n!;",
        "-- !Ups\n$;\n-- !Downs\n!;",
        "-- Upgrade\n$;\n-- Downgrade\n!;",
    ] {
        for text in [text.to_owned(), format!("\u{feff}{}", text.replace('\n', " \r\n"))] {
            let sections = read(&text);
            assert_eq!(statements(&sections), [UP], "{text}");
            assert!(sections.has_down && sections.doubt.is_none(), "{text}");
            assert_eq!(sections.up.lines().count(), text.lines().count(), "{text}");
        }
    }
}

/// An ordinary comment was taken for a marker, and the statements after it were skipped.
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
        assert!(sections.doubt.is_none(), "{text}");
    }
}

/// Each of these ran a down section without a word, or skipped SQL on a guess.
#[test]
fn an_unknown_heading_is_in_doubt() {
    for (text, is_likely) in [
        ("-- +dbx Up\n$;\n-- +dbx Down\nDELETE FROM t;", true),
        ("-- schema up\n$;\n-- schema down\n!;", true),
        ("-- forward\n$;\n-- backward\n!;", true),
        ("-- +goose Up\n$;\n-- +goose Dwon\n!;", true),
        ("-- +goose Up\n$;\n-- +goose Up\n!;", true),
        ("-- +goose Up\n$;\n-- Down\n!;", true),
        ("\nALTER TABLE t ADD c;\n-- Revert with care\nALTER TABLE \"t\" DROP COLUMN c;", true),
        ("-- Up\n$;\n-- Down\n!;\n-- Up\n$;", true),
        ("-- Up\n$; -- Round\n-- down\n$;\n-- Down\n!;", true),
        ("\n$;\n-- All SQL below runs when the migration is rolled back\n!;", true),
        ("-- Apply\n$;\n-- Unapply\n!;", true),
        ("-- Up\n\n$; -- Down\n!;", true),
        ("-- Up\n\n$; -- Down\nDROP TABLE other;", true),
        ("-- Up\n$;\n-- Down\n!;-- Up\n$;", true),
        ("-- +goose Up\n$;\n-- migrate down\nDELETE FROM t;", true),
        ("\n$;\n-- This SQL runs when the migration is rolled back\nDELETE FROM t;", true),
        ("\n$;\n-- Teardown\nDELETE FROM t;", true),
        ("-- upgrade --\n$;\n-- downgrade --\nDELETE FROM other;", true),
        ("\n$;\n-- Backout\n!;", true),
        ("\nINSERT INTO role VALUES (1);\n-- name: down\nDELETE FROM Role;", true),
        ("\n$;\n-- Teardown\nDELETE FROM other;", false),
        ("-- +goose Up\nALTER TABLE a RENAME TO b;\n-- Down\nALTER TABLE b RENAME TO a;", false),
        ("\n$;\n-- Emergency rollback\nUPDATE t SET n = 1;", false),
        ("\n$;\n-- Use this to roll back\nUPDATE t SET n = 1;", false),
        ("\n$;\n-- Undo instructions\nUPDATE t SET n = 1;", false),
        ("-- round up\n$;\n-- round down\nUPDATE t SET n = 1;", false),
        ("-- Upgrade\n$;\n-- Downgrade\nUPDATE t SET n = 1;", false),
    ] {
        let sections = read(text);
        let doubt = sections.doubt.expect(text);
        assert!(doubt.text.starts_with("line 3 may begin a down section"), "{text}");
        assert_eq!(doubt.is_likely, is_likely, "{text}");
        assert!(!sections.has_down, "{text}");
    }
}

/// Each of these skipped SQL of the up section, or ran SQL of the down section.
#[test]
fn a_marker_that_may_be_a_comment_is_in_doubt() {
    for text in [
        "-- +goose Up\n$;\n-- -- +goose Down\n-- !;\n$;",
        "\n-- Run npm with\n-- migrate:down to undo this file\n$;",
        "-- +goose Up\n$; -- +goose Down\n-- +goose Up did this\n!;",
        "-- +goose Up\n$; -- +goose Down\n-- -- +goose Up\n!;",
        "-- migrate:up\n$;\n-- migrate:down drops both\n$;\n-- migrate:down\n!;",
        "\n\n-- +goose Down\n$;\n-- +goose Down\n!;",
        "-- migrate:down\n!;\n-- migrate up\n$;",
        "-- migrate:up\n\n-- migrate:down\n-- migrate up\n$;\n-- migrate:down\n!;",
        "-- migrate:up\n\n$; -- migrate:down\n$;\n-- migrate:down\n!;",
        "-- +goose Up\n$;\n/*\n$;\n-- +goose Down\n*/\n!;",
        "-- +goose Down\n!;\n-- +goose Upp\n$;",
        "-- migrate:up\n$; -- migrate:down\n-- migrate up\n$;",
        "$;\n---- create above / drop below ----\n-- Write your migrate up statements here\n$;",
        "-- migrate:up\n-- migrate:down\n!;-- migrate:up\n$;",
        "\n\n$;--> statement-breakpoint $;",
        "-- migrate:up\n$;\n-- migrate:down-- migrate:up\n$;",
        "-- +goose Up\n$; -- +goose Down\n-- Up\n$;",
        "\n$;\n-- Down\nDELETE FROM kept;\n-- migrate:up\n$;\n-- migrate:down\n!;",
        "-- +goose Up\n$;\n-- +goose Down\n!;\n$;\n-- +goose Down\n!;",
        "-- migrate:up\n$; -- migrate:down\n!;-- Up Migration\n$;",
        "-- +goose Up\n$;\n-- +goose Down\n!;\n$;\n---- create above / drop below ----\n!;",
        "-- +goose Up\n$; -- +goose Down\n-- Up\n$;\n-- Down\n!;",
        "-- Up\n$;\n-- Down\n!;\n-- +goose Up\n$;\n-- +goose Down\n!;",
        "-- Up\n$;\n-- Down\n!;\n$;\n---- create above / drop below ----\n!;",
    ] {
        let doubt = read(text).doubt.expect(text);
        assert!(doubt.text.starts_with("line 3 may be a marker") && doubt.is_likely, "{text}");
    }
}

/// The SQL under the first heading ran, because a tool's marker followed it.
#[test]
fn a_heading_above_the_marker_is_in_doubt_if_its_sql_undoes() {
    let doubt = read("-- +goose Up\n$;\n-- Down Migration\n!;\n-- +goose Down\n!;").doubt.unwrap();
    assert!(doubt.text.starts_with("line 3 may begin a down section") && doubt.is_likely);
    assert!(
        read("-- +goose Up\n$;\n-- Revert\nUPDATE t SET n = 1;\n-- +goose Down\n!;")
            .doubt
            .is_none()
    );
}

/// A user named the line of a down section, as advised, and a later up section was skipped with it.
#[test]
fn a_named_down_section_hides_no_up_section() {
    for heading in ["Up", "Up 2", "002 up", "UP - the orders", "Orders: up", "Down"] {
        let text = format!("-- Up\n{UP};\n-- Down\n{DOWN};\n-- {heading}\n{UP};");
        assert!(read(&text).doubt.expect(heading).is_likely);
        let doubt = Sections::of("1.sql", &text, DownSection::FromLine(3)).doubt.expect(heading);
        assert!(doubt.text.contains("another section in line 5") && doubt.is_likely);
    }

    let joined = format!("-- +goose Up\n{UP};\n-- +goose Down\n{DOWN};-- +goose Up\n{UP};");
    let doubt = Sections::of("1.sql", &joined, DownSection::FromLine(3)).doubt.unwrap();
    assert!(doubt.text.contains("another section in line 4"));

    let copied_marker = format!("-- +goose Up\n{UP};\n-- +goose Up\n{DOWN};");
    let sections = Sections::of("1.sql", &copied_marker, DownSection::FromLine(3));
    assert!(sections.doubt.is_none());
    assert_eq!(statements(&sections), [UP]);
}

/// tern has no up marker, so only the second down marker shows that two files were joined.
#[test]
fn a_named_down_section_hides_no_joined_file() {
    let file = format!("{UP};\n---- create above / drop below ----\n{DOWN};\n");
    for line in [2, 3] {
        assert!(Sections::of("1.sql", &file, DownSection::FromLine(line)).doubt.is_none());
        let joined = Sections::of("1.sql", &file.repeat(2), DownSection::FromLine(line));
        let doubt = joined.doubt.unwrap();
        assert!(doubt.text.contains("another section in line 5") && doubt.is_likely);
    }
}

/// The file got another line after its down section was named.
#[test]
fn a_line_above_the_heading_begins_no_down_section() {
    let text = format!("{UP};\n{UP};\n-- Rollback\n{DOWN};");
    let doubt = |line| Sections::of("1.sql", &text, DownSection::FromLine(line)).doubt;
    assert!(doubt(2).unwrap().text.contains("its heading is in line 3"));
    assert!(doubt(3).is_none() && doubt(4).is_none());
}

/// A named line below a tool's marker made the SQL between them run.
#[test]
fn a_named_down_section_leaves_no_marked_one() {
    let doubt = |text: &str, line| Sections::of("1.sql", text, DownSection::FromLine(line)).doubt;
    for (text, line) in [
        (format!("-- Up\n{UP};\n-- Down\n{DOWN};\n").repeat(2), 7),
        (format!("-- Up\n{UP};\n-- Down\n{DOWN};\n{UP};\n-- //@UNDO\n{DOWN};"), 6),
        (format!("-- Up\n{UP};\n-- Down\nDELETE FROM kept;\n{DOWN};"), 5),
        (format!("\n{UP};\n-- Rollback\nDELETE FROM kept;\n{DOWN};"), 5),
        (format!("-- +goose Up\n{UP};\n-- +goose Down\nDELETE FROM kept;\n{DOWN};"), 5),
        (
            format!(
                "-- migrate:up\n{UP};\n-- migrate:down\n{DOWN};-- migrate:up\n{UP};\n-- migrate:down\n{DOWN};"
            ),
            6,
        ),
        (format!("\n{UP};\n---- create above / drop below ----\n{DOWN};\n").repeat(2), 7),
    ] {
        assert!(doubt(&text, line).expect(&text).text.contains("begins one in line 3"), "{text}");
    }

    // Such a line settles that these comments are no markers.
    for comment in ["-- migrate:down drops both", "-- -- +goose Down"] {
        let text = format!("{UP};\n{comment}\n{UP};\n-- migrate:down\n{DOWN};");
        assert!(doubt(&text, 4).is_none(), "{text}");
    }
    assert!(doubt(&format!("\n-- +goose Down\n{UP};\n-- +goose Down\n{DOWN};"), 4).is_none());
}
