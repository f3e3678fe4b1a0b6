//! Passwords, for HTTP Basic. They are stored as Argon2id hashes. Checking one takes 20 ms and 19
//! MiB, so a correct password is cached for a minute.
//!
//! *Invariant*: two checks run at a time. One address gets at most five wrong guesses a second.
//! All addresses of an IPv6 network (/64) count as one.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use argon2::password_hash::SaltString;
use argon2::{
    ARGON2ID_IDENT, Argon2, Params, PasswordHash, PasswordHasher as _, PasswordVerifier as _,
};
use parking_lot::Mutex;
use tokio::sync::{OwnedMutexGuard, Semaphore};
use tokio::time::Instant;

use crate::tls::random_text;
use quire_base::{Executor, limits};

use super::Access;
use super::caller::{Caller, CallerProof, Hash, id_and_hash};

const CHECKS_MAX: usize = 2;
const FAILURE_TAKES: Duration = Duration::from_millis(200);
const REMEMBERED_FOR: Duration = Duration::from_secs(60);
const REMEMBERED_MAX: usize = 1024;

/// Number of queues for password checks. A caller's address is hashed to one of them.
const QUEUES: usize = 64;

/// True when a stored hash can be checked, and at no higher cost than a hash that is made here.
pub(super) fn is_usable(hash: &str) -> bool {
    let Ok(hash) = PasswordHash::new(hash) else { return false };
    let is_cheap =
        |it: Params| it.m_cost() <= Params::DEFAULT_M_COST && it.t_cost() <= Params::DEFAULT_T_COST;
    hash.algorithm == ARGON2ID_IDENT
        && hash.hash.is_some()
        && Params::try_from(&hash).is_ok_and(is_cheap)
}

/// True if `password` has the hash `stored`. This is the slow part.
fn verify(password: &str, stored: &str) -> bool {
    let Ok(stored) = PasswordHash::new(stored) else { return false };
    Argon2::default().verify_password(password.as_bytes(), &stored).is_ok()
}

pub(super) struct Passwords {
    checks: Arc<Semaphore>,
    queues: [Arc<tokio::sync::Mutex<()>>; QUEUES],
    /// Time of the last successful check, by the hash of `salt`, the stored hash and the password.
    good: Mutex<BTreeMap<Hash, Instant>>,
    salt: String,
}

impl Default for Passwords {
    fn default() -> Passwords {
        Passwords {
            checks: Arc::new(Semaphore::new(CHECKS_MAX)),
            queues: std::array::from_fn(|_| Arc::default()),
            good: Mutex::default(),
            salt: random_text(16),
        }
    }
}

impl Passwords {
    /// Returns the hash to store for a new password.
    pub(super) async fn hash(&self, executor: Executor, password: String) -> Option<String> {
        let salt = SaltString::from_b64(&random_text(16)).ok()?;
        let hash = move || {
            Some(Argon2::default().hash_password(password.as_bytes(), &salt).ok()?.to_string())
        };
        self.run_hashing(executor, hash).await?
    }

    async fn run_hashing<T: Send + 'static>(
        &self,
        executor: Executor,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        // The thread holds the permit, because a caller's disconnect does not stop the thread.
        let permit = self.checks.clone().acquire_owned().await.ok()?;
        executor.blocking(move || (work(), permit).0).await
    }

    fn queue(&self, from: Option<IpAddr>) -> &Arc<tokio::sync::Mutex<()>> {
        // A host may use every address of its IPv6 network.
        let guesser = from.map(|address| match address {
            IpAddr::V4(_) => address,
            IpAddr::V6(host) => Ipv6Addr::from_bits(host.to_bits() >> 64 << 64).into(),
        });
        let hash = id_and_hash(&format!("{guesser:?} {}", self.salt)).1;
        &self.queues[usize::from(hash[0]) % QUEUES]
    }

    fn is_remembered(&self, key: &Hash) -> bool {
        self.good.lock().get(key).is_some_and(|at| at.elapsed() < REMEMBERED_FOR)
    }

    fn remember(&self, key: Hash) {
        let mut good = self.good.lock();
        if good.len() >= REMEMBERED_MAX {
            good.clear();
        }
        good.insert(key, Instant::now());
    }
}

impl Access {
    /// Verifies a password, and sets the caller's credentials. False if too many checks wait.
    pub(crate) async fn authenticate_password(
        self: &Arc<Access>,
        caller: &mut Caller,
        from: Option<IpAddr>,
        (user, password): (&str, &str),
    ) -> bool {
        // Even a cached password waits its turn. Otherwise a quick answer would reveal a right
        // guess, and the caller could abandon each guess that gets a slow one.
        let Some(turn) = self.wait_for_turn(from).await else { return false };
        let stored = self.stored_hash(user);
        let key = id_and_hash(&format!("{} {stored} {password}", self.passwords.salt)).1;
        let mut is_good = self.passwords.is_remembered(&key);
        if !is_good {
            // Spawned, so that a wrong guess cannot skip its delay by disconnecting.
            let check = self.clone().check_password(turn, key, stored.clone(), password.to_owned());
            match tokio::spawn(check).await {
                Ok(Some(verdict)) => is_good = verdict,
                _ => return false,
            }
        }
        // No stored hash is empty, so the proof of a wrong password is invalid.
        let hash = if is_good { stored } else { String::new() };
        caller.proof = CallerProof::Password { user: user.to_owned(), hash };
        true
    }

    /// True if `user` has exactly this password. The caller is an admin, so guesses need no rate
    /// limit.
    pub(super) async fn has_password(&self, user: &str, password: &str) -> bool {
        let stored = self.stored_hash(user);
        let password = password.to_owned();
        let check = move || verify(&password, &stored);
        self.passwords.run_hashing(self.member.env().executor, check).await == Some(true)
    }

    /// Returns an empty text if the user or its password is missing.
    fn stored_hash(&self, user: &str) -> String {
        self.rules().tables().users.get(user).and_then(|it| it.password.clone()).unwrap_or_default()
    }

    async fn wait_for_turn(&self, from: Option<IpAddr>) -> Option<OwnedMutexGuard<()>> {
        let queue = self.passwords.queue(from);
        if let Ok(turn) = queue.clone().try_lock_owned() {
            return Some(turn);
        }
        self.wait_unadmitted(limits::HANDSHAKE_TIMEOUT, queue.clone().lock_owned()).await
    }

    async fn check_password(
        self: Arc<Access>,
        _turn: OwnedMutexGuard<()>,
        key: Hash,
        stored: String,
        password: String,
    ) -> Option<bool> {
        let (passwords, began) = (&self.passwords, Instant::now());
        let check = move || verify(&password, &stored);
        let is_good = passwords.run_hashing(self.member.env().executor, check).await?;
        if is_good {
            passwords.remember(key);
        } else {
            // The fixed time also hides whether the user exists.
            tokio::time::sleep_until(began + FAILURE_TAKES).await;
        }
        Some(is_good)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn an_ipv6_network_has_one_queue() {
        let passwords = Passwords::default();
        let queues = |pattern: &str| {
            let address = |n: u8| pattern.replace('N', &n.to_string()).parse().unwrap();
            let queue = |n| Arc::as_ptr(passwords.queue(Some(address(n))));
            (1..100).map(queue).collect::<BTreeSet<_>>().len()
        };
        assert_eq!(queues("2001:db8:0:1:N::N"), 1);
        assert!(queues("2001:db8:0:N::1") > 1 && queues("10.0.0.N") > 1);
    }
}
