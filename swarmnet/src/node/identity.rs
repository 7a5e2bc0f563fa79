//! Certificate and key of the node on disk. With autolock, the key of a manager is encrypted.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use swarmnet_manager::ca::{CertificateRequest, NodeKey, Subject, issue, new_root};
use swarmnet_manager::encryption::autolock::{Autolock, Sealed, UnlockKey, is_sealed};
use swarmnet_manager::ids::OsIds;
use swarmnet_manager::raft;
use swarmnet_model::{Clock, NodeId, Role, SecretText, Version};
use swarmnet_proto::transport::{NodeIdentity, PeerIdentity, TlsContext};

use crate::clock::SystemClock;
use crate::files::{self, PRIVATE, PUBLIC, StateError};

const ROOT: &str = "swarm-root-ca.crt";
const CERTIFICATE: &str = "swarm-node.crt";
const KEY: &str = "swarm-node.key";
/// File of a renewed key until its certificate is in place.
const NEXT_KEY: &str = "swarm-node.key.next";
/// File with the key that encrypts the node's keys, itself encrypted with the unlock key.
const LOCK: &str = "autolock";

/// Files in `certificates/` of the state directory; all clones share the lock.
#[derive(Clone)]
pub(crate) struct IdentityFiles {
    state_dir: PathBuf,
    lock: Autolock,
    /// Held while keys are written, so that no key is encrypted with a lock that is being removed.
    writing: Arc<Mutex<()>>,
}

/// Reason why a locked manager cannot be unlocked.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnlockError {
    #[error(transparent)]
    WrongKey(#[from] Sealed),
    #[error(transparent)]
    State(#[from] StateError),
}

impl IdentityFiles {
    pub(crate) fn new(state_dir: PathBuf) -> Self {
        Self { state_dir, lock: Autolock::default(), writing: Arc::default() }
    }

    pub(crate) fn state_dir(&self) -> &Path {
        &self.state_dir
    }

    /// Returns the lock that encrypts the manager's data key.
    pub(crate) fn lock(&self) -> Autolock {
        self.lock.clone()
    }

    /// Returns the stored identity; `None` outside a swarm.
    ///
    /// # Errors
    /// The key is readable by other users, does not fit the certificate, or is locked.
    pub(crate) fn load(&self) -> Result<Option<NodeIdentity>, StateError> {
        let Some(certificate_pem) = files::read(&self.path(CERTIFICATE), PUBLIC)? else {
            return Ok(None);
        };
        let root_ca_pem = files::read(&self.path(ROOT), PUBLIC)?.unwrap_or_default();
        let mut reason = String::from("its key file is missing");
        for name in [KEY, NEXT_KEY] {
            let Some(content) = files::read(&self.path(name), PRIVATE)? else { continue };
            let key = match self.lock.read(&content) {
                Ok(key) => key,
                Err(sealed) => {
                    reason = sealed.to_string();
                    continue;
                }
            };
            let identity = NodeIdentity {
                certificate_pem: certificate_pem.clone(),
                key_pem: SecretText::new(key.as_str()),
                root_ca_pem: root_ca_pem.clone(),
            };
            match TlsContext::new(&identity) {
                Ok(_) => return Ok(Some(identity)),
                Err(error) => reason = error.to_string(),
            }
        }
        Err(StateError::Damaged { path: self.path(CERTIFICATE), reason })
    }

    /// Returns the node's id, even while locked; `None` outside a swarm.
    pub(crate) fn node_id(&self) -> Option<NodeId> {
        let certificate_pem = files::read(&self.path(CERTIFICATE), PUBLIC).ok()??;
        Some(PeerIdentity::from_pem(&certificate_pem).ok()?.node_id)
    }

    /// Stores the identity. The new key is written beside the old key until the certificate has
    /// been replaced, so that after a crash at any point a fitting key exists.
    pub(crate) fn save(&self, identity: &NodeIdentity) -> Result<(), StateError> {
        let _turn = self.turn();
        files::ensure_directory(&self.state_dir.join("certificates"))?;
        let key = self.lock.write(identity.key_pem.expose());
        files::write(&self.path(ROOT), PUBLIC, &identity.root_ca_pem)?;
        files::write(&self.path(NEXT_KEY), PRIVATE, &key)?;
        files::write(&self.path(CERTIFICATE), PUBLIC, &identity.certificate_pem)?;
        files::write(&self.path(KEY), PRIVATE, &key)?;
        files::remove(&self.path(NEXT_KEY))
    }

    /// Removes the identity when the node leaves the swarm.
    pub(crate) fn remove(&self) -> Result<(), StateError> {
        let _turn = self.turn();
        self.lock.set_to(&Autolock::default());
        files::remove(&self.state_dir.join("certificates"))
    }

    /// Returns whether the node's key cannot be used without the unlock key.
    pub(crate) fn is_locked(&self) -> Result<bool, StateError> {
        let content = files::read(&self.path(KEY), PRIVATE)?;
        Ok(content.is_some_and(|content| is_sealed(&content)) && !self.lock.is_enabled())
    }

    /// Unlocks the files of a locked manager for this process.
    ///
    /// # Errors
    /// `WrongKey`.
    pub(crate) fn unlock(&self, key: &UnlockKey) -> Result<(), UnlockError> {
        let lock = files::read(&self.path(LOCK), PRIVATE)?.unwrap_or_default();
        Ok(self.lock.unlock(&lock, key)?)
    }

    /// Encrypts the node's keys with the swarm's unlock key, or decrypts them if `None`. Files in
    /// the right state are not changed.
    ///
    /// # Errors
    /// Files that cannot be written; they can then be opened as before.
    pub(crate) fn set_unlock_key(&self, key: Option<&UnlockKey>) -> anyhow::Result<()> {
        let _turn = self.turn();
        let content = files::read(&self.path(LOCK), PRIVATE)?;
        let Some(key) = key else {
            if content.is_some() {
                let open = Autolock::default();
                // The node's key is decrypted last: while encrypted, it needs the lock file.
                raft::relock(&self.state_dir, &self.lock, &open)?;
                self.rewrite_keys(&open)?;
                self.lock.set_to(&open);
                files::remove(&self.path(LOCK))?;
            }
            return Ok(());
        };
        let opens = |content: &String| Autolock::default().unlock(content, key).is_ok();
        if !(self.lock.is_enabled() && content.as_ref().is_some_and(opens)) {
            files::ensure_directory(&self.state_dir.join("certificates"))?;
            let (closed, content) = self.lock.enabled_with(key);
            files::write(&self.path(LOCK), PRIVATE, &content)?;
            self.lock.set_to(&closed);
        }
        self.rewrite_keys(&self.lock)?;
        Ok(raft::relock(&self.state_dir, &self.lock, &self.lock)?)
    }

    fn rewrite_keys(&self, new: &Autolock) -> anyhow::Result<()> {
        for path in [KEY, NEXT_KEY].map(|name| self.path(name)) {
            let Some(content) = files::read(&path, PRIVATE)? else { continue };
            if is_sealed(&content) != new.is_enabled() {
                files::write(&path, PRIVATE, &new.write(&self.lock.read(&content)?))?;
            }
        }
        Ok(())
    }

    /// Returns a temporary identity with the real node id and cluster id, which no peer accepts.
    /// With it the agent can keep working from its stored view while the real identity is locked.
    ///
    /// # Errors
    /// Files that cannot be read.
    pub(crate) fn stand_in(&self) -> anyhow::Result<NodeIdentity> {
        let read = |name| files::read(&self.path(name), PUBLIC).map(Option::unwrap_or_default);
        let own = PeerIdentity::from_pem(&read(CERTIFICATE)?)?;
        let (now, key) = (SystemClock.now(), NodeKey::generate()?);
        let subject = Subject {
            issued_at: Version(0),
            node_id: own.node_id,
            role: Role::Manager,
            cluster_id: own.cluster_id,
            life: std::time::Duration::from_secs(1),
        };
        let request = CertificateRequest::read(key.csr_pem.as_bytes())?;
        let root = new_root(now, &mut OsIds)?;
        let certificate_pem = issue(&root, request, &subject, now, &mut OsIds)?;
        Ok(NodeIdentity { certificate_pem, key_pem: key.key_pem, root_ca_pem: read(ROOT)? })
    }

    fn path(&self, name: &str) -> PathBuf {
        self.state_dir.join("certificates").join(name)
    }

    fn turn(&self) -> MutexGuard<'_, ()> {
        self.writing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;
    use std::time::Duration;

    use swarmnet_model::{ClusterId, NodeId, RootCa};

    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    pub(crate) fn identity(root: &RootCa) -> NodeIdentity {
        let key = NodeKey::generate().unwrap();
        let subject = Subject {
            issued_at: Version(1),
            node_id: NodeId::from_text("n1"),
            role: Role::Worker,
            cluster_id: ClusterId::from_text("c1"),
            life: 90 * DAY,
        };
        let request = CertificateRequest::read(key.csr_pem.as_bytes()).unwrap();
        let certificate_pem =
            issue(root, request, &subject, SystemClock.now(), &mut OsIds).unwrap();
        let root_ca_pem = root.certificate_pem.clone();
        NodeIdentity { certificate_pem, key_pem: key.key_pem, root_ca_pem }
    }

    fn files_and_root() -> (tempfile::TempDir, IdentityFiles, RootCa) {
        let dir = tempfile::tempdir().unwrap();
        let files = IdentityFiles::new(dir.path().to_owned());
        (dir, files, new_root(SystemClock.now(), &mut OsIds).unwrap())
    }

    #[test]
    fn an_identity_survives_on_disk_until_it_is_removed() {
        let (_dir, files, root) = files_and_root();
        assert_eq!(files.load().unwrap(), None);
        for identity in [identity(&root), identity(&root)] {
            files.save(&identity).unwrap();
            assert_eq!(files.load().unwrap(), Some(identity));
        }
        let mode = fs::metadata(files.path(KEY)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        files.remove().unwrap();
        assert_eq!(files.load().unwrap(), None);
    }

    #[test]
    fn a_crash_between_certificate_and_key_loses_neither() {
        let (_dir, files, root) = files_and_root();
        let (old, new) = (identity(&root), identity(&root));
        files.save(&old).unwrap();
        files::write(&files.path(NEXT_KEY), PRIVATE, new.key_pem.expose()).unwrap();
        assert_eq!(files.load().unwrap(), Some(old));
        files::write(&files.path(CERTIFICATE), PUBLIC, &new.certificate_pem).unwrap();
        assert_eq!(files.load().unwrap(), Some(new));
    }

    #[test]
    fn a_readable_empty_or_missing_key_is_refused() {
        let (_dir, files, root) = files_and_root();
        files.save(&identity(&root)).unwrap();
        fs::set_permissions(files.path(KEY), fs::Permissions::from_mode(0o644)).unwrap();
        assert!(matches!(files.load(), Err(StateError::OpenToOthers { .. })));
        files::write(&files.path(KEY), PRIVATE, "").unwrap();
        assert!(matches!(files.load(), Err(StateError::Damaged { .. })));
        files::remove(&files.path(KEY)).unwrap();
        assert!(matches!(files.load(), Err(StateError::Damaged { .. })));
    }

    #[test]
    fn a_locked_identity_opens_with_the_unlock_key_alone() {
        let (_dir, files, root) = files_and_root();
        let own = identity(&root);
        files.save(&own).unwrap();
        let [old, new] = [(); 2].map(|()| UnlockKey::generate());
        files.set_unlock_key(Some(&old)).unwrap();
        files.set_unlock_key(Some(&new)).unwrap();
        assert_eq!(files.load().unwrap().as_ref(), Some(&own), "the running node can read it");
        let renewed = identity(&root);
        files.save(&renewed).unwrap();

        let started = IdentityFiles::new(files.state_dir().to_owned());
        assert!(started.is_locked().unwrap() && started.load().is_err());
        let stand_in = TlsContext::new(&started.stand_in().unwrap()).unwrap();
        assert_eq!(stand_in.node_id().as_str(), "n1");
        assert!(matches!(started.unlock(&old), Err(UnlockError::WrongKey(_))));
        started.unlock(&new).unwrap();
        assert!(!started.is_locked().unwrap());
        assert_eq!(started.load().unwrap().as_ref(), Some(&renewed));

        started.set_unlock_key(None).unwrap();
        let open = IdentityFiles::new(files.state_dir().to_owned());
        assert!(!open.is_locked().unwrap());
        assert_eq!(open.load().unwrap(), Some(renewed));
        assert_eq!(files::read(&open.path(LOCK), PRIVATE).unwrap(), None);
    }
}
