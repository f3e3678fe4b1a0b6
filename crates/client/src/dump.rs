//! Downloads a database as one stream, which may be larger than memory.
//!
//! A dump takes long, so it uses its own connection outside the pool. Dumps work with dqlite
//! servers too.
//!
//! *Invariant*: [`Dump::piece`] returns `None` only after its pieces add up to [`Dump::bytes`]
//! bytes. If the download ends early, it returns an error.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};

use super::Client;
use super::error::{DriverError, Outcome};
use super::retry::attempt::{AttemptError, CallEffect, broke, classify_failure, unexpected};
use super::transport::address::Stream;
use super::transport::background::callers_runtime;
use super::transport::leader::Backoff;
use super::transport::leader::frozen::{FROZEN, unless_frozen};
use crate::wire::response::Digest;
use crate::wire::{
    FilesDecoder, FilesPiece, FrameDecoder, Header, Request, Response, WireError, response,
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

/// A download, with the digest that the server has sent before it.
type DumpWithDigest = (Dump, Option<Digest>);

impl Client {
    /// Downloads a consistent copy of a database. A client of one member ([`Client::at`]) may get
    /// older data than the leader has.
    pub async fn dump(&self, database: &str) -> Result<Dump, DriverError> {
        Ok(self.download(&Request::Dump { name: database.into() }).await?.0)
    }

    /// Downloads a copy like [`Client::dump`], and also returns the version and the digest of that
    /// copy. Does not work with dqlite servers.
    pub async fn backup(&self, database: &str) -> Result<(Dump, Digest), DriverError> {
        let (dump, digest) = self.download(&Request::Backup { name: database.into() }).await?;
        Ok((dump, digest.ok_or_else(|| unexpected("no digest"))?))
    }

    async fn download(&self, request: &Request) -> Result<DumpWithDigest, DriverError> {
        callers_runtime()?;
        let options = &self.inner.options;
        let deadline = Instant::now() + options.call_timeout;
        let mut backoff = Backoff::new(options);
        loop {
            let address = self.inner.target.address(deadline).await?;
            let (leaders, now) = (self.inner.target.leaders(), Instant::now());
            let begun = Box::pin(self.begin(&address, request, deadline));
            let outcome = match unless_frozen(leaders, &address, now, begun).await {
                Some(Ok(dump)) => return Ok(dump),
                Some(Err(AttemptError::Fail(error))) => return Err(error),
                Some(Err(AttemptError::Again(outcome))) => outcome,
                None => Outcome::Broke(FROZEN.to_owned()),
            };
            self.inner.target.wait_for_retry(&address, outcome, &mut backoff, deadline).await?;
        }
    }

    async fn begin(
        &self,
        address: &Arc<str>,
        request: &Request,
        deadline: Instant,
    ) -> Result<DumpWithDigest, AttemptError> {
        let options = &self.inner.options;
        let stream = self.inner.open(address, false, false, deadline).await?.into_stream();
        let asked = Instant::now();
        let begun = timeout_at(deadline, Dump::begin(stream, request, options.call_timeout));
        let late = |_| AttemptError::Again(Outcome::TimedOut(asked.elapsed()));
        begun.await.map_err(late)?
    }
}

impl Dump {
    /// Sends the request and reads the answer up to the database's first byte.
    async fn begin(
        mut stream: Box<dyn Stream>,
        request: &Request,
        read_timeout: Duration,
    ) -> Result<DumpWithDigest, AttemptError> {
        let wrong = |_: WireError| AttemptError::Fail(unexpected("its files"));
        let mut out = BytesMut::new();
        request.encode(&mut out).map_err(wrong)?;
        stream.write_all(&out).await.map_err(broke)?;
        stream.flush().await.map_err(broke)?;

        let mut digest = None;
        let header = loop {
            let mut header = [0; Header::BYTES];
            stream.read_exact(&mut header).await.map_err(broke)?;
            let header = Header::from_bytes(header);
            if header.kind == response::kind::FILES {
                break header;
            }
            match read_response(&mut *stream, header).await? {
                Response::DigestOk(sent) if digest.is_none() => digest = Some(sent),
                Response::Failure { code, message } => {
                    return Err(classify_failure(CallEffect::Read, code, &message));
                }
                _ => return Err(AttemptError::Fail(unexpected("no files"))),
            }
        };

        let decoder = FilesDecoder::new(header).map_err(wrong)?;
        let mut dump = Dump { stream, decoder, bytes: 0, read_timeout };
        match dump.next().await.map_err(AttemptError::Fail)? {
            FilesPiece::File { size, .. } => dump.bytes = size,
            _ => return Err(AttemptError::Fail(unexpected("no file"))),
        }
        Ok((dump, digest))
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

/// Reads the rest of a message that comes before the files or instead of them. Reads no further
/// byte.
async fn read_response(stream: &mut dyn Stream, header: Header) -> Result<Response, AttemptError> {
    let mut decoder = FrameDecoder::new(FAILURE_BYTES_MAX);
    decoder.push(&header.to_bytes());
    loop {
        if let Some(frame) = decoder.next_frame().map_err(broke)? {
            let wrong = |_| AttemptError::Fail(unexpected("no files"));
            return Response::decode(&frame).map_err(wrong);
        }
        // A message consists of whole words.
        let mut word = [0; 8];
        stream.read_exact(&mut word).await.map_err(broke)?;
        decoder.push(&word);
    }
}
