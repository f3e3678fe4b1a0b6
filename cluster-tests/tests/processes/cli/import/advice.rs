//! An import prints few warnings, and their advice fits the file.

use anyhow::{Result, ensure};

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

/// If all rows are short, they are no notes below the table.
#[tokio::test(flavor = "multi_thread")]
async fn no_advice_leaves_out_all_rows() -> Result<()> {
    let desk = Desk::new("short").await?;
    let text = "id,answer,approve,reject\n1,tea\n2,cocoa\n3,milk\n";
    let said = report(&desk, text)?;
    ensure!(said.contains("--pad") && !said.contains("--skip-last"), "{said}");
    desk.check(NEW, "import --strict --skip-last 3", text, Err("allows no warning")).await?;
    desk.check(NEW, "import --strict --skip-last 1", "id,answer\n(0 rows)\n", Ok(("", ""))).await
}
