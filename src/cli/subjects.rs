//! The commands by subject, in the order of `--help` and of docs/cli.md.

pub(super) const SUBJECTS: [(&str, &[&str]); 9] = [
    ("Run nodes", &["serve", "up", "config", "bench", "completions", "man-pages"]),
    ("SQL", &["sql"]),
    (
        "Databases",
        &[
            "database",
            "import",
            "export",
            "dump",
            "migrate",
            "schema",
            "concurrent",
            "reads",
            "changes",
            "replicas",
        ],
    ),
    ("Unchanged programs", &["run", "supervised"]),
    ("Backups", &["backup", "archive", "history", "restore", "salvage"]),
    ("The cluster", &["cluster", "health", "top", "sessions", "statements", "digest"]),
    ("Access", &["user", "access", "cert"]),
    ("Events", &["events", "leases", "projections", "erasures"]),
    ("In place of dqlite", &["import-dqlite", "export-dqlite", "compare-dqlite"]),
];

/// Orders the commands of `quire` by subject. Two crates declare them, so clap cannot know that
/// order.
pub(super) fn order(mut quire: clap::Command) -> clap::Command {
    let names = SUBJECTS.iter().flat_map(|(_, names)| names.iter());
    for (position, name) in names.enumerate() {
        quire = quire.mut_subcommand(name, |command| command.display_order(position));
    }
    quire
}
