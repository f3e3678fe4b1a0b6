//! Checks the shell's parsers. The steps of any script are in the order of their lines, and any text
//! can be the argument of a dot command.

use quire_cli::sql::command::DotCommand;
use quire_cli::sql::script::{self, Script, ScriptStep};

const PARTS: [&str; 16] = [
    "\n.print ",
    "\n.read ",
    "\"",
    "'",
    "\\",
    " ",
    ";",
    "\r",
    "--",
    "/*",
    "*/",
    "\u{feff}",
    "\u{a0}",
    "7",
    "é",
    "DELETE ",
];

pub fn one(data: &[u8]) {
    let part = |byte: &u8| match byte {
        ..128 => char::from(*byte).to_string(),
        _ => PARTS[usize::from(*byte) % PARTS.len()].to_owned(),
    };
    let text: String = data.iter().map(part).collect();
    let mut lines = 1..=text.matches(['\r', '\n']).count() + 1;
    for step in Script::new(&text) {
        assert!(lines.contains(&step.line()));
        lines = step.line()..=*lines.end();
        if let ScriptStep::Dot { text, .. } = step {
            assert!(text.starts_with('.') && !text.contains(['\r', '\n']));
        }
    }
    assert!(script::check(&text).is_ok() || text.contains("/*") || text.contains("--"));
    for name in [".print", ".import", ".parameter"] {
        assert_eq!(DotCommand::parse(&format!("{name} {text}")).unwrap().name, name);
    }
    let escaped = text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\012");
    assert_eq!(DotCommand::parse(&format!(".print \"{escaped}\"")).unwrap().arguments, [text]);
}
