//! Erases a person's data without changing the log. Payloads are encrypted with a key for each
//! *subject*, and erasing overwrites that key.
//!
//! A sealed payload is: the byte 1, the subject's length in one byte, the subject, a nonce of 12
//! bytes, and the AES-256-GCM ciphertext. The subject stays readable, so use an id and not a name.
//!
//! A key outlives its erasure in backups, and for a while in the database's own log and free pages.
//! The keys may be in another database than the events, with backups that are kept less long.
//!
//! *Invariant*: no key is cached, so an erasure holds at once in all processes. An erased subject
//! never gets a key again.

use std::sync::Arc;

use aes_gcm::Aes256Gcm;
use aes_gcm::aead::{Aead as _, KeyInit as _, Payload};
use bytes::Bytes;

use crate::db::{Database, DbError, Statement, WriteId};
use crate::limits::{self, NAME_BYTES_MAX};
use crate::schema;

const LAYOUT: u8 = 1;
const NONCE_BYTES: usize = 12;

/// The stored key of an erased subject. It has a key's size, so that it overwrites the key in place.
const ERASED: [u8; 32] = [0; 32];

/// Reason why a payload was not sealed or opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// New data was given for an erased subject.
    #[error("the subject {0} was erased: give new data another subject")]
    Erased(String),
    /// The subject never had a key in this database.
    #[error("the subject {0} has no key: is this the database of the keys?")]
    NoKey(String),
    /// The bytes were changed, or were not sealed with this key.
    #[error("the sealed payload is damaged")]
    Damaged,
    /// The database failed, or the subject is no valid name.
    #[error(transparent)]
    Db(#[from] DbError),
}

/// The keys of all subjects.
#[derive(Clone)]
pub struct Keys(Arc<dyn Database>);

impl Keys {
    /// Uses the keys in `db`.
    pub async fn open(db: Arc<dyn Database>) -> Result<Keys, Error> {
        schema::check(&*db).await?;
        Ok(Keys(db))
    }

    /// Encrypts `data`. A subject gets its key at the first call.
    pub async fn seal(&self, subject: &str, data: &[u8]) -> Result<Vec<u8>, Error> {
        let key = match self.key(subject).await {
            Err(Error::NoKey(_)) => {
                self.write(vec![self.create(subject, random()?)]).await?;
                // Another process may have been first.
                self.key(subject).await?
            }
            key => key?,
        };
        let key = key.ok_or_else(|| Error::Erased(subject.to_owned()))?;
        let head = [&[LAYOUT, subject.len() as u8], subject.as_bytes()].concat();
        let nonce: [u8; NONCE_BYTES] = random()?;
        let sealed = key.encrypt(&nonce.into(), Payload { msg: data, aad: &head });
        Ok([&head[..], &nonce, &sealed.map_err(|_| Error::Damaged)?].concat())
    }

    /// Decrypts a result of [`Keys::seal`]. Returns `None` if its subject was erased.
    pub async fn unseal(&self, sealed: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        let [LAYOUT, length, ..] = *sealed else { return Err(Error::Damaged) };
        let (head, rest) =
            sealed.split_at_checked(2 + usize::from(length)).ok_or(Error::Damaged)?;
        let (nonce, msg) = rest.split_first_chunk::<NONCE_BYTES>().ok_or(Error::Damaged)?;
        let subject = str::from_utf8(&head[2..]).map_err(|_| Error::Damaged)?;
        check(subject).map_err(|_| Error::Damaged)?;
        let Some(key) = self.key(subject).await? else { return Ok(None) };
        let data = key.decrypt(&(*nonce).into(), Payload { msg, aad: head });
        data.map(Some).map_err(|_| Error::Damaged)
    }

    /// Makes all sealed data of a subject unreadable. It is safe to repeat.
    pub async fn erase(&self, subject: &str) -> Result<(), Error> {
        check(subject)?;
        let overwrite = Statement::new("UPDATE ev_key SET secret = ?2 WHERE subject = ?1");
        self.write(vec![self.create(subject, ERASED), overwrite.bind(subject).bind(&ERASED[..])])
            .await
    }

    /// Returns the subject's key, or `None` if it was erased.
    async fn key(&self, subject: &str) -> Result<Option<Aes256Gcm>, Error> {
        check(subject)?;
        let select = Statement::new("SELECT secret FROM ev_key WHERE subject = ?1").bind(subject);
        let row = self.0.read_one(select).await?;
        let secret: Bytes = row.ok_or_else(|| Error::NoKey(subject.to_owned()))?.take(0)?;
        if secret[..] == ERASED {
            return Ok(None);
        }
        Aes256Gcm::new_from_slice(&secret).map(Some).map_err(|_| Error::Damaged)
    }

    fn create(&self, subject: &str, secret: [u8; 32]) -> Statement {
        let insert = "INSERT INTO ev_key(subject, secret) VALUES(?1, ?2)";
        let sql = self.0.dialect().unless_present(insert, "subject");
        Statement::new(sql).bind(subject).bind(&secret[..])
    }

    async fn write(&self, statements: Vec<Statement>) -> Result<(), Error> {
        self.0.write(&WriteId::random(), statements.into()).await?;
        Ok(())
    }
}

fn check(subject: &str) -> Result<(), DbError> {
    limits::check_name("the subject", subject, NAME_BYTES_MAX).map_err(DbError::Refused)
}

fn random<const N: usize>() -> Result<[u8; N], DbError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|why| DbError::Refused(format!("no randomness: {why}")))?;
    Ok(bytes)
}
