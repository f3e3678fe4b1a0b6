//! A caller: its credentials, and where it comes from.
//!
//! The [access rules](super::AccessRules) check the credentials at each request, so a removed token
//! stops working on connections that are already open.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::tls::random_text;

/// Prefixes of tokens and of invitations for new nodes, which secret scanners can look for.
pub(super) const TOKEN: &str = "qt";
pub(super) const INVITATION: &str = "qi";

/// SHA-256 of a token or an invitation.
pub(super) type Hash = [u8; 32];

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Caller {
    pub(super) proof: CallerProof,
    /// Address or process of the caller, for operators.
    pub from: Arc<str>,
    /// True when the caller uses plain text on a network, although this node requires TLS.
    pub is_exposed: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum CallerProof {
    None,
    /// A member, the control socket, or the application that embeds the node. It is an admin.
    Trusted(Arc<str>),
    Token {
        id: String,
        hash: Hash,
    },
    /// A password that matched the stored `hash`.
    Password {
        user: String,
        hash: String,
    },
    /// A verified certificate for this user.
    Certificate(Arc<str>),
}

impl Caller {
    pub(crate) fn anonymous(from: &str) -> Caller {
        Caller { proof: CallerProof::None, from: from.into(), is_exposed: false }
    }

    pub(crate) fn trust(&mut self, name: &str) {
        self.proof = CallerProof::Trusted(name.into());
    }

    pub(crate) fn is_trusted(&self) -> bool {
        matches!(self.proof, CallerProof::Trusted(_))
    }

    pub(crate) fn set_certificate(&mut self, user: &str) {
        self.proof = CallerProof::Certificate(user.into());
    }

    pub(crate) fn set_token(&mut self, token: &str) {
        let (id, hash) = id_and_hash(bare(token));
        self.proof = CallerProof::Token { id, hash };
    }

    pub(crate) fn is_token(text: &str) -> bool {
        text.trim_start_matches(quire_base::text::is_invisible)
            .split_once('_')
            .is_some_and(|(start, _)| start == TOKEN)
    }
}

/// Removes the white space and the invisible characters, such as a byte order mark, that clients of
/// all languages read from a token's file and send with it.
fn bare(token: &str) -> &str {
    token.trim_matches(|c: char| c.is_whitespace() || quire_base::text::is_invisible(c))
}

/// Makes a token or an invitation: `KIND_ID_SECRET`.
pub(super) fn generate(kind: &str) -> String {
    format!("{kind}_{}_{}", random_text(4), random_text(32))
}

/// Returns the public part of a token or an invitation, and the hash that is stored.
pub(super) fn id_and_hash(text: &str) -> (String, Hash) {
    let id = text.split('_').nth(1).filter(|id| id.len() == 8).unwrap_or_default();
    let mut hash = Hash::default();
    hash.copy_from_slice(ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref());
    (id.to_owned(), hash)
}
