//! Erases a person's data without changing the log. Payloads are encrypted with a key for each
//! *subject*, and erasing overwrites that key.
//!
//! A sealed payload is: the byte 1, the subject's length in one byte, the subject, a nonce of 12
//! bytes, and the AES-256-GCM ciphertext. The subject stays readable, so use an id and not a name.
//!
//! A key outlives its erasure in earlier backups, and for a while in the database's own log. So
//! [`list`] the erased subjects before a restore, and give them to [`erase_all`] afterwards.
//! The keys may be in another database than the events, with backups that are kept less long.
//!
//! Only `Keys` needs the feature `erasure`.
//!
//! *Invariant*: no key is cached, so an erasure holds at once in all processes. Only a restore can
//! give an erased subject a key again.

#[cfg(feature = "erasure")]
use {
    aes_gcm::Aes256Gcm,
    aes_gcm::aead::{Aead as _, KeyInit as _, Payload},
    bytes::Bytes,
    std::sync::Arc,
};

use crate::db::{Database, DbError, Dialect, Statement};
use crate::limits::{self, NAME_BYTES_MAX};
use crate::schema;

#[cfg(feature = "erasure")]
const LAYOUT: u8 = 1;
#[cfg(feature = "erasure")]
const NONCE_BYTES: usize = 12;

/// Most subjects of one read or write. Each takes two statements, and a batch's length is limited.
const SUBJECTS_MAX: usize = 1000;
const _: () = assert!(2 * SUBJECTS_MAX <= limits::BATCH_STATEMENTS_MAX);

/// The stored key of an erased subject. It has a key's size, so that it overwrites the key in
/// place.
const ERASED: [u8; 32] = [0; 32];

/// Reason why a payload was not encrypted or decrypted.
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

/// Returns true if the database has the table of the keys.
pub async fn has_table(db: &dyn Database) -> Result<bool, Error> {
    Ok(schema::has_table(db, "ev_key").await?)
}

/// Returns up to 1,000 erased subjects, in the database's order. Begin with an empty `after`, and
/// continue with the last subject of each page, until a page is empty.
pub async fn list(db: &dyn Database, after: &str) -> Result<Vec<String>, Error> {
    let select = Statement::new(format!(
        "SELECT subject FROM ev_key WHERE subject > ?1 AND secret = ?2 \
         ORDER BY subject LIMIT {SUBJECTS_MAX}"
    ));
    let rows = db.read_all(select.bind(after).bind(&ERASED[..])).await?;
    rows.into_iter().map(|mut row| row.take::<String>(0).map_err(Error::Db)).collect()
}

/// Erases subjects, also those that have no key yet. Checks all names first, and then commits up to
/// 1,000 at once. It is safe to repeat.
pub async fn erase_all(db: &dyn Database, subjects: &[String]) -> Result<(), Error> {
    subjects.iter().try_for_each(|subject| check_subject(subject))?;
    for chunk in subjects.chunks(SUBJECTS_MAX) {
        let mut statements = Vec::new();
        for subject in chunk {
            let overwrite = Statement::new("UPDATE ev_key SET secret = ?2 WHERE subject = ?1");
            statements.push(create(db.dialect(), subject, ERASED));
            statements.push(overwrite.bind(subject).bind(&ERASED[..]));
        }
        db.write_new(statements).await?;
    }
    Ok(())
}

/// Appends all erased subjects. After an error, `subjects` has those that could be read.
#[doc(hidden)]
pub async fn read_all(db: &dyn Database, subjects: &mut Vec<String>) -> Result<(), Error> {
    if !has_table(db).await? {
        return Ok(());
    }
    let mut after = String::new();
    loop {
        let page = list(db, &after).await?;
        let Some(last) = page.last() else { return Ok(()) };
        after.clone_from(last);
        subjects.extend(page);
    }
}

/// Erases subjects again after a restore. Returns false if `db` has no table for keys.
#[doc(hidden)]
pub async fn repeat(db: &dyn Database, subjects: &[String]) -> Result<bool, Error> {
    let has_table = has_table(db).await?;
    if has_table {
        erase_all(db, subjects).await?;
    }
    Ok(has_table)
}

/// True when a subject has a key, or had one.
#[doc(hidden)]
pub async fn has_keys(db: &dyn Database) -> Result<bool, Error> {
    let any_key = Statement::new("SELECT 1 FROM ev_key LIMIT 1");
    match db.read_all(any_key).await {
        Err(DbError::Refused(_)) => Ok(false),
        rows => Ok(!rows?.is_empty()),
    }
}

/// Fails unless every engine can store the subject: 1 to 255 bytes, without NUL.
pub fn check_subject(subject: &str) -> Result<(), DbError> {
    limits::check_name("the subject", subject, NAME_BYTES_MAX).map_err(DbError::Refused)
}

fn create(dialect: Dialect, subject: &str, secret: [u8; 32]) -> Statement {
    let insert = "INSERT INTO ev_key(subject, secret) VALUES(?1, ?2)";
    Statement::new(dialect.unless_present(insert, "subject")).bind(subject).bind(&secret[..])
}

/// The keys of all subjects.
#[cfg(feature = "erasure")]
#[derive(Clone)]
pub struct Keys(Arc<dyn Database>);

#[cfg(feature = "erasure")]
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
                let insert = create(self.0.dialect(), subject, random()?);
                self.0.write_new(insert).await?;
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
        check_subject(subject).map_err(|_| Error::Damaged)?;
        let Some(key) = self.key(subject).await? else { return Ok(None) };
        let data = key.decrypt(&(*nonce).into(), Payload { msg, aad: head });
        data.map(Some).map_err(|_| Error::Damaged)
    }

    /// Makes all sealed data of a subject unreadable. It is safe to repeat.
    pub async fn erase(&self, subject: &str) -> Result<(), Error> {
        erase_all(&*self.0, &[subject.to_owned()]).await
    }

    /// Returns the subject's key, or `None` if it was erased.
    async fn key(&self, subject: &str) -> Result<Option<Aes256Gcm>, Error> {
        check_subject(subject)?;
        let select = Statement::new("SELECT secret FROM ev_key WHERE subject = ?1").bind(subject);
        let row = self.0.read_one(select).await?;
        let secret: Bytes = row.ok_or_else(|| Error::NoKey(subject.to_owned()))?.take(0)?;
        if secret[..] == ERASED {
            return Ok(None);
        }
        Aes256Gcm::new_from_slice(&secret).map(Some).map_err(|_| Error::Damaged)
    }
}

#[cfg(feature = "erasure")]
fn random<const N: usize>() -> Result<[u8; N], DbError> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|why| DbError::Refused(format!("no randomness: {why}")))?;
    Ok(bytes)
}
