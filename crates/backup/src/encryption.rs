//! Files in the format of `age`. The whole file is encrypted. One stanza of the `age` header
//! repeats its first frame, the metadata, so a node can read that without a private key.
//!
//! *Invariant*: [`write`] succeeds only after the stored bytes have matched its checksum.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashSet};
use std::io::{self, Write as _};
use std::str::FromStr;
use std::sync::{Arc, mpsc};

use age::secrecy::ExposeSecret as _;
use age::{DecryptError, Decryptor, EncryptError, Encryptor, pq, x25519};
use age_core::format::{FileKey, Stanza};
use anyhow::{Context as _, Result, anyhow, ensure};
use base64::Engine as _;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{AsyncReadExt as _, StreamExt as _, TryStreamExt as _};
use ring::digest::{SHA256, digest};

use super::storage_path::{DestinationError, StoragePath};
use super::threads::blocking;

pub const SUFFIX: &str = ".age";

pub(super) const MAGIC: &[u8] = b"age-encryption.org/v1\n";

/// Tag of the stanza with the first frame. `age` ignores stanzas that it does not know.
const TAG: &str = "quire";

/// Begins the argument of that stanza, which has the fingerprint of the public keys.
const FINGERPRINT: &str = "keys1:";

/// Bytes that are read at a time. A file up to this size is uploaded in one request.
const PIECE_BYTES: usize = 4 << 20;

const RECIPIENTS_MAX: usize = 16;

pub(super) type ByteStream<'a> = BoxStream<'a, Result<Bytes>>;

/// A file is encrypted, and the caller lacks its key. That says nothing about its content.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct KeyError(String);

/// Public keys. Without any, files are not encrypted.
#[derive(Clone, Default)]
pub struct Recipients {
    keys: Vec<Arc<dyn age::Recipient + Send + Sync>>,
    fingerprint: String,
}

impl Recipients {
    /// An error does not repeat the text, which may be a private key.
    pub fn parse(keys: &[String]) -> Result<Recipients> {
        ensure!(keys.len() <= RECIPIENTS_MAX, "a file has at most {RECIPIENTS_MAX} public keys");
        fn all<R>(keys: &[String]) -> Option<Recipients>
        where
            R: FromStr + age::Recipient + Send + Sync + 'static,
        {
            let parse = |key: &String| Some(Arc::new(key.trim().parse::<R>().ok()?) as _);
            let parsed = keys.iter().map(parse).collect::<Option<_>>()?;
            Some(Recipients { keys: parsed, fingerprint: fingerprint_of_keys(keys) })
        }
        // `age` before 1.3 has only this kind.
        #[allow(deprecated)]
        let classic = all::<x25519::Recipient>(keys);
        classic.or_else(|| all::<pq::Recipient>(keys)).context(
            "a public key begins with age1: copy it whole, and mix no post-quantum key with others",
        )
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Returns the file name's suffix: `.age`, or nothing without keys.
    pub fn suffix(&self) -> &'static str {
        if self.is_empty() { "" } else { SUFFIX }
    }

    /// Identifies this set of keys. It is empty without keys.
    pub fn fingerprint(&self) -> &str {
        &self.fingerprint
    }

    /// True when the file with `size` bytes says that it is encrypted for exactly these keys. The
    /// stanzas of `age` do not show that, and files of 0.15 do not say it.
    pub(super) async fn match_file(&self, file: &StoragePath, size: u64) -> Result<bool> {
        let stanza = format!("-> {TAG} {FINGERPRINT}{}\n", self.fingerprint);
        let expected = [MAGIC, stanza.as_bytes()].concat();
        Ok(file.read(0..size.min(expected.len() as u64)).await? == expected)
    }
}

/// Returns a truncated SHA-256 of `bytes`, as 16 hexadecimal digits.
pub(super) fn fingerprint(bytes: &[u8]) -> String {
    hex::encode(&digest(&SHA256, bytes).as_ref()[..8])
}

fn fingerprint_of_keys(keys: &[String]) -> String {
    if keys.is_empty() {
        return String::new();
    }
    let keys: BTreeSet<String> = keys.iter().map(|key| key.trim().to_lowercase()).collect();
    fingerprint(Vec::from_iter(keys).join(" ").as_bytes())
}

/// Private keys.
#[derive(Clone, Default)]
pub struct Identities(Arc<[KeyPair]>);

#[derive(Clone)]
struct KeyPair {
    private: Arc<dyn age::Identity + Send + Sync>,
    public: String,
}

impl Identities {
    /// Reads a file of `age-keygen`.
    pub fn parse(text: &str) -> Result<Identities> {
        let lines = text.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with('#'));
        let parse = |line: &str| match line.parse::<pq::Identity>() {
            Ok(key) => {
                Some(KeyPair { public: key.to_public().to_string(), private: Arc::new(key) })
            }
            Err(_) => {
                let key = line.parse::<x25519::Identity>().ok()?;
                Some(KeyPair { public: key.to_public().to_string(), private: Arc::new(key) })
            }
        };
        let keys = lines.map(parse).collect::<Option<Arc<[_]>>>().unwrap_or_default();
        ensure!(!keys.is_empty(), "each line must be a private key: AGE-SECRET-KEY-...");
        Ok(Identities(keys))
    }

    /// Returns a pair for each key: the public key, and the private key alone.
    pub fn each(&self) -> impl Iterator<Item = (&str, Identities)> {
        self.0.iter().map(|key| (key.public.as_str(), Identities(Arc::new([key.clone()]))))
    }

    /// Makes a key that each version of `age` can use. Returns its file's text, and its public key.
    #[allow(deprecated)]
    pub fn generate() -> (String, String) {
        let key = x25519::Identity::generate();
        let public = key.to_public().to_string();
        (format!("# public key: {public}\n{}\n", key.to_string().expose_secret()), public)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// A recipient that puts the first frame before its own stanza.
struct FirstFrame<'a> {
    frame: &'a [u8],
    fingerprint: &'a str,
    recipient: &'a dyn age::Recipient,
}

impl age::Recipient for FirstFrame<'_> {
    fn wrap_file_key(&self, key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let args = vec![format!("{FINGERPRINT}{}", self.fingerprint)];
        let stanza = Stanza { tag: TAG.to_owned(), args, body: self.frame.to_vec() };
        let (own, labels) = self.recipient.wrap_file_key(key)?;
        Ok((std::iter::once(stanza).chain(own).collect(), labels))
    }
}

/// Returns the start of the plain file, from the start of a file that may be encrypted.
pub(super) fn plain_start(start: &[u8]) -> Cow<'_, [u8]> {
    let Some(stanzas) = start.strip_prefix(MAGIC) else { return Cow::Borrowed(start) };
    let lines = stanzas.split(|byte| *byte == b'\n').skip(1);
    let body: Vec<&[u8]> = lines.take_while(|line| !line.starts_with(b"-")).collect();
    base64::prelude::BASE64_STANDARD_NO_PAD.decode(body.concat()).unwrap_or_default().into()
}

struct ChannelWriter(mpsc::Sender<Vec<u8>>);

impl io::Write for ChannelWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send(bytes.to_vec()).map(|()| bytes.len()).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn encrypt<'a>(first: Vec<u8>, rest: ByteStream<'a>, to: &Recipients) -> Result<ByteStream<'a>> {
    let (sender, written) = mpsc::channel();
    let writer = {
        let mut keys = to.keys.iter().map(|it| &**it as &dyn age::Recipient);
        let recipient = keys.next().context("there is no public key")?;
        let frame = FirstFrame { frame: &first, fingerprint: &to.fingerprint, recipient };
        let all = std::iter::once(&frame as &dyn age::Recipient).chain(keys);
        Encryptor::with_recipients(all)?.wrap_output(ChannelWriter(sender))?
    };
    let plain = stream::iter([Ok(first.into())]).chain(rest);
    let steps = stream::try_unfold(Some((plain, writer, written)), |state| async move {
        let Some((mut plain, mut writer, written)) = state else { return Ok(None) };
        let piece: Option<Bytes> = plain.try_next().await?;
        let step = blocking(move || match piece {
            Some(piece) => writer.write_all(&piece).map(|()| Some(writer)),
            None => writer.finish().map(|_| None),
        });
        let writer = step.await?;
        let bytes = Bytes::from(written.try_iter().collect::<Vec<_>>().concat());
        anyhow::Ok(Some((bytes, writer.map(|writer| (plain, writer, written)))))
    });
    Ok(steps.boxed())
}

/// Writes the frame `first` and then `rest`, and reads the file back. Returns its size.
pub(super) async fn write(
    file: &StoragePath,
    first: Vec<u8>,
    rest: ByteStream<'_>,
    to: &Recipients,
) -> Result<u64> {
    let mut pieces = if to.is_empty() {
        stream::iter([Ok(first.into())]).chain(rest).boxed()
    } else {
        encrypt(first, rest, to)?
    };

    // A small file is put with one request. An upload begins only once the file is large.
    let mut upload = None;
    let mut waiting = Vec::new();
    let mut size = 0;
    let mut checksum = 0;
    let sent = async {
        while let Some(piece) = pieces.try_next().await? {
            size += piece.len() as u64;
            checksum = crc32c::crc32c_append(checksum, &piece);
            waiting.extend_from_slice(&piece);
            if waiting.len() > PIECE_BYTES && upload.is_none() {
                upload = Some(file.create().await?);
            }
            if let Some(upload) = &mut upload {
                upload.write(std::mem::take(&mut waiting)).await?;
            }
        }
        anyhow::Ok(())
    };
    if let Err(error) = sent.await {
        if let Some(upload) = upload {
            upload.abort().await;
        }
        return Err(error);
    }
    match upload {
        Some(upload) => upload.finish().await?,
        None => file.put(waiting).await?,
    }

    // Callers let the log be purged, or remove older files next, so the stored bytes must be right.
    let add = |sum, piece: Bytes| std::future::ready(Ok(crc32c::crc32c_append(sum, &piece)));
    if stored(file, size).try_fold(0, add).await? != checksum {
        file.remove().await?;
        return Err(anyhow!("{file} was damaged on its way, and is removed"));
    }
    Ok(size)
}

fn stored(file: &StoragePath, size: u64) -> ByteStream<'static> {
    let file = file.clone();
    let read = move |from: u64| {
        let file = file.clone();
        async move { file.read(from..size.min(from + PIECE_BYTES as u64)).await }
    };
    stream::iter((0..size).step_by(PIECE_BYTES)).then(read).boxed()
}

/// Reads the plain bytes of a file with `size` bytes.
pub(super) async fn read(
    file: &StoragePath,
    size: u64,
    keys: &Identities,
) -> Result<ByteStream<'static>> {
    let mut rest = stored(file, size);
    let first = rest.try_next().await?.unwrap_or_default();
    let is_encrypted = first.starts_with(MAGIC);
    let all = stream::iter([Ok(first)]).chain(rest);
    if !is_encrypted {
        return Ok(all.boxed());
    }
    let name = file.to_string();
    // A failure of the disk or the store passes through `age`, and must not be taken for damage.
    let explain = move |error: io::Error| match error.downcast::<DestinationError>() {
        Ok(error) => error.into(),
        Err(error) => anyhow!("{name} is damaged or cut short ({error})"),
    };
    let pass = |error: anyhow::Error| match error.downcast::<DestinationError>() {
        Ok(error) => io::Error::other(error),
        Err(error) => io::Error::other(error),
    };
    let opened = Decryptor::new_async_buffered(all.map_err(pass).into_async_read()).await;
    let identities = || keys.0.iter().map(|it| &*it.private as &dyn age::Identity);
    let reader = match opened.and_then(|it| it.decrypt_async(identities())) {
        Ok(reader) => reader,
        Err(DecryptError::NoMatchingKeys) => {
            let which = if keys.is_empty() { "" } else { " for another key" };
            let why = format!("{file} is encrypted{which}: give its private key with --identity");
            return Err(KeyError(why).into());
        }
        Err(DecryptError::Io(error)) => return Err(explain(error)),
        Err(_) => return Err(anyhow!("{file} is damaged in its header")),
    };
    let pieces = stream::try_unfold(reader, |mut reader| async move {
        let mut piece = vec![0; 64 << 10];
        let count = reader.read(&mut piece).await?;
        piece.truncate(count);
        Ok((count > 0).then(|| (Bytes::from(piece), reader)))
    });
    Ok(pieces.map_err(explain).boxed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn each_kind_of_key_opens_its_file_and_none_is_needed_for_the_first_frame() -> Result<()>
    {
        let (dir, key) = (tempfile::tempdir()?, pq::Identity::generate());
        let hybrid = (key.to_string().expose_secret().to_owned(), key.to_public().to_string());
        for (private, public) in [Identities::generate(), hybrid] {
            let (file, rest) =
                (StoragePath::local(dir.path().join("file")), stream::iter([Ok("rest".into())]));
            let size =
                write(&file, vec![7; 48], rest.boxed(), &Recipients::parse(&[public])?).await?;
            assert_eq!(*plain_start(&file.read(0..size).await?), [7; 48]);
            let pieces: Vec<_> =
                read(&file, size, &Identities::parse(&private)?).await?.try_collect().await?;
            assert_eq!(pieces.concat(), [&[7; 48][..], b"rest"].concat());
        }
        Ok(())
    }

    /// A later release must see from a stored file that no new backup is due for its keys.
    #[tokio::test]
    async fn the_stored_sample_names_its_keys() -> Result<()> {
        let data =
            std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../cluster-tests/data");
        let private = std::fs::read_to_string(data.join("history/sample.key"))?;
        let public = private.split_whitespace().find(|word| word.starts_with("age1"));
        let public = public.context("no public key")?.to_owned();
        let file = StoragePath::local(data.join("keys/shop.db.zst.age"));
        let size = file.size().await?.context("no sample")?;

        let mut keys = vec![public];
        assert!(Recipients::parse(&keys)?.match_file(&file, size).await?);
        keys.push(Identities::generate().1);
        assert!(!Recipients::parse(&keys)?.match_file(&file, size).await?);
        let reader = crate::BackupReader::open(&file, &Identities::parse(&private)?).await?;
        reader.verify().await.map(drop)
    }
}
