//! An import prints few warnings, and their advice fits the file.

use anyhow::{Result, ensure};
use cluster_tests::commands::refused;

use super::tables::{Desk, NEW};

fn report(desk: &Desk, text: &str) -> Result<String> {
    Ok(String::from_utf8(desk.load("import --dry-run", text.as_bytes())?.stderr)?)
}

/// The warning about dates proposes the forms that fit all values, and no others.
#[tokio::test(flavor = "multi_thread")]
async fn proposed_forms_fit_all_dates() -> Result<()> {
    let desk = Desk::new("proposed").await?;
    for (dates, forms) in [
        ("1/1/2026\n2/1/2026", &["%m/%d/%Y", "%d/%m/%Y"][..]),
        ("1/2/2026\n1/13/2026", &["%m/%d/%Y"]),
        ("31.01.2026 14:05", &["'%d.%m.%Y %H:%M'"]),
        ("1/31/2026 2:05 PM", &["'%m/%d/%Y %I:%M %p'"]),
        ("Jan 1 2000\nMarch 1 2000", &["'%B %d %Y'"]),
        ("2026-01-02 10:00:00+00", &["'%Y-%m-%d %H:%M:%S%.f%z'"]),
        ("13/1/2026\n1/13/2026", &[]),
    ] {
        let said = report(&desk, &format!("d\n{dates}\n"))?;
        ensure!(said.matches("--date-format d=").count() == forms.len(), "{said}");
        ensure!(forms.iter().all(|form| said.contains(&format!("d={form}"))), "{said}");
    }
    Ok(())
}

/// Forty columns with the same doubt give one line.
#[tokio::test(flavor = "multi_thread")]
async fn each_kind_has_one_line() -> Result<()> {
    let desk = Desk::new("kinds").await?;
    let names: Vec<String> = (0..40).map(|number| format!("answer_{number}")).collect();
    let text = [names.join(","), ["1"; 40].join(","), ["n/a"; 40].join(",")].join("\n");
    let said = report(&desk, &text)?;
    ensure!(said.matches("warning").count() == 1 && said.contains("and 35 more"), "{said}");
    Ok(())
}

/// Codes and blanks that stay as they are, and booleans, pass `--strict` with a note.
#[tokio::test(flavor = "multi_thread")]
async fn what_loses_nothing_is_a_note() -> Result<()> {
    let desk = Desk::new("noted").await?;
    for (schema, text, rows, note) in [
        (NEW, "a\n+49 30 1234\n(030) 5678\n", "'+49 30 1234' '(030) 5678'", "like codes"),
        (NEW, "a\n12345\n12345-6789\n", "'12345' '12345-6789'", "like codes"),
        (NEW, "a,b\nx ,1\n", "'x ',1", "--trim"),
        ("CREATE TABLE t(a BOOLEAN)", "a\ntrue\n", "1", "became 1 and 0"),
    ] {
        desk.check(schema, "import --strict", text, Ok((rows, note))).await?;
    }
    desk.check(NEW, "import --accept padded", "a,b\nx ,1\n", Ok(("'x ',1", ""))).await?;
    desk.check(NEW, "import", "a\n$5\n7 kg\n", Ok(("'$5' '7 kg'", "warning"))).await
}

/// If most rows are short, they are no notes below the table.
#[tokio::test(flavor = "multi_thread")]
async fn no_advice_leaves_out_all_rows() -> Result<()> {
    let desk = Desk::new("short").await?;
    let text = "id,answer,approve,reject\n1,tea\n2,cocoa\n3,milk\n";
    for text in [text, "a,b,c\n1,2,3\n4,5\n6,7\n8,9\n"] {
        let said = report(&desk, text)?;
        ensure!(said.contains("--pad") && !said.contains("--skip-last"), "{said}");
    }
    desk.check(NEW, "import --strict --skip-last 3", text, Err("allows no warning")).await?;
    desk.check(NEW, "import --strict --skip-last 1", "id,answer\n(0 rows)\n", Ok(("", ""))).await
}

/// A warning names the option that reads its values, and none that would change nothing.
#[tokio::test(flavor = "multi_thread")]
async fn advice_works_on_the_values_at_hand() -> Result<()> {
    let desk = Desk::new("cured").await?;
    let integers = "CREATE TABLE t(d INTEGER)";
    let (named, general) = ("import --date-format d=%m/%d/%Y", "import --date-format %m/%d/%Y");
    for (schema, command, values, cure, rows) in [
        (NEW, named, "12/31/2020\nN/A", "--null-in d=N/A", "'2020-12-31' NULL"),
        (NEW, general, "12/31/2020\nN/A", "--null-in d=N/A", "'2020-12-31' NULL"),
        (NEW, "import", "1\n2\nn/a\ntbd", "--null-in d=n/a --null-in d=tbd", "1 2 NULL NULL"),
        (NEW, "import", "\"$1,200\"\n$3", "--type d=TEXT", "'$1,200' '$3'"),
        (NEW, "import --separator ,", "\"1,200.5\"\n3", "--decimal point", "1200.5 3.0"),
        (integers, "import", "Y\nN", "--booleans d=y/n", "1 0"),
        (integers, "import", "$3", "--accept not-number", "'$3'"),
    ] {
        let text = format!("d\n{values}\n");
        desk.check(schema, &format!("{command} --strict"), &text, Err("no warning")).await?;
        let said = String::from_utf8(desk.load(command, text.as_bytes())?.stderr)?;
        ensure!(said.contains(cure), "{said}");
        for option in ["--date-format", "--null-in", "--decimal", "--booleans", "=NUMERIC"] {
            ensure!(said.contains(option) == cure.contains(option), "{said}");
        }
        desk.check(schema, &format!("{command} --strict {cure}"), &text, Ok((rows, ""))).await?;
    }
    Ok(())
}

/// The options of one warning, copied in one piece, settle all its columns.
#[tokio::test(flavor = "multi_thread")]
async fn advice_settles_all_columns_of_its_warning() -> Result<()> {
    let desk = Desk::new("all-columns").await?;
    let booleans = "CREATE TABLE t(a BOOLEAN, b BOOLEAN)";
    let dates = "--date-format a=%m/%d/%Y --date-format b=%m/%d/%Y";
    let nulls = "--null-in a=NULL --null-in a=null --null-in b=NULL";
    for (schema, values, cure, rows) in [
        (NEW, "$1,5%\n$3,6%", "--type a=TEXT --type b=TEXT", "'$1','5%' '$3','6%'"),
        (NEW, "1,2\nn/a,n/a", "--null-in a=n/a --null-in b=n/a", "1,2 NULL,NULL"),
        (NEW, "x,y\nNULL,NULL\nnull,z", nulls, "'x','y' NULL,NULL NULL,'z'"),
        (NEW, "12/30/2020,12/31/2020", dates, "'2020-12-30','2020-12-31'"),
        (booleans, "on,off", "--booleans a=on/off --booleans b=on/off", "1,0"),
    ] {
        let text = format!("a,b\n{values}\n");
        desk.check(schema, "import --strict", &text, Err("no warning")).await?;
        let said = report(&desk, &text)?;
        ensure!(said.contains(cure) && !said.contains("such as $"), "{said}");
        desk.check(schema, &format!("import --strict {cure}"), &text, Ok((rows, ""))).await?;
    }
    Ok(())
}

/// Columns with the same form share their advice, so that of another column is not crowded out.
#[tokio::test(flavor = "multi_thread")]
async fn each_form_is_proposed_once() -> Result<()> {
    let desk = Desk::new("shared-forms").await?;
    let said = report(&desk, &format!("a,b,c,d,e,f,g\n{}31.12.20\n", "12/31/2020,".repeat(6)))?;
    ensure!(said.contains("e=%m/%d/%Y --date-format f=%m/%d/%Y reads them"), "{said}");
    ensure!(said.contains("day, month and year: --date-format g=%d.%m.%y or"), "{said}");
    Ok(())
}

/// A file with a vector index of libSQL is not damaged. Its refusal names the index to drop.
#[tokio::test(flavor = "multi_thread")]
async fn a_vector_index_of_libsql_must_be_dropped_first() -> Result<()> {
    let desk = Desk::new("native-index").await?;
    let path = desk.cluster.scratch("native-index.db");
    rusqlite::Connection::open(&path)?.execute_batch(
        "CREATE TABLE t(v F32_BLOB(2)); CREATE INDEX near ON t(abs(v)); \
         PRAGMA writable_schema = ON; \
         UPDATE sqlite_schema SET sql = replace(sql, 'abs', 'libsql_vector_idx')",
    )?;
    refused(&desk.cluster.quire(&["import", "of-libsql", &path])?, "(near): drop them")
}
