//! The readers of users' files: text, CSV, JSON and dumps.

use std::io::BufReader;

use quire_base::sql;
use quire_base::text::Reader;
use quire_cli::data::files::column::Column;
use quire_cli::data::files::plan::Options;
use quire_cli::data::files::remarks::Severity;
use quire_cli::data::files::statements::{self, DumpPart};
use quire_cli::data::files::{csv, dialects, json};
use quire_client::Value;

use super::Input;

/// Pieces of files, between tildes.
const ROWS: &str = "a~b~a b~,~,~;~\t~|~\n~\n~\r\n~\r~\"~\"\"~ ~0~1~234~.~-~+~e~/~2026~Jan~é~\u{feff}~\\N~\
                    x'00'~'~=~sep=~#~{\"a\":~,\"b\":~}~[~]~null~{\"base64\":\"AA==\"}~\\~Inf~00ff~\
                    NULL~true~NaN~500~\\n~NA~$~%~(~)~:~Total~31/01/~Source: ";
const SQL: &str = "INSERT INTO t VALUES~(1)~(~)~,~;~;~'~\"~[~]~-~--~/~/*~*/~*~\n~\r~ ~x~\\~\
                   CREATE TRIGGER ~END";

pub fn one(data: &[u8]) {
    let mut input = Input::new(data);
    match input.below(4) {
        0 => any_file(input.rest(), &mut Input::new(data)),
        1 => any_file(text(&mut input, ROWS, 40).as_bytes(), &mut input),
        2 => written_rows_come_back(&mut input),
        _ => chunks_do_not_matter(&text(&mut input, SQL, 60), 1 + input.below(9)),
    }
}

fn text(input: &mut Input<'_>, pieces: &str, end: usize) -> String {
    let pieces: Vec<&str> = pieces.split('~').collect();
    (0..input.below(end)).map(|_| input.choose(&pieces)).collect()
}

fn read(
    bytes: &[u8],
    is_csv: bool,
    table: &[Column],
    options: &Options,
) -> Result<Vec<Vec<Value>>, String> {
    let survey = if is_csv { csv::survey } else { json::survey };
    let plan = survey(&|| Ok(Box::new(Reader::new(bytes))), table, options);
    let (plan, mut rows) = (plan.map_err(|error| error.to_string())?, Vec::new());
    let second_pass = (plan.rows)(&mut Reader::new(bytes), &mut |_, row| {
        assert!(!row.is_empty() && row.len() == plan.columns.len());
        rows.push(row.clone());
        Ok(())
    });
    second_pass.expect("the first pass has accepted the file");
    if let Some(refusal) = plan.findings.iter().find(|it| it.severity == Severity::Refusal) {
        return Err(refusal.text());
    }
    Ok(rows)
}

/// No file causes a panic, and UTF-16 gives the same result.
fn any_file(bytes: &[u8], input: &mut Input<'_>) {
    let table = [Column::new("a", "TEXT"), Column::new("b", "INT")];
    let (table, is_csv) = (&table[..input.below(3)], !input.rarely(4));
    let [header, all_rows, no_quotes, as_sqlite3] = [(); 4].map(|()| input.rarely(5));
    let skip = input.rarely(5).then_some(1);
    let options = Options {
        header,
        all_rows,
        no_quotes,
        as_sqlite3,
        skip,
        skip_first: input.rarely(5).into(),
        skip_last: input.rarely(5).into(),
        pad: input.rarely(4),
        escapes: input.rarely(4),
        quote: input.rarely(8).then_some(b'\''),
        transpose: input.rarely(5),
        rows_in: input.rarely(8).then(|| "a".to_owned()),
        ..Options::default()
    };
    let rows = read(bytes, is_csv, table, &options);
    if let Ok(text) = quire_base::text::decode(bytes) {
        let units = [0xFEFF].into_iter().chain(text.encode_utf16());
        let twin: Vec<u8> = units.flat_map(u16::to_be_bytes).collect();
        assert_eq!(read(&twin, is_csv, table, &options), rows);
    }
}

/// An INT column cannot hold a text that reads as a number, because SQLite converts it.
fn stored(value: Value, column: &Column) -> Value {
    let Value::Text(text) = &value else { return value };
    let with_digit = text.as_str().filter(|it| it.contains(|c: char| c.is_ascii_digit()));
    let number = with_digit.and_then(|it| it.trim().parse().ok());
    number.filter(|_| column.declared == "INT").map_or(value, Value::Float)
}

fn written_rows_come_back(input: &mut Input<'_>) {
    let mut table: Vec<Column> = Vec::new();
    for _ in 0..=input.below(3) {
        let column = Column::new(&text(input, ROWS, 3), input.choose(&["", "TEXT", "INT", "BLOB"]));
        table.retain(|other| !other.name.eq_ignore_ascii_case(&column.name));
        table.push(column);
    }
    let (mut rows, mut csv, mut lines) = (Vec::new(), String::new(), String::new());
    let options = Options { exact: input.rarely(2), ..Options::default() };
    let mut writer = csv::Writer::new(&table, input.choose(b",\t"), options.exact);
    writer.write_header(&mut csv);
    for _ in 0..input.below(6) {
        let mut value = |column: &Column| match (input.below(8), column.declared != "TEXT") {
            (0, _) => Value::Null,
            (1, true) => Value::Integer(input.odd().cast_signed()),
            (2, true) => Value::Float(f64::from_bits(input.u64()).min(f64::INFINITY)),
            (3, _) => Value::Blob(input.take(2).to_vec().into()),
            (4, _) => Value::Text(input.take(2).into()),
            (5, _) => column.name.as_str().into(),
            _ => text(input, ROWS, 4).into(),
        };
        let row: Vec<Value> = table.iter().map(|it| stored(value(it), it)).collect();
        writer.write_row(&mut csv, &row);
        json::Writer::new(&table).write_row(&mut lines, &row);
        lines.push('\n');
        rows.push(row);
    }
    for (text, is_csv) in [(csv, true), (lines, false)] {
        let read = read(text.as_bytes(), is_csv, &table, &options);
        assert_eq!(read.as_ref(), Ok(&rows), "{text:?}");
    }
}

fn chunks_do_not_matter(text: &str, bytes: usize) {
    let without_escapes = |capacity| {
        let mut input = BufReader::with_capacity(capacity, text.as_bytes());
        std::io::read_to_string(dialects::mysql_quotes(&mut input)).expect("the text is ASCII")
    };
    let rewritten = without_escapes(bytes);
    assert_eq!(rewritten, without_escapes(1 << 10));
    assert!(text.contains('\\') || dialects::decode_strings(&rewritten).is_ok_and(|it| it == text));
    let _may_fail = dialects::decode_strings(&rewritten);

    let mut whole = sql::pieces(text).map(|piece| (piece.line, piece.text));
    let split =
        statements::split(&mut BufReader::with_capacity(bytes, text.as_bytes()), &mut |part| {
            if let DumpPart::Statement(piece) = part {
                assert_eq!(Some((piece.line, piece.text)), whole.next(), "{text:?}");
                if let Some((head, lists)) = statements::split_rows(piece.text, bytes) {
                    assert_eq!([head, &lists.join(",")].concat(), piece.text);
                }
            }
            Ok(())
        });
    assert_eq!(split.is_ok(), sql::check_script(text).is_ok(), "{text:?}");
    assert!(split.is_err() || whole.next().is_none(), "{text:?}");
}
