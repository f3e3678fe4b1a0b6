//! Adds the process's user and the file's owner to a "permission denied" error. In a container,
//! both differ from the user who reads the error.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Adds the user and the owner to a denial of `path`. Any other error stays as it is.
pub fn explain(path: impl AsRef<Path>) -> impl Fn(io::Error) -> io::Error {
    move |error| match error.kind() {
        io::ErrorKind::PermissionDenied => {
            let owners = owners(path.as_ref()).unwrap_or_default();
            io::Error::new(error.kind(), format!("{error}{owners}"))
        }
        _ => error,
    }
}

/// Describes the file, or else its nearest ancestor that this process can stat.
fn owners(path: &Path) -> Option<String> {
    let path = std::path::absolute(path).ok()?;
    let (obstacle, about) = path.ancestors().find_map(|it| Some((it, it.metadata().ok()?)))?;
    let user = rustix::process::geteuid().as_raw();
    let obstacle = obstacle.display();
    let owner = about.uid();
    let mode = about.mode() & 0o7777;
    Some(format!(
        ": this process runs as user {user}, and {obstacle} belongs to user {owner}, with mode {mode:04o}"
    ))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_denial_names_the_nearest_entry_that_exists() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::set_permissions(&dir, std::fs::Permissions::from_mode(0o750)).unwrap();
        let explained = |kind| explain(dir.path().join("a/b"))(io::Error::new(kind, "no"));

        let user = rustix::process::geteuid().as_raw();
        let shown = dir.path().display();
        let denial = explained(io::ErrorKind::PermissionDenied);
        let expected = format!(
            "no: this process runs as user {user}, and {shown} belongs to user {user}, with mode 0750"
        );
        assert_eq!(
            (denial.kind(), denial.to_string()),
            (io::ErrorKind::PermissionDenied, expected)
        );
        assert_eq!(explained(io::ErrorKind::NotFound).to_string(), "no");
    }
}
