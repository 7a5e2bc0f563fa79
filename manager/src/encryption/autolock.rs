//! Autolock: encrypts a manager's keys on disk. Only the swarm's unlock key opens them.
//!
//! ```text
//!   unlock key ──opens──► `lock` (one random key of this node) ──opens──► certificate key, data key
//! ```
//!
//! So a new unlock key changes only a single small file.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD};
use swarmnet_model::SecretText;
use zeroize::Zeroizing;

use crate::encryption::seal;
use crate::ids::fill_random;

const KEY_PREFIX: &str = "SWMKEY-1-";
/// Start of every sealed file; the rest is base64.
const HEAD: &str = "swarmnet sealed 1 ";

type Bytes = Zeroizing<[u8; 32]>;

/// Error for a malformed unlock key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid key string")]
pub struct BadUnlockKey;

/// Error for a sealed file without its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the file is sealed: run `docker swarm unlock`")]
pub struct Sealed;

/// Unlock key that users keep outside the swarm: `SWMKEY-1-` and 32 bytes in base64.
#[derive(Clone, PartialEq, Eq)]
pub struct UnlockKey(Bytes);

impl UnlockKey {
    pub fn generate() -> Self {
        Self(random())
    }

    pub fn bytes(&self) -> &[u8] {
        &*self.0
    }

    pub fn to_secret(&self) -> SecretText {
        SecretText::new(format!("{KEY_PREFIX}{}", STANDARD_NO_PAD.encode(*self.0)))
    }
}

impl FromStr for UnlockKey {
    type Err = BadUnlockKey;

    fn from_str(text: &str) -> Result<Self, BadUnlockKey> {
        let digits = text.strip_prefix(KEY_PREFIX).ok_or(BadUnlockKey)?;
        let bytes = Zeroizing::new(STANDARD_NO_PAD.decode(digits).map_err(|_| BadUnlockKey)?);
        let bytes = <[u8; 32]>::try_from(bytes.as_slice()).map_err(|_| BadUnlockKey)?;
        Ok(Self(Zeroizing::new(bytes)))
    }
}

impl fmt::Debug for UnlockKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("UnlockKey(secret)")
    }
}

/// Encryption of this node's files: holds the node's random key while autolock is on and the node is unlocked. Clones
/// share the state.
#[derive(Clone, Default)]
pub struct Autolock(Arc<ArcSwapOption<Bytes>>);

impl Autolock {
    /// Says whether files are encrypted when written.
    pub fn is_enabled(&self) -> bool {
        self.0.load().is_some()
    }

    /// Returns a lock with encryption on, and the content of the file `lock` for this unlock key. The new lock also
    /// opens files that this lock has encrypted.
    pub fn enabled_with(&self, unlock_key: &UnlockKey) -> (Self, String) {
        let own = self.0.load_full().unwrap_or_else(|| Arc::new(random()));
        let text = seal(&unlock_key.0, &STANDARD.encode(**own));
        (Self(Arc::new(ArcSwapOption::new(Some(own)))), text)
    }

    /// Takes over the state of `other`, in all clones.
    pub fn set_to(&self, other: &Self) {
        self.0.store(other.0.load_full());
    }

    /// Unlocks the node's files, with the content of the file `lock`.
    ///
    /// # Errors
    /// `Sealed` for a wrong unlock key.
    pub fn unlock(&self, lock: &str, unlock_key: &UnlockKey) -> Result<(), Sealed> {
        let text = open(&unlock_key.0, lock)?;
        let own = STANDARD.decode(text.as_bytes()).ok().map(Zeroizing::new).ok_or(Sealed)?;
        let own = <[u8; 32]>::try_from(own.as_slice()).map_err(|_| Sealed)?;
        self.0.store(Some(Arc::new(Zeroizing::new(own))));
        Ok(())
    }

    /// Returns a text as it should be written to disk: encrypted if autolock is enabled.
    pub fn write(&self, text: &str) -> Zeroizing<String> {
        match self.0.load_full() {
            Some(own) => Zeroizing::new(seal(&own, text)),
            None => Zeroizing::new(text.to_owned()),
        }
    }

    /// Returns the text of a file, encrypted or not.
    ///
    /// # Errors
    /// `Sealed` until the unlock key has been entered.
    pub fn read(&self, content: &str) -> Result<Zeroizing<String>, Sealed> {
        if !is_sealed(content) {
            return Ok(Zeroizing::new(content.to_owned()));
        }
        open(&*self.0.load_full().ok_or(Sealed)?, content)
    }
}

/// Says whether a file's content is encrypted.
pub fn is_sealed(content: &str) -> bool {
    content.starts_with(HEAD)
}

fn random() -> Bytes {
    let mut bytes = Zeroizing::new([0; 32]);
    fill_random(bytes.as_mut());
    bytes
}

fn seal(key: &Bytes, text: &str) -> String {
    let sealed = seal::seal(&[], key, HEAD.as_bytes(), &[text.as_bytes()]);
    format!("{HEAD}{}\n", STANDARD.encode(sealed))
}

fn open(key: &Bytes, content: &str) -> Result<Zeroizing<String>, Sealed> {
    let digits = content.strip_prefix(HEAD).ok_or(Sealed)?;
    let sealed = STANDARD.decode(digits.trim_end()).map_err(|_| Sealed)?;
    let text = seal::open(key, HEAD.as_bytes(), &sealed).ok_or(Sealed)?;
    String::from_utf8(text).map(Zeroizing::new).map_err(|_| Sealed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_open_with_the_unlock_key_alone() {
        let (running, key) = (Autolock::default(), UnlockKey::generate());
        let plain = running.write("text");
        assert_eq!(*plain, "text");
        let (closed, lock) = running.enabled_with(&key);
        running.set_to(&closed);
        let sealed = running.write("text");
        assert!(is_sealed(&sealed) && !sealed.contains("text"));

        let started = Autolock::default();
        assert_eq!(started.read(&plain).unwrap().as_str(), "text");
        assert_eq!(started.read(&sealed), Err(Sealed));
        assert_eq!(started.unlock(&lock, &UnlockKey::generate()), Err(Sealed));
        started.unlock(&lock, &key).unwrap();
        assert_eq!(started.read(&sealed).unwrap().as_str(), "text");
    }

    #[test]
    fn another_unlock_key_leaves_the_files_alone() {
        let [old, new] = [(); 2].map(|()| UnlockKey::generate());
        let (running, _) = Autolock::default().enabled_with(&old);
        let sealed = running.write("text");
        let (_, lock) = running.enabled_with(&new);
        let started = Autolock::default();
        assert_eq!(started.unlock(&lock, &old), Err(Sealed));
        started.unlock(&lock, &new).unwrap();
        assert_eq!(started.read(&sealed).unwrap().as_str(), "text");
    }

    #[test]
    fn an_unlock_key_has_dockers_form() {
        let key = UnlockKey::generate();
        let text = key.to_secret();
        assert_eq!(text.expose().len(), "SWMKEY-1-".len() + 43);
        assert_eq!(text.expose().parse(), Ok(key));
        let text = text.expose();
        for bad in ["", "SWMKEY-1-", &text[1..], &text[..text.len() - 2], &format!("{text}=")] {
            assert_eq!(bad.parse::<UnlockKey>(), Err(BadUnlockKey), "{bad}");
        }
    }
}
