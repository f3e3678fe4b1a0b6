//! A database for each test (feature `testing`).
//!
//! [`TestNode`] starts the program `quire` in a temporary directory. So a test runs on the real
//! engine, and shares nothing with other tests.
//!
//! ```no_run
//! use quire_client::testing::TestNode;
//!
//! # #[tokio::main] async fn main() -> Result<(), quire_client::DriverError> {
//! let node = TestNode::start()?;
//! let shop = node.database("shop")?;
//! shop.execute("CREATE TABLE item(name TEXT)", ()).await?;
//! # Ok(()) }
//! ```

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use crate::{Database, DriverError};

const START_MAX: Duration = Duration::from_secs(60);
const START_POLL: Duration = Duration::from_millis(5);

/// A cluster of one node, which listens on a Unix socket. Dropping it stops the node and removes
/// its data.
#[derive(Debug)]
pub struct TestNode {
    process: Child,
    dir: TempDir,
}

impl TestNode {
    /// Starts the program that the variable `QUIRE_BIN` names, or else `quire` from the `PATH`.
    ///
    /// # Errors
    ///
    /// [`DriverError::Invalid`]: the program is missing, or the node does not start.
    pub fn start() -> Result<TestNode, DriverError> {
        TestNode::start_program(std::env::var_os("QUIRE_BIN").unwrap_or_else(|| "quire".into()))
    }

    /// Like [`TestNode::start`], with the path of the program.
    pub fn start_program(program: impl Into<OsString>) -> Result<TestNode, DriverError> {
        let program = program.into();
        let mut node = TestNode::spawn(&program).map_err(|error| {
            DriverError::Invalid(format!(
                "cannot start {}: {error}; install quire, or name it in QUIRE_BIN",
                program.display()
            ))
        })?;
        node.wait_for_socket()?;
        Ok(node)
    }

    fn spawn(program: &OsString) -> io::Result<TestNode> {
        let dir = tempfile::Builder::new().prefix("quire").tempdir()?;
        let mut command = Command::new(program);
        command.args(["serve", "--bootstrap", "--dir"]).arg(dir.path().join("data"));
        command.arg("--address").arg(socket(&dir));

        // The settings of a developer's own cluster must not reach this node.
        for (name, _) in std::env::vars_os() {
            if name.as_encoded_bytes().starts_with(b"QUIRE_") {
                command.env_remove(name);
            }
        }
        let log = File::create(dir.path().join("log"))?;
        let process = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn()?;
        Ok(TestNode { process, dir })
    }

    fn wait_for_socket(&mut self) -> Result<(), DriverError> {
        let deadline = Instant::now() + START_MAX;
        while UnixStream::connect(socket(&self.dir)).is_err() {
            let is_running = matches!(self.process.try_wait(), Ok(None));
            if !is_running || Instant::now() > deadline {
                let text = format!("the node did not start: {}", self.log().trim_end());
                return Err(DriverError::Invalid(text));
            }
            std::thread::sleep(START_POLL);
        }
        Ok(())
    }

    /// Returns the URL of a database on this node, for the program under test. Its first use
    /// creates the database.
    pub fn url(&self, database: &str) -> String {
        format!("quire://{}/{database}", socket(&self.dir).display())
    }

    /// Returns a handle on the database at [`TestNode::url`]. Keep the node while you use it.
    pub fn database(&self, name: &str) -> Result<Database, DriverError> {
        Database::connect(&self.url(name))
    }

    /// Returns what the node has logged so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }
}

fn socket(dir: &TempDir) -> PathBuf {
    dir.path().join("socket")
}

impl Drop for TestNode {
    fn drop(&mut self) {
        // Both fail only if the node has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
