//! The console: a web page for operators. Its files are part of the program, and are served as they
//! are, without a build step. `main.mjs` has the frame and the menu.
//!
//! | folder | content |
//! |---|---|
//! | this one | what the pages share, and the pages Backups, Changes and Events |
//! | `cluster` | the members, their rates and their sessions |
//! | `data` | the rows of a table: search, filters, facets and edits |
//! | `editor` | the page SQL |
//! | `history` | the commits of an archive, and their undo |
//!
//! *Invariant*: the files hold no data. The page gets all data from the routes that any client uses.

/// The server fills in `{access}` and `{root}`.
pub(crate) const PAGE: &str = include_str!("index.html");

macro_rules! files {
    ($($path:literal),*) => { [$(($path, include_str!($path))),*] };
}

/// Each file that the page loads, with its path below `/console/`.
pub(crate) const FILES: &[(&str, &str)] = &files![
    "api.mjs",
    "backups.mjs",
    "changes.mjs",
    "dom.mjs",
    "events.mjs",
    "export.mjs",
    "icon.svg",
    "jsonb.mjs",
    "main.mjs",
    "schema.mjs",
    "sql.mjs",
    "style.css",
    "tabs.mjs",
    "values.mjs",
    "cluster/activity.mjs",
    "cluster/charts.mjs",
    "cluster/cluster.mjs",
    "cluster/rates.mjs",
    "data/address.mjs",
    "data/cascades.mjs",
    "data/data.mjs",
    "data/edits.mjs",
    "data/facets.mjs",
    "data/field.mjs",
    "data/filters.mjs",
    "data/matching.mjs",
    "data/paging.mjs",
    "data/patterns.mjs",
    "data/review.mjs",
    "data/row.mjs",
    "editor/completion.mjs",
    "editor/editor.mjs",
    "editor/parameters.mjs",
    "history/commit.mjs",
    "history/history.mjs",
    "history/link.mjs",
    "history/parents.mjs",
    "history/rehearsal.mjs",
    "history/shields.mjs",
    "history/triggers.mjs",
    "history/undo.mjs"
];
