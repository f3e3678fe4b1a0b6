//! Options of a URL. Most that a route does not have are harmless, such as a cache buster, and are
//! ignored. Others show that the client expects an effect, such as `?keep=7d` or `?dry_run`.
//!
//! *Invariant*: an unknown option is refused only if ignoring it would change or lose data.

use hyper::http::{Method, Uri};

use super::problem::Problem;

/// Words that a client may have meant, in lower case and without separators, and the advice.
type Rule = (&'static [&'static str], &'static str);

const TRIAL: Rule = (&["dryrun", "readonly"], "each request is executed with the caller's role");
const KEPT: Rule = (
    &["keep", "retention", "seconds", "bytes"],
    "send keep_seconds and keep_bytes as JSON in the body",
);
const ARCHIVED: Rule = (&["keep", "except"], "send keep_seconds and except as JSON in the body");
const POSITION: Rule = (
    &["after", "since", "from", "position", "oldest", "lasteventid"],
    "give the position as ?after=, or in the header Last-Event-ID",
);
const USER: Rule = (
    &["role", "password", "removepassword"],
    "send roles, password and remove_password as JSON in the body",
);
const TOKEN: Rule = (
    &["role", "database", "db", "valid", "expire", "ttl"],
    "send database, role and valid_for_seconds as JSON in the body",
);
const KEY: Rule = (&["idempotencykey"], "send the header Idempotency-Key to /db/NAME/query");
const EVENT_KEY: Rule = (KEY.0, "send the header Idempotency-Key");
const FILTER: Rule = (
    &["kind", "limit", "query", "filter", "type", "tag", "tags", "source", "before", "backward"],
    "the options are kind, after, limit, query, type, tag, source_type and source_id",
);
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

/// Options of a read of a log.
const READ_OPTIONS: &[&str] =
    &["kind", "after", "lastEventId", "limit", "query", "type", "tag", "source_type", "source_id"];

/// Returns each name with its value, which may be empty.
pub(super) fn all(uri: &Uri) -> impl Iterator<Item = (&str, &str)> {
    uri.query().unwrap_or_default().split('&').map(|it| it.split_once('=').unwrap_or((it, "")))
}

/// Reads the option `key`. A missing option means no, and one without a value means yes. An
/// unclear option is refused: it never counts as yes.
pub(super) fn flag(uri: &Uri, key: &str) -> Result<bool, Problem> {
    let refuse = |why: &str| Problem::bad("BAD_REQUEST", format!("the option {key} {why}"));
    let mut found = None;
    for (_, value) in all(uri).filter(|(name, _)| *name == key) {
        let is_on = match value.to_ascii_lowercase().as_str() {
            // `key=` is what a variable without a value leaves.
            "" if uri.query().is_some_and(|all| all.split('&').any(|it| it == key)) => true,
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

/// Fails if the request has an option that its route would ignore to the client's harm.
pub(super) fn check(method: &Method, uri: &Uri) -> Result<(), Problem> {
    let Some(query) = uri.query() else { return Ok(()) };
    let path: Vec<&str> = uri.path().split('/').skip(1).collect();
    let (known, rules): (&[&str], &[Rule]) = match (method.as_str(), &path[..]) {
        ("GET", ["db", _, "changes"]) => (&["after", "lastEventId"], &[POSITION]),
        ("GET", ["db", _, "logs", _]) => (READ_OPTIONS, &[POSITION, FILTER]),
        ("GET", ["db", _, "checkpoints", _]) => (&["part", "log", "kind"], &[CHECKPOINT]),
        ("GET" | "HEAD", _) => return Ok(()),
        ("PUT", ["db", _, "changes"]) => (&[], &[TRIAL, KEPT]),
        (_, ["archives"]) => (&["keep_history"], &[TRIAL, DATABASE, ARCHIVED]),
        (_, ["db", _, "logs", _]) => (&[], &[TRIAL, EVENT_KEY, APPEND]),
        (_, ["db", _, "checkpoints", _]) => {
            (&["part", "log", "kind"], &[TRIAL, EVENT_KEY, CHECKPOINT])
        }
        (_, ["db", _, "leases", _]) => (&[], &[TRIAL, EVENT_KEY, LEASE]),
        ("PUT", ["users", _]) => (&[], &[TRIAL, USER]),
        ("POST", ["users", _, "tokens"]) => (&[], &[TRIAL, TOKEN]),
        ("POST", ["v1" | "v2" | "v3", _]) => (&[], &[TRIAL, KEY, DATABASE]),
        ("POST", ["db", ..]) => (&[], &[TRIAL, KEY]),
        _ => (&[], &[TRIAL]),
    };
    let names = query.split('&').map(|pair| pair.split_once('=').map_or(pair, |(name, _)| name));
    for name in names.filter(|name| !known.contains(name)) {
        let letters = name.bytes().filter(u8::is_ascii_alphanumeric);
        let letters: Vec<u8> = letters.map(|letter| letter.to_ascii_lowercase()).collect();
        let is_meant = |word: &&str| resembles(&letters, word.as_bytes());
        if let Some((_, advice)) = rules.iter().find(|(words, _)| words.iter().any(is_meant)) {
            let why = format!("this request has no option {name}, and nothing was done: {advice}");
            return Err(Problem::bad("BAD_REQUEST", why));
        }
    }
    Ok(())
}

/// True if `name` begins with `word`, or differs from it by one typing error. A short word must
/// match exactly.
fn resembles(name: &[u8], word: &[u8]) -> bool {
    if word.len() < 4 {
        return name == word;
    }
    let same = name.iter().zip(word).take_while(|(left, right)| left == right).count();
    match (&name[same..], &word[same..]) {
        (_, []) | ([], [_]) => true,
        (name @ [first, rest @ ..], word @ [wanted, wanted_rest @ ..]) => {
            let is_swapped = rest.first() == Some(wanted)
                && wanted_rest.first() == Some(first)
                && rest.get(1..) == wanted_rest.get(1..);
            is_swapped || rest == wanted_rest || rest == word || name == wanted_rest
        }
        _ => false,
    }
}
