//! Options of a URL. Most that a route does not have are harmless, such as a cache buster, and are
//! ignored. Others show that the client expects an effect, such as `?keep=7d` or `?dry_run`. So does
//! a body that the route would not read.
//!
//! *Invariant*: an unknown option is refused only if ignoring it would change or lose data.

use std::borrow::Cow;

use hyper::http::Uri;
use quire_events::http::OLDEST_FIRST;

use super::problem::Problem;

/// Words that a client may have meant, in lower case and without separators, and the advice.
type Rule = (&'static [&'static str], &'static str);

const TRIAL: Rule = (&["dryrun", "readonly"], "each request is executed with the caller's role");
const CHECKED: Rule = (
    &["dryrun", "expectchanges", "expecttotalchanges"],
    "send dry_run, or statements with expect_changes, as JSON in the body",
);
const KEPT: Rule = (
    &["keep", "retention", "seconds", "bytes"],
    "send keep_seconds and keep_bytes as JSON in the body",
);
const ARCHIVED: Rule =
    (&["keep", "except"], "only PUT takes keep_seconds and except, as JSON in the body");
const PART: Rule = (&["table", "where"], "it would act on the whole database");
const TARGET: Rule = (&["into", "to", "target"], "it would act on the database in its path");
const COPY: Rule =
    (&["into", "to", "target", "replace"], "send to, an unused name, as JSON in the body");
const PAST: Rule =
    (&["asof"], "only `quire sql --as-of` and `quire restore --as-of` reach the past");
const SWITCH: Rule =
    (&["enable", "disable", "off"], "PUT turns a setting on, and DELETE turns it off");
const POSITION: Rule = (
    &["after", "since", "from", "position", "oldest", "lasteventid"],
    "give the position as ?after=, or in the header Last-Event-ID",
);
const USER: Rule = (
    &["role", "password", "removepassword"],
    "send roles, password and remove_password as JSON in the body",
);
const TOKEN: Rule = (
    &["role", "database", "db", "valid", "expire", "expiration", "ttl", "authorization", "scope"],
    "send database, role and valid_for_seconds as JSON in the body",
);
const KEY: Rule = (&["idempotencykey"], "send the header Idempotency-Key to /db/NAME/query");
const EVENT_KEY: Rule = (KEY.0, "send the header Idempotency-Key");
const FILTER: Rule = (
    &["kind", "limit", "query", "filter", "type", "tag", "tags", "source", "before"],
    "the options are kind, after, before, order, limit, query, type, tag, source_type and source_id",
);
const ORDER: Rule = (
    &[
        "order",
        "sort",
        "dir",
        "direction",
        "asc",
        "ascending",
        "desc",
        "rev",
        "reverse",
        "invert",
        "backward",
        "forward",
        "newest",
        "latest",
        "recent",
        "last",
        "tail",
    ],
    "only a page of an event log has an order: ?order=asc or ?order=desc",
);
const CHECKPOINT_LIST: Rule = (
    &["name", "part", "log", "logs", "kind", "after", "limit"],
    "the options are after, after_part and limit",
);
/// The empty word stands for any option.
const WHOLE_LOG: Rule = (&[""], "it would drop the log with all its events");
const APPEND: Rule = (
    &["expected", "version", "source", "nonesince", "after", "fence", "id", "tag", "tags"],
    "send events, source, none_since and fence as JSON in the body",
);
const CHECKPOINT: Rule = (
    &["part", "log", "logs", "kind", "from", "to", "position", "state", "fence"],
    "the options are part, log and kind, and PUT takes from, to, state and fence as JSON",
);
const LEASE: Rule = (
    &["ttl", "ttlseconds", "seconds", "expire", "fence"],
    "send ttl_seconds and fence as JSON in the body",
);
const DATABASE: Rule = (&["database", "db"], "name the database in the path: /db/NAME/");

/// The options of a route.
pub(super) struct Options {
    known: &'static [&'static str],
    /// What other options must not resemble.
    rules: &'static [Rule],
}

pub(super) const OF_READ: Options = Options { known: &[], rules: &[PAST] };
pub(super) const OF_CHANGE: Options = Options { known: &[], rules: &[TRIAL, SWITCH] };
pub(super) const OF_SQL: Options = Options { known: &[], rules: &[TRIAL, KEY, PAST] };
pub(super) const OF_QUERY: Options = Options { known: &[], rules: &[CHECKED, TRIAL, KEY, PAST] };
pub(super) const OF_SQL_ON_MAIN: Options =
    Options { known: &[], rules: &[TRIAL, KEY, PAST, DATABASE] };
pub(super) const OF_USER: Options = Options { known: &[], rules: &[TRIAL, USER] };
pub(super) const OF_TOKEN: Options = Options { known: &[], rules: &[TRIAL, TOKEN] };
pub(super) const OF_ARCHIVES: Options =
    Options { known: &["keep_history"], rules: &[TRIAL, DATABASE, ARCHIVED] };
pub(super) const OF_ARCHIVE: Options =
    Options { known: OF_ARCHIVES.known, rules: &[TRIAL, ARCHIVED] };
pub(super) const OF_WHOLE_DATABASE: Options =
    Options { known: &[], rules: &[TRIAL, PART, TARGET, PAST] };
pub(super) const OF_COPY: Options = Options { known: &[], rules: &[TRIAL, PART, COPY, PAST] };

pub(super) const OF_CHANGE_RECORDING: Options =
    Options { known: &[], rules: &[TRIAL, SWITCH, KEPT] };
pub(super) const OF_CHANGE_STREAM: Options =
    Options { known: &["after", "lastEventId"], rules: &[POSITION, ORDER] };

pub(super) const OF_LOG_READ: Options = Options {
    known: &[
        "kind",
        "after",
        "before",
        "order",
        "lastEventId",
        "dropped",
        "limit",
        "query",
        "type",
        "tag",
        "source_type",
        "source_id",
    ],
    rules: &[POSITION, FILTER, ORDER],
};
pub(super) const OF_LOG_DROP: Options =
    Options { known: &["kind"], rules: &[TRIAL, EVENT_KEY, WHOLE_LOG] };
pub(super) const OF_CHECKPOINT_LIST: Options =
    Options { known: &["after", "after_part", "limit"], rules: &[CHECKPOINT_LIST, ORDER, PAST] };
pub(super) const OF_LOG_WRITE: Options = Options { known: &[], rules: &[TRIAL, EVENT_KEY, APPEND] };
pub(super) const OF_CHECKPOINT_READ: Options =
    Options { known: &["part", "log", "kind"], rules: &[CHECKPOINT] };
pub(super) const OF_CHECKPOINT_WRITE: Options =
    Options { known: OF_CHECKPOINT_READ.known, rules: &[TRIAL, EVENT_KEY, CHECKPOINT] };
pub(super) const OF_LEASE: Options = Options { known: &[], rules: &[TRIAL, EVENT_KEY, LEASE] };

/// A word shorter than this must match exactly.
const TYPO_LETTERS_MIN: usize = 4;

/// Returns each name with its value, which may be empty.
pub(super) fn all(uri: &Uri) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

/// Reads the option `key`. A missing option means no, and one without a value means yes. An
/// unclear option is refused: it never counts as yes.
pub(super) fn flag(uri: &Uri, key: &str) -> Result<bool, Problem> {
    let refuse = |why: &str| Problem::bad("BAD_REQUEST", format!("the option {key} {why}"));
    // `key=` is what a variable without a value leaves, but the parser reads it like `key`.
    let stands_alone = || uri.query().is_some_and(|query| query.split('&').any(|it| it == key));

    let mut found = None;
    for (_, value) in all(uri).filter(|(name, _)| name == key) {
        let is_on = match value.to_ascii_lowercase().as_str() {
            "" if stands_alone() => true,
            "true" | "1" | "yes" | "on" => true,
            "false" | "0" | "no" | "off" => false,
            _ => return Err(refuse("must be true or false")),
        };
        if found.replace(is_on) == Some(!is_on) {
            return Err(refuse("is both true and false"));
        }
    }
    Ok(found.unwrap_or(false))
}

/// For a route that takes no body: fails if `body` says anything. Some clients always send JSON.
pub(super) fn check_no_body(body: &[u8]) -> Result<(), Problem> {
    if matches!(body.trim_ascii(), b"" | b"{}" | b"null") {
        return Ok(());
    }
    let why = "this request takes no body, and nothing was done: check its method and its path \
               in /openapi.json";
    Err(Problem::bad("BAD_REQUEST", why))
}

impl Options {
    /// Fails if the URL has an option that the route would ignore to the client's harm.
    pub(super) fn check(&self, uri: &Uri) -> Result<(), Problem> {
        for (name, value) in all(uri).filter(|(name, _)| !self.known.contains(&name.as_ref())) {
            let mut letters = name.to_ascii_lowercase();
            letters.retain(|letter| letter.is_ascii_alphanumeric());

            let is_meant = |words: &[&str]| words.iter().any(|word| resembles(&letters, word));
            let is_granted =
                |rule: &Rule| *rule == ORDER && asks_for_oldest_first(&letters, &value);
            let broken = self.rules.iter().find(|rule| is_meant(rule.0) && !is_granted(rule));
            if let Some((_, advice)) = broken {
                let name = name.escape_debug();
                let why =
                    format!("this request has no option {name}, and nothing was done: {advice}");
                return Err(Problem::bad("BAD_REQUEST", why));
            }
        }
        Ok(())
    }
}

/// True for an option that asks for the order that the answer has anyway.
fn asks_for_oldest_first(name: &str, value: &str) -> bool {
    let value = value.to_ascii_lowercase();
    match name {
        "order" | "orderby" | "sort" | "sortby" | "sortorder" | "dir" | "direction" => {
            OLDEST_FIRST.contains(&value.as_str())
        }
        "desc" | "descending" | "reverse" | "backward" | "backwards" => {
            matches!(value.as_str(), "false" | "0")
        }
        _ => OLDEST_FIRST.contains(&name) && matches!(value.as_str(), "" | "true" | "1"),
    }
}

/// True if `name` begins with `word`, or differs from it by one typing error.
fn resembles(name: &str, word: &str) -> bool {
    if word.len() < TYPO_LETTERS_MIN {
        return name == word || word.is_empty();
    }
    // The comparison of lengths spares a long name the search.
    let has_typo = || name.len().abs_diff(word.len()) <= 1 && strsim::osa_distance(name, word) <= 1;
    name.starts_with(word) || has_typo()
}
