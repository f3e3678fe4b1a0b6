//! Checks the order of the node's modules, code that is allowed only in certain modules, and
//! forbidden words. Cargo checks the order of the crates.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use regex::{Captures, Regex};

/// The node's modules. Each uses only modules before it.
const ORDER: [&str; 10] =
    ["metrics", "tls", "sqlite", "raft", "member", "backup", "access", "server", "node", "cli"];

/// Places of the commands, which no node or simulation runs.
const COMMANDS: [&str; 1] = ["cli"];

/// Words that made comments, names and messages hard to understand.
const FORBIDDEN: [&str; 10] = [
    "mend", "anew", "whose", "farewell", "heir", "in vain", "for ever", "somebody", "nobody",
    "whoever",
];

struct Source {
    path: String,
    /// Top-level module for a file in `src/`, or the crate's directory for a file in `crates/`.
    place: String,
    text: String,
}

fn find(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            find(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            found.push(path);
        }
    }
}

/// Reads all source files of the node and of the crates below it.
fn sources() -> Vec<Source> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    for dir in ["src", "crates"] {
        find(&root.join(dir), &mut found);
    }
    let source = |path: PathBuf| {
        let inside = path.strip_prefix(root).unwrap();
        let place = inside.components().nth(1).unwrap().as_os_str().to_str().unwrap();
        Source {
            path: inside.display().to_string(),
            place: place.trim_end_matches(".rs").to_owned(),
            text: fs::read_to_string(&path).unwrap(),
        }
    };
    found.into_iter().map(source).collect()
}

fn rank(module: &str) -> Option<usize> {
    ORDER.iter().position(|known| *known == module)
}

#[test]
fn a_module_uses_only_modules_before_it() {
    let mut wrong = Vec::new();
    for Source { path, place, text } in sources() {
        let Some(own) = rank(&place).filter(|_| path.starts_with("src")) else { continue };
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        for used in code.flat_map(|line| line.split("crate::").skip(1)) {
            let name: String =
                used.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
            if rank(&name).is_some_and(|of| of > own) {
                wrong.push(format!("{path}: {place} uses {name}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn some_code_has_one_place() {
    let mut wrong = Vec::new();
    for Source { path, place, text } in sources() {
        let mut only = |code: &str, allowed: bool| {
            if text.contains(code) && !allowed {
                wrong.push(format!("{path}: {code}"));
            }
        };
        only("unsafe {", place == "sqlite" || place == "dqlite");
        only(
            "std::fs::File",
            place == "disk" || path.contains("/replica/") || COMMANDS.contains(&place.as_str()),
        );
        only("Instant::now()", place != "store" && place != "sqlite" || path.ends_with("tests.rs"));
        only("tokio::", place != "store" && place != "sqlite" && !path.contains("/wire/"));
        only("rusqlite::", place != "raft");
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A protocol leaves permissions and limits to `ClientSession`. Each folder of the server counts as
/// a protocol unless it is named here, so a new one is checked too.
#[test]
fn a_protocol_applies_no_rule_of_a_session() {
    let calls = Regex::new(r"\bSession::(new|with)\b|[.:](expire\w*|set_permission)\b").unwrap();
    let mut wrong = Vec::new();
    for Source { path, text, .. } in sources().iter().filter(|file| file.place == "server") {
        let is_allowed = |call: &str| match call {
            // It grants the permission `Admin`.
            "Session::new" => false,
            "Session::with" if path.starts_with("src/server/admin/") => true,
            _ => path.starts_with("src/server/client/"),
        };
        let found = calls.find_iter(text).map(|call| call.as_str());
        wrong.extend(found.filter(|call| !is_allowed(call)).map(|call| format!("{path}: {call}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_words_are_plain() {
    let mut wrong = Vec::new();
    for Source { path, text, .. } in sources() {
        for (line, number) in text.lines().zip(1..) {
            let words: String = line
                .chars()
                .map(|c| if c.is_alphanumeric() { c.to_ascii_lowercase() } else { ' ' })
                .collect();
            let words = format!(" {} ", words.split_whitespace().collect::<Vec<_>>().join(" "));
            for word in FORBIDDEN.iter().filter(|word| words.contains(&format!(" {word} "))) {
                wrong.push(format!("{path}:{number}: {word}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{} forbidden words:\n{}", wrong.len(), wrong.join("\n"));
}

/// A simulation must depend on its seed alone. So no code may depend on the runtime's random
/// choices, or on an order that differs between processes.
#[test]
fn a_simulation_can_be_repeated() {
    let mut wrong = Vec::new();
    for Source { path, place, text } in sources() {
        if COMMANDS.contains(&place.as_str()) || path.contains("/tests/") {
            continue;
        }
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for pair in lines.windows(2) {
            if pair[0].ends_with("select! {") && pair[1] != "biased;" {
                wrong.push(format!("{path}: a select that is not biased"));
            }
        }
        let ordered = ["raft", "member", "node"].contains(&place.as_str());
        if ordered && (text.contains("HashMap<") || text.contains("HashSet<")) {
            wrong.push(format!("{path}: a map or set without an order"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Returns the name that identifies a file's module here, such as `crates/client/src/wire/frame`.
/// It is the file's path without `.rs`, `/mod.rs` or `/lib.rs`.
fn module_of(path: &str) -> &str {
    path.trim_end_matches(".rs").trim_end_matches("/mod").trim_end_matches("/lib")
}

/// Expands the braces of a `use`: `a::{b, c}` gives `a::b` and `a::c`.
fn expand(tree: &str) -> Vec<String> {
    let innermost = Regex::new(r"([\w:]*)\{([^{}]*)\}").unwrap();
    let mut tree = tree.to_owned();
    while innermost.is_match(&tree) {
        let spread = |found: &Captures<'_>| {
            let names = found[2].split(',').map(str::trim).filter(|name| !name.is_empty());
            names.map(|name| format!("{}{name}", &found[1])).collect::<Vec<_>>().join(",")
        };
        tree = innermost.replace_all(&tree, spread).into_owned();
    }
    tree.split(',').filter_map(|path| path.split_whitespace().next()).map(str::to_owned).collect()
}

/// Code of each module without tests and comments, and the paths that it imports.
struct Modules<'a>(BTreeMap<&'a str, (String, Vec<String>)>);

impl<'a> Modules<'a> {
    fn of(sources: &'a [Source]) -> Modules<'a> {
        let skipped = Regex::new(r"//.*|(?s)#\[cfg\(test\)\]\nmod \w+ \{.*").unwrap();
        let imports = Regex::new(r"\buse ([\w:{},*\s]+);|\b(\w+(?:::\w+)+)").unwrap();
        let module = |source: &'a Source| {
            let code = skipped.replace_all(&source.text, "").into_owned();
            let trees = imports.captures_iter(&code).map(|found| found.extract::<1>().1[0]);
            let paths = expand(&trees.collect::<Vec<_>>().join(","));
            (module_of(&source.path), (code, paths))
        };
        Modules(sources.iter().filter(|file| !file.path.contains("/tests")).map(module).collect())
    }

    /// Returns the module that defines the item `path`, where `path` is written in the module
    /// `from`. Returns `None` unless `path` begins with `crate`, `super` or a child of `from`.
    fn resolve(&self, from: &'a str, path: &str) -> Option<&'a str> {
        let mut at = from;
        for name in path.split("::") {
            at = match (name, self.0.get_key_value(&*format!("{at}/{name}"))) {
                ("crate", _) => &from[..from.find("src")? + 3],
                ("super", _) => at.rsplit_once('/')?.0,
                (_, Some((child, _))) => child,
                _ if at == from => return None,
                ("self", _) => at,
                _ => match self.0[at].1.iter().find(|path| path.ends_with(&format!("::{name}"))) {
                    Some(imported) => return self.resolve(at, imported),
                    None => break,
                },
            };
        }
        Some(at)
    }

    /// Returns the modules that `module` uses. Re-exporting a name from a child module is not a
    /// use.
    fn used_by(&self, module: &'a str) -> BTreeSet<&'a str> {
        let (code, paths) = &self.0[module];
        let is_used = |path: &str| {
            let words = code.split(|c: char| !c.is_alphanumeric() && c != '_');
            let count = words.filter(|word| Some(*word) == path.rsplit("::").next()).count();
            let is_inline = code.match_indices(path).any(|(at, _)| !code[..at].ends_with("use "));
            count > 1 || is_inline || path.starts_with("super") || path.starts_with("crate")
        };
        paths
            .iter()
            .filter_map(|path| self.resolve(module, path).filter(|_| is_used(path)))
            .collect()
    }
}

#[test]
fn no_circle_of_imports_has_more_than_four_files() {
    let sources = sources();
    let all = Modules::of(&sources);
    let modules: BTreeSet<&str> = all.0.keys().copied().collect();
    let mut reaches: BTreeMap<&str, BTreeSet<&str>> =
        modules.iter().map(|module| (*module, all.used_by(module))).collect();
    assert!(reaches["src/member/leader/lead"].contains("src/member/leader"));
    assert!(reaches["src/cli"].contains("src/cli/serve"), "a path without a `use` was missed");
    assert!(reaches["src/server/dqlite/gateway"].contains("src/server/dqlite/request"));
    for via in &modules {
        let further = reaches[via].clone();
        reaches
            .values_mut()
            .filter(|reached| reached.contains(via))
            .for_each(|reached| reached.extend(&further));
    }
    let circle =
        |module| reaches[module].iter().filter(|other| reaches[*other].contains(module)).collect();
    let large: BTreeSet<Vec<_>> =
        modules.iter().copied().map(circle).filter(|circle: &Vec<_>| circle.len() > 4).collect();
    assert!(large.is_empty(), "{large:#?}");
}

/// The order of the parts is that of the table in `src/member/mod.rs`.
#[test]
fn a_part_of_the_member_uses_only_parts_before_it() {
    let sources = sources();
    let all = Modules::of(&sources);
    let root = sources.iter().find(|source| source.path == "src/member/mod.rs").unwrap();
    let cells = root.text.lines().filter_map(|line| line.strip_prefix("//! |")?.split('|').next());
    let parts: Vec<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    assert!(parts.ends_with(&["facade", "session", "system"]), "only sessions need `Member`");
    let rank = |module: &str| {
        let part = module.strip_prefix("src/member/")?.split('/').next()?;
        let rank = parts.iter().position(|known| *known == part);
        Some(rank.unwrap_or_else(|| panic!("the table of parts lacks {part}")))
    };
    assert!(all.used_by("src/member/session").contains("src/member/facade"));
    let mut wrong = Vec::new();
    for module in all.0.keys().filter(|module| rank(module).is_some()) {
        let later = all.used_by(module).into_iter().filter(|used| rank(used) > rank(module));
        wrong.extend(later.map(|used| format!("{module} uses {used}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
