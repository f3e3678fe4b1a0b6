//! How a command reaches a cluster with access control: with a token and TLS, or through the
//! control socket of a node on this machine.
//!
//! *Invariant*: a token comes only from a file, so it never shows in a list of processes.

use std::io;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use anyhow::Context as _;
use clap::Args;
use futures::future::BoxFuture;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use quire_base::text::is_invisible;
use quire_client::{Dial, Options, Stream, TlsDial};
use quire_config::local::{CONTROL_SOCKET, TUNNEL, connect_control};

use super::process::{CommandError, note};

/// Address that stands for the node of the control socket.
pub(crate) const THIS_NODE: &str = "unix:control.sock";

/// Data directories in which a command looks for a control socket, after `$QUIRE_DATA_DIR`.
const USUAL_DIRS: [&str; 2] = ["data", "/var/lib/quire"];

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Access")]
pub struct CredentialArgs {
    /// File with the token of a user
    #[arg(long, global = true, value_name = "FILE", env = "QUIRE_TOKEN_FILE")]
    token_file: Option<PathBuf>,
    /// Use TLS, and trust the CAs in this file (`quire cert ca` prints the cluster's)
    #[arg(long, global = true, value_name = "FILE", env = "QUIRE_CA_FILE")]
    ca_file: Option<PathBuf>,
    /// Be an admin through the node with this data directory [default, if no server or token is
    /// given: $QUIRE_DATA_DIR, ./data or /var/lib/quire, if a node runs there]
    #[arg(long, global = true, value_name = "DIR", env = "QUIRE_CONTROL")]
    #[arg(conflicts_with_all = ["token_file", "ca_file"])]
    control: Option<PathBuf>,
}

#[derive(Default)]
struct Credentials {
    token: Option<String>,
    dial: Option<Arc<dyn Dial>>,
    /// The data directory that the user has named, if `dial` uses its control socket.
    control: Option<PathBuf>,
}

static GIVEN: OnceLock<Credentials> = OnceLock::new();

/// The control socket that the command has found by itself, and its directory.
static FOUND: OnceLock<Option<(Arc<dyn Dial>, PathBuf)>> = OnceLock::new();

impl CredentialArgs {
    /// Reads the files, for all clients of this process.
    pub fn load(&self) -> Result<(), CommandError> {
        let wrong = |path: &Path, why: &dyn std::fmt::Display| {
            CommandError::Usage(format!("{}: {why}", path.display()))
        };
        let read =
            |path: &Path| quire_base::text::read_lines(path).map_err(|error| wrong(path, &error));
        let token = |path| only_token(&read(path)?).map_err(|why| wrong(path, &why));
        let token = self.token_file.as_deref().map(token).transpose()?;
        // A cluster without access control accepts an empty token.
        if let (Some(path), Some("")) = (&self.token_file, token.as_deref()) {
            note(format_args!("warning: {} has no token", path.display()));
        }
        let dial: Option<Arc<dyn Dial>> = match (&self.control, &self.ca_file) {
            (Some(dir), _) => Some(ControlDial::at(dir).map_err(|error| {
                wrong(dir, &format_args!("no node's control socket can be used there ({error})"))
            })?),
            (None, Some(path)) => {
                let dial = TlsDial::new(read(path)?.as_bytes(), None);
                Some(Arc::new(dial.map_err(|error| wrong(path, &error))?))
            }
            (None, None) => None,
        };
        GIVEN.get_or_init(|| Credentials { token, dial, control: self.control.clone() });
        Ok(())
    }
}

/// Returns the token in a file's text. The error never shows the text.
fn only_token(text: &str) -> Result<String, String> {
    let text = text.replace(is_invisible, "");
    let token = text.trim();
    let Some(at) = token.find(|c: char| !c.is_ascii_graphic() || "\"'=".contains(c)) else {
        return Ok(token.to_owned());
    };
    let line = text.trim_end().lines().count() + 1 - token[at..].trim_start().lines().count();
    Err(format!("line {line}: write only the token, in one line, without quotes or a name"))
}

/// Reads a password's file. Blanks belong to the password. Invisible characters around it and
/// blank lines after it do not.
pub(crate) fn read_password(path: &Path) -> anyhow::Result<String> {
    let name = path.display();
    let text = quire_base::text::read(path).with_context(|| name.to_string())?;
    let visible = text.trim_end_matches(|c: char| c.is_whitespace() || is_invisible(c)).len();
    let end = text[visible..].find(['\r', '\n']).map_or(text.len(), |at| visible + at);
    let password = text[..end].trim_matches(is_invisible);
    if password.contains(['\r', '\n']) {
        note(format_args!("warning: {name}: the password includes the lines after line 1"));
    } else if password.trim() != password {
        note(format_args!("warning: {name}: the password includes the outer blanks of line 1"));
    }
    Ok(password.to_owned())
}

/// True if a command without `--server` goes through a control socket. Looks for one if the user
/// has given no credentials.
pub(crate) fn uses_control_socket() -> bool {
    let given = GIVEN.get_or_init(Credentials::default);
    let find = || {
        let named = std::env::var_os("QUIRE_DATA_DIR").map(PathBuf::from);
        // These variables name this machine's node. A usual directory may belong to another one.
        let has_address =
            ["QUIRE_ADDRESS", "QUIRE_CLUSTER"].iter().any(|name| std::env::var_os(name).is_some());
        let usual = USUAL_DIRS.map(PathBuf::from).into_iter().filter(|_| !has_address);
        let mut dirs = named.into_iter().chain(usual);
        dirs.find_map(|dir| Some((ControlDial::at(&dir).ok()?, dir)))
    };
    given.control.is_some()
        || given.token.is_none() && given.dial.is_none() && FOUND.get_or_init(find).is_some()
}

/// Returns the data directory in which [`uses_control_socket`] has found a control socket.
pub(crate) fn found_dir() -> Option<&'static Path> {
    Some(&FOUND.get()?.as_ref()?.1)
}

/// Returns the data directory of this machine's node, if the command knows one.
pub(crate) fn data_dir() -> Option<PathBuf> {
    let named = GIVEN.get().and_then(|given| given.control.as_deref());
    let in_use = named.or(found_dir()).map(Path::to_owned);
    in_use.or_else(|| std::env::var_os("QUIRE_DATA_DIR").map(PathBuf::from))
}

/// Adds the credentials to a client's options.
pub fn apply(options: Options) -> Options {
    let given = GIVEN.get_or_init(Credentials::default);
    let dial = given.dial.as_ref().or(FOUND.get().and_then(|found| Some(&found.as_ref()?.0)));
    Options { token: given.token.clone(), dial: dial.cloned().unwrap_or(options.dial), ..options }
}

/// Reaches every member through the control socket of one of them.
struct ControlDial(PathBuf);

impl ControlDial {
    /// Fails unless a node listens at the control socket of `dir`.
    fn at(dir: &Path) -> io::Result<Arc<dyn Dial>> {
        let socket = dir.join(CONTROL_SOCKET);
        if !std::fs::metadata(&socket)?.file_type().is_socket() {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        match std::os::unix::net::UnixStream::connect(&socket) {
            // A path too long for a socket fails here, but `connect_control` handles it.
            Err(error) if error.kind() != io::ErrorKind::InvalidInput => Err(error),
            _ => Ok(Arc::new(ControlDial(socket))),
        }
    }
}

impl Dial for ControlDial {
    fn dial<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Stream>>> {
        Box::pin(async move {
            let mut stream = connect_control(&self.0).await?;
            if address != THIS_NODE {
                let length = u8::try_from(address.len()).map_err(io::Error::other)?;
                stream.write_all(&[&TUNNEL[..], &[length], address.as_bytes()].concat()).await?;
                let why = "the node of the control socket cannot reach this member";
                stream.read_u8().await.map_err(|_| io::Error::other(why))?;
            }
            Ok(Box::new(stream) as Box<dyn Stream>)
        })
    }

    /// The socket is local, and the members of a secure cluster use TLS.
    fn is_encrypted(&self) -> bool {
        true
    }

    fn has_relay(&self) -> bool {
        true
    }
}
