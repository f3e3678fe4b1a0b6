//! A file or directory on this machine, or in an S3-compatible bucket.
//!
//! *Invariant*: a new file appears whole and durable, or not at all. Every call has a time limit.

use std::fmt;
use std::fs;
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Result, anyhow, bail};
use bytes::Bytes;
use futures::future::BoxFuture;
use object_store::client::HttpError;
use object_store::path::Path as Key;
use object_store::{ObjectStore, ObjectStoreExt as _, WriteMultipart};
use tempfile::NamedTempFile;

use quire_base::{limits, owners};
use quire_disk::directory_of;

use crate::bucket::{Clients, explain};
use crate::threads::blocking;

/// Size of the parts of an upload. S3 takes 10,000 parts, so a backup may have 80 GiB.
const UPLOAD_PART_BYTES: usize = 8 << 20;

/// Parts of an upload that are sent at the same time.
const UPLOAD_PARTS_MAX: usize = 2;

/// Start and end of the name of an unfinished file in a directory.
const PARTIAL: (&str, &str) = (".quire-", ".partial");

/// An unfinished file that has not changed for this long belongs to a process that was killed.
const PARTIAL_AGE_MAX: Duration = Duration::from_secs(3600);

/// Failure of a disk or a store. It says nothing about the content of a file.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub struct DestinationError {
    text: String,
    is_missing: bool,
}

impl DestinationError {
    /// True when `error` says that a file does not exist.
    pub(super) fn is_missing(error: &anyhow::Error) -> bool {
        error.downcast_ref().is_some_and(|it: &DestinationError| it.is_missing)
    }
}

#[derive(Clone)]
pub enum StoragePath {
    Local {
        path: PathBuf,
        /// A directory that no write creates. See `StoragePath::never_created`.
        anchor: Option<Arc<Path>>,
    },
    Bucket {
        store: Arc<dyn ObjectStore>,
        bucket: String,
        key: Key,
    },
}

pub(super) struct StorageEntry {
    pub(super) name: String,
    /// Size of a file. `None` for a directory.
    pub(super) bytes: Option<u64>,
    /// Time at which a file was written, by the clock of its disk or store.
    pub(super) modified: Option<SystemTime>,
}

/// A file that is being written.
pub(super) struct Upload {
    file: StoragePath,
    sink: UploadSink,
    may_replace: bool,
}

enum UploadSink {
    /// Dropping the file removes it.
    Local(Arc<NamedTempFile>, PathBuf),
    Bucket(WriteMultipart),
}

impl fmt::Display for StoragePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoragePath::Local { path, .. } => path.display().fmt(f),
            StoragePath::Bucket { bucket, key, .. } => write!(f, "s3://{bucket}/{key}"),
        }
    }
}

impl StoragePath {
    pub fn local(path: impl Into<PathBuf>) -> StoragePath {
        StoragePath::Local { path: path.into(), anchor: None }
    }

    /// Reads a path, or `s3://bucket/key`. For a bucket this makes a request, so keep the result.
    pub fn parse(text: &str) -> BoxFuture<'_, Result<StoragePath>> {
        Box::pin(async move {
            let Some((scheme, rest)) = text.split_once("://") else {
                // Catch an unset shell variable, `-` for standard output, and a mistyped URL.
                if text.is_empty() || text == "-" || text.starts_with("s3:") {
                    bail!("`{text}`: write a path, or s3://bucket/prefix");
                }
                return Ok(StoragePath::local(text));
            };
            let (bucket, key) = rest.split_once('/').unwrap_or((rest, ""));
            let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
            if scheme != "s3" || bucket.is_empty() || !bucket.bytes().all(is_name) {
                bail!("{text}: write the path of a directory, or s3://bucket/prefix");
            }
            let key = Key::parse(key).map_err(|error| anyhow!("{text}: {error}"))?;
            let clients = Clients::of(bucket).await.map_err(|error| anyhow!("{text}: {error}"))?;
            let Clients { fail_fast: hasty, retrying: patient } = clients;
            let inside = key.clone().join(".quire-probe");
            let parsed = StoragePath::Bucket { store: patient, bucket: bucket.to_owned(), key };
            // A wrong address or missing credentials must show at once. Any answer will do.
            let contact = async {
                match hasty.head(&inside).await {
                    Err(error) if is_unanswered(&error) => Err(error),
                    _ => Ok(()),
                }
            };
            parsed.with_timeout(contact).await?;
            Ok(parsed)
        })
    }

    pub fn join(&self, name: &str) -> StoragePath {
        match self.clone() {
            StoragePath::Local { path, anchor } => {
                StoragePath::Local { path: path.join(name), anchor }
            }
            StoragePath::Bucket { store, bucket, key } => {
                StoragePath::Bucket { store, bucket, key: key.join(name) }
            }
        }
    }

    /// Makes each write below this directory fail while it is missing, as on a mount point without
    /// its storage. A check before the write could not ensure that.
    pub(super) fn never_created(self) -> StoragePath {
        match self {
            StoragePath::Local { path, .. } => {
                StoragePath::Local { anchor: Some(path.as_path().into()), path }
            }
            bucket @ StoragePath::Bucket { .. } => bucket,
        }
    }

    /// Returns the directory above this path.
    pub(super) fn parent(&self) -> Option<StoragePath> {
        Some(match self.clone() {
            StoragePath::Local { path, .. } => {
                StoragePath::local(std::path::absolute(path).ok()?.parent()?)
            }
            StoragePath::Bucket { store, bucket, key } => {
                StoragePath::Bucket { store, bucket, key: key.parent()? }
            }
        })
    }

    /// Waits for `call` at most [`limits::BACKUP_STALL_MAX`]. An error names this path.
    async fn with_timeout<T, E: Into<anyhow::Error>>(
        &self,
        call: impl Future<Output = Result<T, E>>,
    ) -> Result<T> {
        let (text, is_missing) = match tokio::time::timeout(limits::BACKUP_STALL_MAX, call).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) => {
                let error = error.into();
                let on_disk = error.downcast_ref().map(io::Error::kind);
                let is_missing = on_disk == Some(io::ErrorKind::NotFound)
                    || matches!(error.downcast_ref(), Some(object_store::Error::NotFound { .. }));
                (format!("{self}: {}", explain(&error)), is_missing)
            }
            Err(_) => (format!("{self} does not answer"), false),
        };
        Err(DestinationError { text, is_missing }.into())
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        path: &Path,
        work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let path = path.to_owned();
        self.with_timeout(blocking(move || work(&path).map_err(owners::explain(&path)))).await
    }

    /// Returns the size of this file, or `None` if there is no such file.
    pub async fn size(&self) -> Result<Option<u64>> {
        match self {
            StoragePath::Local { path, .. } => {
                let size = |path: &Path| match fs::metadata(path) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                    found => found.map(|found| found.is_file().then_some(found.len())),
                };
                self.on_disk(path, size).await
            }
            StoragePath::Bucket { key, .. } if key.as_ref().is_empty() => Ok(None),
            StoragePath::Bucket { store, key, .. } => {
                let list = || async {
                    let listed = store.list_with_delimiter(key.parent().as_ref()).await?;
                    let mut files = listed.objects.into_iter();
                    Ok(files.find(|it| it.location == *key).map(|it| it.size))
                };
                let size = async {
                    match store.head(key).await {
                        Err(object_store::Error::NotFound { .. }) => Ok(None),
                        // The answer to a HEAD has no body, so only a listing tells the cause. S3
                        // also denies a missing file, if the credentials may list only a prefix.
                        Err(error) if !is_unanswered(&error) => list().await,
                        found => found.map(|found| Some(found.size)),
                    }
                };
                self.with_timeout(size).await
            }
        }
    }

    /// True when this directory exists. In a bucket it does only while it has files.
    pub(super) async fn is_directory(&self) -> Result<bool> {
        match self {
            StoragePath::Local { path, .. } => self.on_disk(path, |path| Ok(path.is_dir())).await,
            StoragePath::Bucket { .. } => Ok(!self.list().await?.is_empty()),
        }
    }

    pub(super) async fn read(&self, range: Range<u64>) -> Result<Bytes> {
        match self {
            _ if range.is_empty() => Ok(Bytes::new()),
            StoragePath::Local { path, .. } => {
                let mut bytes = vec![0; usize::try_from(range.end - range.start)?];
                let read = move |path: &Path| {
                    let file = fs::OpenOptions::new().read(true).open(path)?;
                    file.read_exact_at(&mut bytes, range.start).map(|()| bytes.into())
                };
                self.on_disk(path, read).await
            }
            StoragePath::Bucket { store, key, .. } => {
                self.with_timeout(store.get_range(key, range)).await
            }
        }
    }

    /// Lists this directory. A missing directory is empty.
    pub(super) async fn list(&self) -> Result<Vec<StorageEntry>> {
        match self {
            StoragePath::Local { path, .. } => self.on_disk(path, list_directory).await,
            StoragePath::Bucket { store, key, .. } => {
                let found = self.with_timeout(store.list_with_delimiter(Some(key))).await?;
                let files = found.objects.into_iter();
                let files = files.map(|it| (it.location, Some((it.size, it.last_modified.into()))));
                let all = files.chain(found.common_prefixes.into_iter().map(|key| (key, None)));
                let entry = |(key, about): (Key, Option<_>)| {
                    let (bytes, modified) = about.unzip();
                    Some(StorageEntry { name: key.filename()?.into(), bytes, modified })
                };
                Ok(all.filter_map(entry).collect())
            }
        }
    }

    /// Removes this file, if it exists.
    pub(super) async fn remove(&self) -> Result<()> {
        let removed = match self {
            StoragePath::Local { path, .. } => {
                self.on_disk(path, |path| fs::remove_file(path)).await
            }
            StoragePath::Bucket { store, key, .. } => self.with_timeout(store.delete(key)).await,
        };
        removed
            .or_else(|error| if DestinationError::is_missing(&error) { Ok(()) } else { Err(error) })
    }

    /// Removes this directory, if it is empty. A bucket has no empty directories.
    pub(super) async fn remove_if_empty(&self) {
        let StoragePath::Local { path, .. } = self else { return };
        let remove = |path: &Path| remove_abandoned(path).and_then(|()| fs::remove_dir(path));
        // If it has files, this fails. Any other failure only leaves an empty directory.
        let _ = self.on_disk(path, remove).await;
    }

    /// Writes a small file, in one request.
    pub(super) async fn put(&self, bytes: Vec<u8>) -> Result<()> {
        match self {
            StoragePath::Local { path, anchor } => {
                let anchor = anchor.clone();
                let put = move |path: &Path| {
                    let mut file = new_partial(directory_of(path), anchor.as_deref())?;
                    file.write_all(&bytes)?;
                    finish_partial(file, path, true)
                };
                self.on_disk(path, put).await
            }
            StoragePath::Bucket { store, key, .. } => {
                self.with_timeout(store.put(key, bytes.into())).await.map(drop)
            }
        }
    }

    /// Begins to write this file. Creates missing directories, for this user only.
    pub(super) async fn create(&self) -> Result<Upload> {
        let sink = match self {
            StoragePath::Local { path, anchor } => {
                let anchor = anchor.clone();
                let create = move |path: &Path| create_partial(path, anchor.as_deref());
                UploadSink::Local(Arc::new(self.on_disk(path, create).await?), path.clone())
            }
            StoragePath::Bucket { store, key, .. } => {
                let upload = self.with_timeout(store.put_multipart(key)).await?;
                UploadSink::Bucket(WriteMultipart::new_with_chunk_size(upload, UPLOAD_PART_BYTES))
            }
        };
        Ok(Upload { file: self.clone(), sink, may_replace: true })
    }
}

impl Upload {
    /// Makes [`Upload::finish`] fail if the file exists, where the file system can tell.
    pub(super) fn unless_present(self) -> Upload {
        Upload { may_replace: false, ..self }
    }

    pub(super) async fn write(&mut self, bytes: Vec<u8>) -> Result<()> {
        match &mut self.sink {
            UploadSink::Local(file, _) => {
                let file = file.clone();
                self.file.with_timeout(blocking(move || file.as_file().write_all(&bytes))).await
            }
            UploadSink::Bucket(parts) => {
                self.file.with_timeout(parts.wait_for_capacity(UPLOAD_PARTS_MAX)).await?;
                parts.put(bytes.into());
                Ok(())
            }
        }
    }

    /// Makes the file durable and gives it its name.
    pub(super) async fn finish(self) -> Result<()> {
        match self.sink {
            UploadSink::Local(file, path) => {
                let may_replace = self.may_replace;
                let finish = move |path: &Path| {
                    let file = Arc::into_inner(file).ok_or(io::ErrorKind::ResourceBusy)?;
                    finish_partial(file, path, may_replace)
                };
                self.file.on_disk(&path, finish).await
            }
            UploadSink::Bucket(parts) => self.file.with_timeout(parts.finish()).await.map(drop),
        }
    }

    /// Removes what was written. An error is ignored, because the file has no name yet.
    pub(super) async fn abort(self) {
        if let UploadSink::Bucket(parts) = self.sink {
            let _ = self.file.with_timeout(parts.abort()).await;
        }
    }
}

fn finish_partial(file: NamedTempFile, path: &Path, may_replace: bool) -> io::Result<()> {
    file.as_file().sync_all()?;
    give_name(file, path, may_replace)?;
    sync_directory(directory_of(path))
}

fn give_name(mut file: NamedTempFile, path: &Path, may_replace: bool) -> io::Result<()> {
    if !may_replace {
        match file.persist_noclobber(path) {
            Ok(_) => return Ok(()),
            Err(failed) if failed.error.kind() == io::ErrorKind::AlreadyExists => {
                return Err(failed.error);
            }
            // Some file systems can only rename.
            Err(failed) => file = failed.file,
        }
    }
    Ok(file.persist(path).map(drop)?)
}

/// True when a request has not reached the store, or its answer was lost.
fn is_unanswered(error: &object_store::Error) -> bool {
    anyhow::Chain::new(error).any(|cause| cause.is::<HttpError>())
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    fs::OpenOptions::new().read(true).open(directory)?.sync_all()
}

/// Creates a directory and its parents durably, but not `anchor`.
fn create_directory(directory: &Path, anchor: Option<&Path>) -> io::Result<()> {
    if directory.exists() || anchor == Some(directory) {
        return Ok(());
    }
    create_directory(directory_of(directory), anchor)?;
    match fs::DirBuilder::new().mode(0o700).create(directory) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => sync_directory(directory_of(directory)),
    }
}

/// Creates the unfinished file for `path`. Also removes the unfinished files of killed processes.
fn create_partial(path: &Path, anchor: Option<&Path>) -> io::Result<NamedTempFile> {
    remove_abandoned(directory_of(path))?;
    new_partial(directory_of(path), anchor)
}

fn remove_abandoned(directory: &Path) -> io::Result<()> {
    let (prefix, suffix) = PARTIAL;
    for StorageEntry { name, .. } in list_directory(directory)? {
        let path = directory.join(&name);
        let age = || path.metadata().ok()?.modified().ok()?.elapsed().ok();
        if name.starts_with(prefix) && name.ends_with(suffix) && age() > Some(PARTIAL_AGE_MAX) {
            // Another member may have removed the file first.
            let _ = fs::remove_file(&path);
        }
    }
    Ok(())
}

fn new_partial(directory: &Path, anchor: Option<&Path>) -> io::Result<NamedTempFile> {
    let create = || {
        create_directory(directory, anchor)?;
        tempfile::Builder::new().prefix(PARTIAL.0).suffix(PARTIAL.1).tempfile_in(directory)
    };
    match create() {
        // The directory was removed while it was still empty.
        Err(error) if error.kind() == io::ErrorKind::NotFound => create(),
        created => created,
    }
}

fn list_directory(path: &Path) -> io::Result<Vec<StorageEntry>> {
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut found = Vec::new();
    for entry in entries {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        match entry.path().metadata() {
            Ok(about) => {
                let bytes = about.is_file().then_some(about.len());
                found.push(StorageEntry { name, bytes, modified: about.modified().ok() });
            }
            // The file was removed meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound && !entry.path().is_symlink() => {
            }
            // An unreadable entry counts as an empty file, so that no older file is used instead.
            Err(_) => found.push(StorageEntry { name, bytes: Some(0), modified: None }),
        }
    }
    Ok(found)
}
