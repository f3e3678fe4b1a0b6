//! Query parameters (*options*) of a URL. Most unknown ones are harmless, such as a cache buster,
//! and are ignored. Others show that the client expects an effect, such as `?keep=7d` or
//! `?dry_run`. So does a body that the route would not read.
//!
//! *Invariant*: an unknown option is refused only if ignoring it would change or lose data.

use std::borrow::Cow;

use hyper::http::request::Parts;
use hyper::http::{Method, Uri};
use quire_base::text::parse_switch;
use quire_events::http::OLDEST_FIRST;
use serde_json::Value;

use super::problem::Problem;

/// Names of options to refuse, in lower case and without separators, and the error's advice.
type Rule = (&'static [&'static str], &'static str);

const DRY_RUN: Rule = (&["dryrun", "readonly"], "each request is executed with the caller's role");
const QUERY_CHECKS: Rule = (
    &["dryrun", "expectchanges", "expecttotalchanges"],
    "send dry_run, or statements with expect_changes, as JSON in the body",
);
const RETENTION: Rule = (
    &["keep", "keepseconds", "keepbytes", "retention", "seconds", "bytes"],
    "send keep_seconds and keep_bytes as JSON in the body",
);
const ARCHIVED: Rule = (
    &["keep", "keepseconds", "keephistory", "except"],
    "only PUT takes keep_seconds, every_seconds and except, as JSON in the body",
);
const TABLE_SUBSET: Rule = (&["table", "tables", "where"], "it would act on the whole database");
const TARGET: Rule = (&["into", "to", "target"], "it would act on the database in its path");
const COPY: Rule =
    (&["into", "to", "target", "replace"], "send to, an unused name, as JSON in the body");
const AS_OF: Rule =
    (&["asof"], "only `quire sql --as-of` and `quire restore --as-of` reach the past");
const SWITCHES: &[&str] = &["enable", "enabled", "disable", "disabled", "off"];
const TURNS_ON: Rule = (SWITCHES, "PUT turns a setting on, and DELETE turns it off");
const TURNS_OFF: Rule = (SWITCHES, "DELETE turns a setting off, and PUT turns it on");
const POSITION: Rule = (
    &["after", "since", "from", "position", "oldest", "lasteventid"],
    "give the position as ?after=, or in the header Last-Event-ID",
);
const USER: Rule = (
    &["role", "roles", "password", "removepassword"],
    "send roles, password and remove_password as JSON in the body",
);
const TOKEN: Rule = (
    &[
        "role",
        "roles",
        "database",
        "databases",
        "db",
        "valid",
        "validfor",
        "validforseconds",
        "expire",
        "expires",
        "expiresat",
        "expiresin",
        "expiry",
        "expiration",
        "ttl",
        "authorization",
        "scope",
    ],
    "send database, role and valid_for_seconds as JSON in the body",
);
const KEY: Rule = (&["idempotencykey"], "send the header Idempotency-Key to /db/NAME/query");
const EVENT_KEY: Rule = (KEY.0, "send the header Idempotency-Key");
const FILTER: Rule = (
    &[
        "kind",
        "limit",
        "query",
        "filter",
        "type",
        "types",
        "tag",
        "tags",
        "source",
        "sourcetype",
        "sourceid",
        "before",
    ],
    "the options are kind, after, before, order, limit, query, type, tag, source_type and source_id",
);
const ORDER: Rule = (
    &["order", "orderby", "sort", "sortby", "sortorder", "dir", "direction"],
    "only a page of an event log has an order: ?order=asc or ?order=desc",
);
const FORWARD: Rule = (&["asc", "ascending", "forward"], ORDER.1);
const BACKWARD: Rule = (
    &["desc", "descending", "reverse", "backward", "backwards", "newest", "latest", "last", "tail"],
    ORDER.1,
);
const CHECKPOINT_LIST: Rule = (
    &["name", "part", "log", "logs", "kind", "after", "limit"],
    "the options are after, after_part and limit",
);
/// The empty name matches any option.
const WHOLE_LOG: Rule = (&[""], "it would drop the log with all its events");
const APPEND: Rule = (
    &[
        "expected",
        "expectedversion",
        "version",
        "source",
        "nonesince",
        "after",
        "fence",
        "id",
        "tag",
        "tags",
    ],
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

pub(super) struct Options {
    known: &'static [&'static str],
    /// The other options that are refused, unless they agree with the request.
    rules: &'static [Rule],
}

pub(super) const OF_READ: Options = Options { known: &[], rules: &[AS_OF] };
pub(super) const OF_CHANGE: Options = Options { known: &[], rules: &[DRY_RUN, TURNS_ON] };
pub(super) const OF_REMOVAL: Options = Options { known: &[], rules: &[DRY_RUN, TURNS_OFF] };
pub(super) const OF_SQL: Options = Options { known: &[], rules: &[DRY_RUN, KEY, AS_OF] };
pub(super) const OF_QUERY: Options =
    Options { known: &[], rules: &[QUERY_CHECKS, DRY_RUN, KEY, AS_OF] };
pub(super) const OF_SQL_ON_MAIN: Options =
    Options { known: &[], rules: &[DRY_RUN, KEY, AS_OF, DATABASE] };
pub(super) const OF_USER: Options = Options { known: &["add", "change"], rules: &[DRY_RUN, USER] };
pub(super) const OF_TOKEN: Options = Options { known: &[], rules: &[DRY_RUN, TOKEN] };
pub(super) const OF_ARCHIVES: Options =
    Options { known: &["keep_history"], rules: &[DRY_RUN, DATABASE, ARCHIVED] };
pub(super) const OF_ARCHIVE: Options =
    Options { known: OF_ARCHIVES.known, rules: &[DRY_RUN, ARCHIVED] };
pub(super) const OF_WHOLE_DATABASE: Options =
    Options { known: &[], rules: &[DRY_RUN, TABLE_SUBSET, TARGET, AS_OF] };
pub(super) const OF_COPY: Options =
    Options { known: &[], rules: &[DRY_RUN, TABLE_SUBSET, COPY, AS_OF] };

pub(super) const OF_CHANGE_RECORDING: Options =
    Options { known: &[], rules: &[DRY_RUN, TURNS_ON, RETENTION] };
pub(super) const OF_CHANGE_STREAM: Options =
    Options { known: &["after", "lastEventId"], rules: &[POSITION, ORDER, FORWARD, BACKWARD] };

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
    rules: &[POSITION, FILTER, ORDER, FORWARD, BACKWARD],
};
pub(super) const OF_LOG_DROP: Options =
    Options { known: &["kind"], rules: &[DRY_RUN, EVENT_KEY, WHOLE_LOG] };
pub(super) const OF_CHECKPOINT_LIST: Options = Options {
    known: &["after", "after_part", "limit"],
    rules: &[CHECKPOINT_LIST, ORDER, FORWARD, BACKWARD, AS_OF],
};
pub(super) const OF_LOG_WRITE: Options =
    Options { known: &[], rules: &[DRY_RUN, EVENT_KEY, APPEND] };
pub(super) const OF_CHECKPOINT_READ: Options =
    Options { known: &["part", "log", "kind"], rules: &[CHECKPOINT] };
pub(super) const OF_CHECKPOINT_WRITE: Options =
    Options { known: OF_CHECKPOINT_READ.known, rules: &[DRY_RUN, EVENT_KEY, CHECKPOINT] };
pub(super) const OF_LEASE: Options = Options { known: &[], rules: &[DRY_RUN, EVENT_KEY, LEASE] };

/// Returns each name with its value, which may be empty.
pub(super) fn all(uri: &Uri) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

/// Reads the option `key`. A missing option means no, and one without a value means yes. An
/// unclear option is refused: it never counts as yes.
pub(super) fn flag(uri: &Uri, key: &str) -> Result<bool, Problem> {
    let refuse = |why: &str| Problem::bad_request(format!("the option {key} {why}"));

    let mut found = None;
    for (_, value) in pairs(uri.query().unwrap_or_default()).filter(|(name, _)| name == key) {
        let is_on = parse_switch(&value).ok_or_else(|| refuse("must be true or false"))?;
        if found.replace(is_on) == Some(!is_on) {
            return Err(refuse("is both true and false"));
        }
    }
    Ok(found.unwrap_or(false))
}

/// Like [`all`], but a name alone has the value `true`. `name=` stays empty: it may come from an
/// unset shell variable.
fn pairs(query: &str) -> impl Iterator<Item = (Cow<'_, str>, Cow<'_, str>)> {
    query.split('&').filter_map(|pair| {
        let (name, value) = form_urlencoded::parse(pair.as_bytes()).next()?;
        Some((name, if pair.contains('=') { value } else { "true".into() }))
    })
}

/// Returns a name as a [`Rule`] spells it.
fn normalized(name: &str) -> String {
    name.to_ascii_lowercase().chars().filter(char::is_ascii_alphanumeric).collect()
}

/// Returns whether a switch such as `disabled=no` means "on".
fn asks_for_on(name: &str, value: &str) -> Option<bool> {
    let is_negated = matches!(name, "disable" | "disabled" | "off");
    parse_switch(value).map(|is_set| is_set != is_negated)
}

/// For a route that takes no body: fails unless `body` is empty, or repeats what the method and the
/// path say. Some clients always send JSON.
pub(super) fn check_no_body(head: &Parts, body: &[u8]) -> Result<(), Problem> {
    // A longer body is content, and is not worth parsing.
    const BYTES_MAX: usize = 4096;

    let body = body.trim_ascii();
    if body.len() <= BYTES_MAX && body_agrees(head, &String::from_utf8_lossy(body)) {
        return Ok(());
    }
    let why = "this request takes no body, and nothing was done: check its method and its path \
               in /openapi.json";
    Err(Problem::bad_request(why))
}

fn body_agrees(head: &Parts, body: &str) -> bool {
    let turns_on = head.method != Method::DELETE;
    let is_in_path = |word: &str| head.uri.path().split('/').skip(1).any(|part| part == word);
    let agrees = |name: &str, value: &str| match normalized(name).as_str() {
        "name" | "database" | "db" | "id" => is_in_path(value),
        name if DRY_RUN.0.contains(&name) => parse_switch(value) == Some(false),
        name if SWITCHES.contains(&name) || matches!(name, "on" | "value") || is_in_path(name) => {
            asks_for_on(name, value) == Some(turns_on)
        }
        _ => false,
    };
    let field_agrees = |name: &str, value: &Value| match value {
        Value::Null => true,
        Value::String(text) => agrees(name, text),
        other => agrees(name, &other.to_string()),
    };

    match serde_json::from_str::<Value>(body) {
        Ok(Value::Object(fields)) => fields.iter().all(|(name, value)| field_agrees(name, value)),
        Ok(Value::Array(items)) => items.is_empty(),
        Ok(value) => value.as_str() == Some("") || field_agrees("value", &value),
        Err(_) => pairs(body).all(|(name, value)| agrees(&name, &value)),
    }
}

impl Options {
    /// Fails if the URL has an option that the route would ignore to the client's harm.
    pub(super) fn check(&self, uri: &Uri) -> Result<(), Problem> {
        let given = pairs(uri.query().unwrap_or_default());
        for (name, value) in given.filter(|(name, _)| !self.known.contains(&name.as_ref())) {
            let normalized = normalized(&name);
            let is_broken = |rule: &&Rule| {
                let is_named = rule.0.iter().any(|word| word.is_empty() || *word == normalized);
                is_named && !option_agrees(**rule, &normalized, &value.to_ascii_lowercase())
            };
            if let Some((_, advice)) = self.rules.iter().find(is_broken) {
                let name = name.escape_debug();
                let why =
                    format!("this request has no option {name}, and nothing was done: {advice}");
                return Err(Problem::bad_request(why));
            }
        }
        Ok(())
    }
}

/// True for an option of `rule` that asks for what the request does anyway.
fn option_agrees(rule: Rule, name: &str, value: &str) -> bool {
    match rule {
        TURNS_ON => asks_for_on(name, value) == Some(true),
        TURNS_OFF => asks_for_on(name, value) == Some(false),
        ORDER => value.is_empty() || OLDEST_FIRST.contains(&value),
        FORWARD => parse_switch(value) != Some(false),
        BACKWARD => value.is_empty() || parse_switch(value) == Some(false),
        AS_OF => matches!(value, "" | "now" | "latest"),
        _ => DRY_RUN.0.contains(&name) && parse_switch(value) == Some(false),
    }
}
