//! Decides which `QUIRE_` variables are meant as settings. Others use the prefix too: a deployment
//! has its `QUIRE_VERSION`, and Kubernetes sets `QUIRE_CLIENT_PORT` for a Service `quire-client`.
//!
//! *Invariant*: a variable can stop a node only if it resembles a setting.

use strsim::osa_distance;

use crate::layers::SETTINGS;
use quire_base::planted;

const PREFIX: &str = "QUIRE_";

/// The container image sets this variable. See
/// [`Config::in_container`](crate::Config::in_container).
pub const IN_CONTAINER: &str = "QUIRE_IN_CONTAINER";

/// The image sets this variable to [`VOLUME`].
pub const DATA_DIR: &str = "QUIRE_DATA_DIR";

/// Default data directory in the image.
pub const VOLUME: &str = "/data";

/// Variables that the command line reads itself.
const CLI_VARIABLES: [&str; 8] = [
    "QUIRE_CONFIG",
    "QUIRE_SERVER",
    "QUIRE_TOKEN_FILE",
    "QUIRE_CA_FILE",
    "QUIRE_CONTROL",
    "QUIRE_IDENTITY",
    "QUIRE_HISTORY",
    IN_CONTAINER,
];

/// Returns the key that a variable names, if it is meant as a setting. The key may be misspelt.
pub(crate) fn key_of(name: &str) -> Option<String> {
    let key = name.strip_prefix(PREFIX)?.to_ascii_lowercase().replace("__", ".");
    let is_meant = if name == planted::VARIABLE {
        // A build that cannot plant the bug must refuse it, or its test would prove nothing.
        !cfg!(feature = "planted")
    } else {
        !CLI_VARIABLES.contains(&name)
            && (SETTINGS.iter().any(|(known, _)| resembles(&key, known))
                || is_typo_of(&key, "config"))
    };
    is_meant.then_some(key)
}

/// Parses a boolean such as `on` or `0`, in any letter case.
pub fn parse_bool(text: &str) -> Option<bool> {
    quire_base::text::parse_switch(text.trim())
}

/// True for a variable that has Quire's prefix, but no effect.
pub fn is_ignored(name: &str) -> bool {
    name.starts_with(PREFIX) && !CLI_VARIABLES.contains(&name) && key_of(name).is_none()
}

fn resembles(key: &str, known: &str) -> bool {
    // Such as `secret` for `secret_file`, or `heartbeat` without its section.
    let lacks_end = known.strip_prefix(key).is_some_and(|end| end.starts_with(['_', '.']));
    let lacks_section = known.split_once('.').is_some_and(|(_, name)| name == key);

    let sections = key.split_once('.').zip(known.split_once('.'));
    let is_in_section = sections.is_some_and(|((given, _), (known, _))| is_typo_of(given, known));
    lacks_end || lacks_section || is_in_section || is_typo_of(key, known)
}

/// Separators do not count. A short word allows fewer typos: `uid` and `ip` do not mean `id`.
fn is_typo_of(given: &str, known: &str) -> bool {
    let [given, known] = [given, known].map(|text| text.replace(['_', '.'], ""));
    osa_distance(&given, &known) <= (known.len() / 3).min(2)
}
