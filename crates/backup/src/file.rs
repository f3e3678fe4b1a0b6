//! Writes a backup file, and reads one with all checks. At most a few frames are in memory.
//!
//! *Invariant*: [`BackupReader::next`] returns `None` only after all pages have matched the
//! header's digest. An error about the file says where the file is damaged.

use std::sync::{Mutex, PoisonError};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;

use quire_store::pages::page_hash;

use super::encryption::{self, ByteStream, Identities, KeyError, Recipients};
use super::format::{
    self, COMPRESSED_BYTES_MAX, FRAME_BYTES, FrameEntry, HEADER_BYTES_MAX, Header,
};
use super::storage_path::{DestinationError, StoragePath, Upload};
use super::stream::{BackupDecoder, BackupEncoder};
use super::threads::blocking;

/// Writes the database in `pages` to `file`, and reads the file back. Returns the file's size. If
/// `to` has keys, the file is encrypted, and is checked only by its checksum. After an error there
/// is no file, unless the error says so.
pub async fn write_to(
    file: &StoragePath,
    header: &Header,
    pages: ByteStream<'_>,
    to: &Recipients,
) -> Result<u64> {
    if to.is_empty() {
        return write_with(file.create().await?, file, header, pages).await;
    }
    let mut encoder = BackupEncoder::new(header, pages)?;
    let first = encoder.next().await?.unwrap_or_default();
    let rest = futures::stream::try_unfold(encoder, |mut encoder| async move {
        Ok(encoder.next().await?.map(|frame| (Bytes::from(frame), encoder)))
    });
    encryption::write(file, first, rest.boxed(), to).await
}

/// Like [`write_to`] without keys, with an upload to `file` that has begun.
pub(super) async fn write_with(
    mut upload: Upload,
    file: &StoragePath,
    header: &Header,
    pieces: ByteStream<'_>,
) -> Result<u64> {
    if let Err(error) = write_frames(&mut upload, header, pieces).await {
        upload.abort().await;
        return Err(error);
    }
    upload.finish().await?;
    let verified = match BackupReader::open(file, &Identities::default()).await {
        Ok(reader) if reader.header != *header => {
            bail!("another program has written {file} at the same moment: try again")
        }
        Ok(reader) => reader.verify().await,
        Err(error) => Err(error),
    };
    match verified {
        // Nothing says that the file is damaged, and it may be the only backup.
        Err(error) if error.is::<DestinationError>() => {
            Err(error).context("the backup is written, but it cannot be read back")
        }
        Err(error) => match file.remove().await {
            Ok(()) => Err(error),
            Err(refusal) => bail!("{error:#}; the file cannot be removed ({refusal:#})"),
        },
        verified => verified,
    }
}

/// Verifies a backup. Returns false if it is damaged or gone, and fails if its disk or store fails.
/// Of an encrypted backup, only the header can be checked.
pub fn is_sound(file: &StoragePath) -> BoxFuture<'_, Result<bool>> {
    Box::pin(async move {
        match async { BackupReader::open(file, &Identities::default()).await?.verify().await }.await
        {
            Ok(_) => Ok(true),
            Err(error) if error.is::<KeyError>() => Ok(true),
            Err(error) if DestinationError::is_missing(&error) => Ok(false),
            Err(error) if error.is::<DestinationError>() => Err(error),
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(target: "quire::backup::file", error, "a backup is damaged, and does not count");
                Ok(false)
            }
        }
    })
}

/// Reads the header of a backup with `size` bytes.
pub(super) async fn read_header(file: &StoragePath, size: u64) -> Result<Header> {
    let (header, _) = decode_header(file, &file.read(0..size.min(HEADER_BYTES_MAX)).await?)?;
    Ok(header)
}

fn decode_header(file: &StoragePath, start: &[u8]) -> Result<(Header, u64)> {
    ensure!(!start.is_empty(), "{file} is cut short: it is empty");
    Header::decode(&encryption::plain_start(start)).map_err(|why| anyhow!("{file} {why}"))
}

async fn write_frames(upload: &mut Upload, header: &Header, pieces: ByteStream<'_>) -> Result<()> {
    let mut encoder = BackupEncoder::new(header, pieces)?;
    while let Some(frame) = encoder.next().await? {
        upload.write(frame).await?;
    }
    Ok(())
}

pub struct BackupReader {
    file: StoragePath,
    size: u64,
    header: Header,
    frames: std::vec::IntoIter<FrameEntry>,
    /// Offset of the next frame in the file.
    offset: u64,
    /// Number and digest of the pages that were read.
    pages: u32,
    digest: u128,
    /// An encrypted file is read in order, without `frames`. The mutex keeps the reader `Sync`.
    decrypted: Option<Mutex<BackupDecoder<ByteStream<'static>>>>,
}

impl BackupReader {
    pub fn is_encrypted(&self) -> bool {
        self.decrypted.is_some()
    }

    /// Opens a backup, and checks its header and its closing frame. `keys` may decrypt it.
    pub async fn open(file: &StoragePath, keys: &Identities) -> Result<BackupReader> {
        let size = file.size().await?.ok_or_else(|| anyhow!("there is no file {file}"))?;
        let start = file.read(0..size.min(HEADER_BYTES_MAX)).await?;
        let (header, offset) = decode_header(file, &start)?;
        let mut reader = BackupReader {
            file: file.clone(),
            size,
            header,
            frames: Vec::new().into_iter(),
            offset,
            pages: 0,
            digest: 0,
            decrypted: None,
        };
        if start.starts_with(encryption::MAGIC) {
            let decoder = BackupDecoder::open(encryption::read(file, size, keys).await?).await?;
            reader.decrypted = Some(Mutex::new(decoder));
            return Ok(reader);
        }
        let header = &reader.header;
        let closing_at = size.saturating_sub(format::closing_bytes(header.frames())).max(offset);
        let closing = file.read(closing_at..size).await?;
        let Some(frames) = format::decode_closing(&closing) else {
            ensure!(
                format::is_closed(&closing),
                "{file} is cut short or damaged at its end, at byte {size}: it has no closing frame"
            );
            bail!("{file} is damaged in its closing frame, in the bytes {closing_at} to {size}");
        };
        let listed: u64 = frames.iter().map(|frame| u64::from(frame.bytes)).sum();
        let is_valid = frames.len() as u64 == header.frames()
            && frames.iter().all(|frame| frame.bytes <= COMPRESSED_BYTES_MAX);
        ensure!(is_valid, "{file} is damaged: its closing frame at byte {closing_at} is wrong");
        reader.frames = frames.into_iter();
        if offset + listed != closing_at {
            // Bytes are missing or added. Reading finds the first frame that they affect.
            reader.verify().await?;
            bail!("{file} is damaged: it has extra bytes at byte {}", offset + listed);
        }
        Ok(reader)
    }

    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the next whole pages, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>> {
        let Header { page_size, pages, digest, .. } = self.header;
        let file = &self.file;
        let page_size = usize::try_from(page_size)?;

        // An encrypted file is decoded as a stream.
        if let Some(decoder) = &mut self.decrypted {
            let decoder = decoder.get_mut().unwrap_or_else(PoisonError::into_inner);
            if let Some(pages) = decoder.next().await? {
                for page in pages.chunks(page_size) {
                    self.pages += 1;
                    self.digest ^= page_hash(self.pages, page);
                }
                return Ok(Some(pages));
            }
        }

        let Some(frame) = self.frames.next() else {
            ensure!(self.digest == digest, "{file} is damaged: its pages do not match its digest");
            return Ok(None);
        };
        let from = self.offset;
        let to = from + u64::from(frame.bytes);
        let count = (pages - self.pages).min(u32::try_from(FRAME_BYTES / page_size)?);
        let first = self.pages + 1;
        let last = self.pages + count;

        let compressed = file.read(from..to.min(self.size)).await?;
        let read = blocking(move || {
            let pages = format::decompress(&compressed, frame, count as usize * page_size);
            Ok(pages.map(|pages| {
                let hashes = (first..=last).zip(pages.chunks(page_size));
                (hashes.fold(0, |sum, (number, page)| sum ^ page_hash(number, page)), pages)
            }))
        });
        let Some((digest, pages)) = read.await? else {
            bail!(
                "{file} is damaged in the bytes {from} to {to}, which hold the pages {first} to \
                 {last}"
            );
        };

        self.offset = to;
        self.pages = last;
        self.digest ^= digest;
        Ok(Some(pages.into()))
    }

    /// Reads and checks all remaining pages. Returns the file's size.
    pub async fn verify(mut self) -> Result<u64> {
        while self.next().await?.is_some() {}
        Ok(self.size)
    }
}
