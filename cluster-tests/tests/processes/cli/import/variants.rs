//! One table, saved in each combination of the ways in which programs save it. Each variant gives
//! the rows of the clean file, in a new table and in an existing one.

use anyhow::Result;
use cluster_tests::commands::run;
use cluster_tests::tier;
use quire_base::{Randomness as _, SplitMix};

use super::tables::{Desk, NEW, utf16};

const TYPED: &str = "CREATE TABLE t(name TEXT, zip TEXT, price REAL, day DATE, paid BOOLEAN)";
const ROWS: &str = "'Zoë','01067',1250.5,'2026-01-31',1 'Doe; J','10115',-42.75,'2026-02-01',0 \
                    'ann','20095',NULL,NULL,1";

/// The two prices and their sum.
const PRICES: [[&str; 3]; 7] = [
    ["1250.5", "-42.75", "1207.75"],
    ["1,250.50", "(42.75)", "1,207.75"],
    ["$1,250.50", "-$42.75", "$1,207.75"],
    ["1250,5", "-42,75", "1207,75"],
    ["1.250,50 €", "42,75- €", "1.207,75 €"],
    ["1\u{a0}250,50", "−42,75", "1\u{a0}207,75"],
    ["1.2505E+03", "-4.275E+01", "1.20775E+03"],
];
const DAYS: [[&str; 2]; 7] = [
    ["2026-01-31", "2026-02-01"],
    ["31/01/2026", "01/02/2026"],
    ["1/31/2026", "2/1/2026"],
    ["31.01.26", "01.02.26"],
    ["2026/01/31", "2026/02/01"],
    ["31-Jan-2026", "1-Feb-2026"],
    ["January 31, 2026", "February 1, 2026"],
];
const GAPS: [&str; 7] = ["", "NA", "N/A", "NULL", "-", "#N/A", "nan"];
const BOOLEANS: [[&str; 2]; 3] = [["true", "false"], ["TRUE", "FALSE"], ["True", "False"]];

fn pick<T: Copy>(random: &SplitMix, all: &[T]) -> T {
    all[usize::try_from(random.next_u64() % all.len() as u64).unwrap()]
}

fn is_rare(random: &SplitMix) -> bool {
    random.next_u64().is_multiple_of(4)
}

/// Returns the header, the rows, and a row of totals.
fn table(random: &SplitMix) -> [[&'static str; 5]; 5] {
    let prices = pick(random, &PRICES);
    let days = pick(random, &DAYS);
    let gap = pick(random, &GAPS);
    let [yes, no] = pick(random, &BOOLEANS);
    [
        ["name", "zip", "price", "day", "paid"],
        ["Zoë", "01067", prices[0], days[0], yes],
        ["Doe; J", "10115", prices[1], days[1], no],
        ["ann", "20095", gap, gap, yes],
        ["Total", "", prices[2], "", ""],
    ]
}

fn csv(random: &SplitMix) -> String {
    let separator = pick(random, &[",", ", ", ";", "\t", "|"]);
    let quotes_all = is_rare(random);
    let field = |text: &str| {
        let is_quoted = quotes_all || text.contains(&separator[..1]);
        if is_quoted { format!("\"{text}\"") } else { text.to_owned() }
    };
    let rows = table(random).into_iter().take(pick(random, &[4, 5]));
    let mut lines: Vec<String> = rows.map(|row| row.map(field).join(separator)).collect();

    if is_rare(random) {
        lines.insert(3, pick(random, &["", &separator.repeat(4)]).to_owned());
    }
    if is_rare(random) {
        lines.splice(..0, ["Orders of May".to_owned(), String::new()]);
    }
    if is_rare(random) {
        lines.extend([String::new(), "Source: the shop".to_owned()]);
    }
    lines.join("\n")
}

fn json(random: &SplitMix) -> String {
    let [first, second] = pick(random, &DAYS);
    let gap = pick(random, &["null", "NaN", "\"N/A\"", "\"\""]);
    let objects = [
        format!(
            r#"{{"name":"Zo\u00eb","zip":"01067","price":1250.50,"day":"{first}","paid":true}}"#
        ),
        format!(
            r#"{{"name":"Doe; J","zip":"10115","day":"{second}","PRICE":-4275e-2,"paid":false}}"#
        ),
        format!(r#"{{"name":"ann", "zip":"20095", "price":{gap}, "day":{gap}, "paid":true}}"#),
    ];
    match random.next_u64() % 3 {
        0 => objects.join("\n\n"),
        1 => format!("[\n{}\n]", objects.join(",\n")),
        _ => format!("{{\"count\": 3,\n\"items\": [{}]}}", objects.join(",\n")),
    }
}

fn dump(random: &SplitMix) -> String {
    let between = pick(
        random,
        &["),\n(", ");\nINSERT INTO t VALUES(", "); -- it's\ninsert into \"t\" values ("],
    );
    let rows = ROWS.replace(" '", &format!("{between}'"));
    let (begin, end) = pick(random, &[("", ""), ("BEGIN TRANSACTION;\n", "COMMIT;")]);
    format!("{begin}{TYPED};\nINSERT INTO t VALUES({rows});\n{end}")
}

/// Chooses the line ends, the encoding and the end of the file.
fn saved(text: &str, random: &SplitMix) -> Vec<u8> {
    let text = text.to_owned() + pick(random, &["", "\n", "\n\n"]);
    let text = text.replace('\n', pick(random, &["\n", "\r\n"]));
    match random.next_u64() % 3 {
        0 => text.into(),
        1 => format!("\u{feff}{text}").into(),
        _ => utf16(&text),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_variant_of_a_file_of_rows_gives_the_clean_rows() -> Result<()> {
    let desk = Desk::new("variants").await?;
    let random = &SplitMix::new(108);
    for round in 0..tier::size(24, 400, 4000) {
        let text = if round % 4 == 0 { json(random) } else { csv(random) };
        let bytes = saved(&text, random);
        for schema in [NEW, TYPED] {
            desk.check(schema, "import", &bytes, Ok((ROWS, ""))).await?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn each_variant_of_a_dump_gives_the_clean_rows() -> Result<()> {
    let desk = Desk::new("dump-variants").await?;
    let random = &SplitMix::new(108);
    let path = desk.cluster.scratch("variant.sql");
    for _ in 0..tier::size(6, 60, 600) {
        std::fs::write(&path, saved(&dump(random), random))?;
        run(&desk.cluster, &["import", "--replace", desk.database, &path])?;
        assert_eq!(desk.rows().await?, ROWS);
    }
    Ok(())
}
