//! Decides which CA signs if a line of the secret has *marks*: invisible characters, such as a
//! byte order mark.
//!
//! Version 0.14 derives the CA from the line with its marks, and the clients of its clusters hold
//! that CA. Such a cluster *keeps* the marked CA. Any other cluster ignores the marks. See
//! docs/decisions/0056-marks-in-a-secret.md.
//!
//! *Invariant*: neither an upgrade nor a peer changes the CA that a member shows to its clients.

use std::io;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;

use quire_disk::Disk;

use super::Tls;
use super::configs::Configs;
use super::secret::fingerprint;

/// File in the data directory with the fingerprints of the kept CAs. Version 0.14 writes none.
pub(crate) const FILE: &str = "marks";

const HEAD: &str = "quire marks 1\n";

#[derive(Default)]
pub(super) struct MarkedCas {
    pub kept: Vec<String>,
    /// The node's disk, while the node is new and may learn that its cluster keeps a marked CA.
    learning: Option<Arc<dyn Disk>>,
}

pub(crate) fn decode(bytes: &[u8]) -> io::Result<Vec<String>> {
    let lines = str::from_utf8(bytes).ok().and_then(|text| text.strip_prefix(HEAD));
    let why = "it is damaged, or of a newer version: copy it from another member";
    Ok(lines.ok_or_else(|| io::Error::other(why))?.lines().map(str::to_owned).collect())
}

fn write(disk: &dyn Disk, kept: &[String]) -> io::Result<()> {
    quire_disk::replace(disk, FILE, format!("{HEAD}{}", kept.join("\n")).as_bytes())
}

/// Writes the file if it is missing. A node without a secret needs it too, as it may get one later.
pub(crate) fn store(disk: &dyn Disk, tls: Option<&Tls>) -> io::Result<()> {
    let marks = tls.map(|tls| tls.marks.lock());
    if disk.exists(FILE)? {
        return Ok(());
    }
    write(disk, marks.as_ref().map_or(&[], |marks| &marks.kept))
}

impl Tls {
    /// Chooses the CA at the start, before the first handshake.
    pub(crate) fn load_marks(&self, disk: &Arc<dyn Disk>, is_member: bool) -> io::Result<()> {
        let Some(secret) = self.secret() else { return Ok(()) };
        let kept = match disk.exists(FILE)? {
            true => decode(&quire_disk::read_all(&**disk, FILE)?)?,
            false if is_member => secret.marked(),
            false => Vec::new(),
        };
        let learning = (!is_member).then(|| disk.clone());
        self.set_marks(MarkedCas { kept, learning })
    }

    /// Lets a new node keep its marked CAs, if one of them has signed a peer's verified `chain`.
    pub(super) async fn learn_marks(&self, chain: Option<&[CertificateDer<'_>]>) -> io::Result<()> {
        let kept = self.secret().map(|secret| secret.marked()).unwrap_or_default();
        let signer = chain.and_then(|chain| chain.get(1));
        if !signer.is_some_and(|signer| kept.contains(&fingerprint(signer))) {
            return Ok(());
        }
        let marks = self.marks.clone();
        let stored = tokio::task::spawn_blocking(move || {
            marks.lock().learning.as_deref().map(|disk| write(disk, &kept).map(|()| kept))
        });
        let Some(kept) = stored.await?.transpose()? else { return Ok(()) };
        self.set_marks(MarkedCas { kept, learning: None })
    }

    /// Makes the choice final. The node has joined its cluster, so clients may rely on its CA.
    pub(crate) fn finalize_marks(&self) {
        self.marks.lock().learning = None;
    }

    fn set_marks(&self, new: MarkedCas) -> io::Result<()> {
        let mut marks = self.marks.lock();
        if new.kept != marks.kept {
            let configs = Configs::new(self.configs().contents.clone(), &self.names, &new.kept);
            *self.configs.write() = Arc::new(configs.map_err(io::Error::other)?);
        }
        *marks = new;
        self.log_secret();
        Ok(())
    }
}
