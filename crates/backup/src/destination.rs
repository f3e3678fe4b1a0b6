//! A destination as text. One directory has many spellings, such as `/b`, `/b/` and a link to it.

use std::os::unix::fs::MetadataExt as _;
use std::time::Duration;

use super::threads::blocking;

/// Time limit for looking at directories. A network disk may hang.
const STAT_MAX: Duration = Duration::from_secs(5);

/// Returns a destination without repeated and final slashes, and without `.` parts.
pub fn normalize(text: &str) -> String {
    let (start, path) = match (text.strip_prefix("s3://"), text.strip_prefix('/')) {
        (Some(path), _) => ("s3://", path),
        (_, Some(path)) => ("/", path),
        _ => return text.to_owned(),
    };
    let parts: Vec<&str> = path.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    format!("{start}{}", parts.join("/"))
}

/// Returns for each of `others` whether it is the same destination as `text`. Links, `..` and
/// mounts are followed as this machine sees them.
pub async fn find_same(text: &str, others: Vec<String>) -> Vec<bool> {
    let text = normalize(text);
    let by_text: Vec<bool> = others.iter().map(|other| normalize(other) == text).collect();
    let compare = blocking(move || {
        let identity = |path: &str| {
            let found = path.starts_with('/').then(|| std::fs::metadata(path).ok()).flatten();
            found.map(|it| (it.dev(), it.ino()))
        };
        let own = identity(&text);
        let is_same = |it: &String| normalize(it) == text || own.is_some() && identity(it) == own;
        Ok(others.iter().map(is_same).collect())
    });
    tokio::time::timeout(STAT_MAX, compare).await.ok().and_then(Result::ok).unwrap_or(by_text)
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_destination_has_one_plain_spelling() {
        for (text, normalize) in [
            ("//x/./bk//", "/x/bk"),
            ("/", "/"),
            ("/x/../bk", "/x/../bk"),
            ("s3://b//q/", "s3://b/q"),
            ("s3://b/", "s3://b"),
            ("x//bk", "x//bk"),
        ] {
            assert_eq!(super::normalize(text), normalize);
        }
    }
}
