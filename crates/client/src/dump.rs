//! Downloads a database as one stream, which may be larger than memory.
//!
//! A dump takes long, so it uses its own connection outside the pool. Dumps work with dqlite
//! servers too.
//!
//! *Invariant*: [`Dump::piece`] returns `None` only after its pieces add up to [`Dump::bytes`]
//! bytes. If the download ends early, it returns an error.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use super::Client;
use super::address::Stream;
use super::attempt::{AttemptError, Effect, classify_failure, unexpected};
use super::background::callers_runtime;
use super::call::Target;
use super::connection::open_stream;
use super::error::{Attempt, DriverError, Outcome};
use super::leader::Backoff;
use crate::wire::{
    FilesDecoder, FilesPiece, FrameDecoder, Handshake, Header, Request, Response, WireError,
    response,
};

const READ_BYTES: usize = 64 << 10;

/// Maximum size of an error answer.
const FAILURE_BYTES_MAX: usize = 1 << 20;

/// Download of one version of a database.
pub struct Dump {
    stream: Box<dyn Stream>,
    decoder: FilesDecoder,
    bytes: u64,
    /// Time limit of each read from `stream`.
    read_timeout: Duration,
}

debug_fields!(Dump { bytes });

impl Client {
    /// Downloads a consistent copy of a database. A client of one member ([`Client::at`]) may get
    /// older data than the leader has.
    pub async fn dump(&self, database: &str) -> Result<Dump, DriverError> {
        callers_runtime()?;
        let options = &self.inner.options;
        let deadline = Instant::now() + options.call_timeout;
        let mut backoff = Backoff::new(options);
        loop {
            let address = match &self.inner.target {
                Target::Leader(leaders) => leaders.find(deadline).await?,
                Target::Member(address) => address.clone(),
            };
            let outcome = match self.begin(&address, database, deadline).await {
                Ok(dump) => return Ok(dump),
                Err(AttemptError::Fail(error)) => return Err(error),
                Err(AttemptError::Again(outcome)) => outcome,
            };
            let Target::Leader(leaders) = &self.inner.target else {
                let attempt = Attempt { address: address.to_string(), outcome };
                return Err(DriverError::Member { attempt });
            };
            leaders.demote(&address, outcome);
            if !backoff.wait(deadline).await {
                return Err(leaders.no_leader());
            }
        }
    }

    async fn begin(
        &self,
        address: &str,
        database: &str,
        deadline: Instant,
    ) -> Result<Dump, AttemptError> {
        let options = &self.inner.options;
        let dialled = deadline.min(Instant::now() + options.dial_timeout);
        let stream = open_stream(&*options.dial, address, dialled);
        let stream = stream.await.map_err(AttemptError::Again)?;
        let asked = Instant::now();
        let begun = timeout_at(deadline, Dump::begin(stream, database, options.call_timeout));
        let late = |_| AttemptError::Again(Outcome::TimedOut(asked.elapsed()));
        begun.await.map_err(late)?
    }
}

impl Dump {
    /// Sends the request and reads the answer up to the database's first byte.
    async fn begin(
        mut stream: Box<dyn Stream>,
        database: &str,
        patience: Duration,
    ) -> Result<Dump, AttemptError> {
        let broke = |error: std::io::Error| AttemptError::Again(Outcome::Broke(error.to_string()));
        let wrong = |_: WireError| AttemptError::Fail(unexpected("its files"));
        let mut out = BytesMut::from(&Handshake::Current.bytes()[..]);
        let request = Request::Dump { name: database.into() };
        request.encode(&mut out).map_err(wrong)?;
        stream.write_all(&out).await.map_err(broke)?;
        stream.flush().await.map_err(broke)?;
        let mut header = [0; Header::BYTES];
        stream.read_exact(&mut header).await.map_err(broke)?;
        let header = Header::from_bytes(header);
        if header.kind != response::kind::FILES {
            return Err(refusal(&mut *stream, header).await);
        }
        let decoder = FilesDecoder::new(header).map_err(wrong)?;
        let mut dump = Dump { stream, decoder, bytes: 0, read_timeout: patience };
        match dump.next().await.map_err(AttemptError::Fail)? {
            FilesPiece::File { size, .. } => dump.bytes = size,
            _ => return Err(AttemptError::Fail(unexpected("no file"))),
        }
        Ok(dump)
    }

    /// Returns the size of the database.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the next bytes of the database, or `None` at its end. After an error the copy is
    /// incomplete, and the caller must discard it.
    pub async fn piece(&mut self) -> Result<Option<Bytes>, DriverError> {
        match self.next().await? {
            FilesPiece::Content(bytes) => Ok(Some(bytes)),
            FilesPiece::End => Ok(None),
            FilesPiece::File { size: 0, .. } => self.end().await,
            FilesPiece::File { name, .. } => {
                let what = format!(
                    "the server sent {name} with the database: without it the copy is not whole"
                );
                Err(DriverError::Invalid(what))
            }
        }
    }

    /// Checks that the answer ends here. A dump has two files: the database, then an empty WAL
    /// file.
    async fn end(&mut self) -> Result<Option<Bytes>, DriverError> {
        match self.next().await? {
            FilesPiece::End => Ok(None),
            _ => Err(unexpected("files that belong to no database")),
        }
    }

    async fn next(&mut self) -> Result<FilesPiece, DriverError> {
        callers_runtime()?;
        let broken = |cause: String| DriverError::StreamBroken { cause };
        loop {
            let piece = self.decoder.next_piece().map_err(|error| broken(error.to_string()))?;
            if let Some(piece) = piece {
                return Ok(piece);
            }
            let space = self.decoder.space();
            space.reserve(READ_BYTES);
            let deadline = Instant::now() + self.read_timeout;
            match timeout_at(deadline, self.stream.read_buf(space)).await {
                Ok(Ok(0)) => return Err(broken("the server closed the connection".to_owned())),
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Err(broken(error.to_string())),
                Err(_) => return Err(broken("the server sends nothing more".to_owned())),
            }
        }
    }
}

/// Reads the error that a server sends instead of files.
async fn refusal(stream: &mut dyn Stream, header: Header) -> AttemptError {
    let mut decoder = FrameDecoder::new(FAILURE_BYTES_MAX);
    decoder.push(&header.to_bytes());
    loop {
        match decoder.next_frame() {
            Ok(Some(frame)) => {
                return match Response::decode(&frame) {
                    Ok(Response::Failure { code, message }) => {
                        classify_failure(Effect::Read, code, &message)
                    }
                    _ => AttemptError::Fail(unexpected("no files")),
                };
            }
            Ok(None) => {}
            Err(error) => return AttemptError::Again(Outcome::Broke(error.to_string())),
        }
        match stream.read_buf(decoder.space()).await {
            Ok(0) => {
                return AttemptError::Again(Outcome::Broke("it closed the connection".to_owned()));
            }
            Ok(_) => {}
            Err(error) => return AttemptError::Again(Outcome::Broke(error.to_string())),
        }
    }
}
