//! Checks the order of the node's modules, and code that is allowed only in certain modules. Cargo
//! checks the order of the crates, and clippy that the node's files go through `Disk`.

use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;

/// The node's modules. Each uses only modules before it.
const ORDER: [&str; 10] =
    ["metrics", "tls", "sqlite", "raft", "member", "backup", "access", "server", "node", "cli"];

/// Modules of the commands, which no node or simulation runs.
const COMMANDS: [&str; 1] = ["cli"];

struct Source {
    path: String,
    /// Top-level module for a file in `src/`, or the crate's directory for a file in `crates/`.
    top_module: String,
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
        let top_module = inside.components().nth(1).unwrap().as_os_str().to_str().unwrap();
        Source {
            path: inside.display().to_string(),
            top_module: top_module.trim_end_matches(".rs").to_owned(),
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
    for Source { path, top_module, text } in sources() {
        let Some(own) = rank(&top_module).filter(|_| path.starts_with("src")) else { continue };
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        for used in code.flat_map(|line| line.split("crate::").skip(1)) {
            let name: String =
                used.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
            if rank(&name).is_some_and(|of| of > own) {
                wrong.push(format!("{path}: {top_module} uses {name}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn some_code_is_allowed_in_one_module() {
    let mut wrong = Vec::new();
    for Source { path, top_module, text } in sources() {
        let mut only = |code: &str, allowed: bool| {
            if text.contains(code) && !allowed {
                wrong.push(format!("{path}: {code}"));
            }
        };
        let calls_libc = path.ends_with("/static_nss.rs")
            || path.ends_with("base/src/threads.rs")
            || path.ends_with("supervisor/src/kernel.rs");
        only("unsafe {", top_module == "sqlite" || top_module == "dqlite" || calls_libc);
        only("openraft::", top_module == "raft");
        let is_test = path.ends_with("tests.rs") || path.contains("/tests/");
        only("Instant::now()", top_module != "store" && top_module != "sqlite" || is_test);
        only(
            "tokio::",
            top_module != "store" && top_module != "sqlite" && !path.contains("/wire/"),
        );
        only("rusqlite::", top_module != "raft");
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A protocol leaves permissions and limits to `ClientSession`. Each folder of the server counts as
/// a protocol unless it is named here, so a new one is checked too.
#[test]
fn a_protocol_applies_no_rule_of_a_session() {
    let calls = Regex::new(r"\bSession::(new|with)\b|[.:](expire\w*|set_permission)\b").unwrap();
    let mut wrong = Vec::new();
    for Source { path, text, .. } in sources().iter().filter(|file| file.top_module == "server") {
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

/// A simulation must depend on its seed alone. So no code may depend on the runtime's random
/// choices, or on an order that differs between processes.
#[test]
fn a_simulation_can_be_repeated() {
    let mut wrong = Vec::new();
    for Source { path, top_module, text } in sources() {
        if COMMANDS.contains(&top_module.as_str()) || path.contains("/tests/") {
            continue;
        }
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for pair in lines.windows(2) {
            if pair[0].ends_with("select! {") && pair[1] != "biased;" {
                wrong.push(format!("{path}: a select that is not biased"));
            }
        }
        let ordered = ["raft", "member", "node"].contains(&top_module.as_str());
        if ordered && (text.contains("HashMap<") || text.contains("HashSet<")) {
            wrong.push(format!("{path}: a map or set without an order"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Checks that the parts of `module`, which is in `folder`, use only the parts before them in the
/// table of its `mod.rs`. Like the check of the modules, this sees only the paths that name a part.
/// Returns the parts.
fn check_order_of_parts(folder: &str, module: &str) -> Vec<String> {
    let sources = sources();
    let root = sources.iter().find(|source| source.path == format!("{folder}mod.rs")).unwrap();
    let cells = root.text.lines().filter_map(|line| line.strip_prefix("//! |")?.split('|').next());
    let parts: Vec<&str> = cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect();
    let rank = |part: &str| parts.iter().position(|known| *known == part);

    let mut wrong = Vec::new();
    for Source { path, text, .. } in sources.iter().filter(|it| it.path != root.path) {
        let Some(inside) = path.strip_prefix(folder).filter(|it| *it != "tests.rs") else {
            continue;
        };
        let names: Vec<&str> =
            inside.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        let own = rank(names[0]).unwrap_or_else(|| panic!("the table of parts lacks {}", names[0]));

        let to_module = "super::".repeat(names.len());
        let uses = Regex::new(&format!(r"(?m)^use (?:{module}::|{to_module})(\w+)")).unwrap();
        for used in uses.captures_iter(text).map(|found| found.extract::<1>().1[0]) {
            if rank(used) > Some(own) {
                wrong.push(format!("{path} uses {used}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    parts.into_iter().map(str::to_owned).collect()
}

#[test]
fn a_part_of_the_member_uses_only_parts_before_it() {
    let parts = check_order_of_parts("src/member/", "crate::member");
    assert_eq!(
        parts[parts.len() - 3..],
        ["facade", "session", "system"],
        "only sessions need `Member`"
    );
}

#[test]
fn a_file_of_the_archives_uses_only_files_before_it() {
    check_order_of_parts("src/backup/history/", "crate::backup::history");
    check_order_of_parts("crates/backup/src/history/", "crate::history");
    check_order_of_parts("crates/backup/src/history/choosing/", "crate::history::choosing");
}
