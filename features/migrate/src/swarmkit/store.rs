//! Pure: replays a Docker manager's snapshot and log.

use std::collections::BTreeMap;

use prost::Message;
use swarmnet_model::migrate::{DockerStore, StoredService};
use swarmnet_model::{RegistryAccess, SecretBytes, SecretText};

use super::error::DockerFileError;
use super::keys::{ClearText, decrypt, log_keys};
use super::messages::{
    RaftRequest, Service, ServiceSpec, Snapshot, SnapshotFile, StoreAction, StoreSnapshot,
};
use super::raft_log;
use swarmnet_manager::encryption::autolock::UnlockKey;

/// `LogEntry::kind` of a write; the other kinds change the membership of managers.
const WRITE: u64 = 0;
/// Values of `StoreAction::kind`.
const CREATE: u64 = 1;
const REMOVE: u64 = 3;

/// Contents of a Docker manager's files; lists are ordered by file name.
pub(crate) struct RaftFiles {
    pub(crate) key_file: SecretText,
    pub(crate) snapshots: Vec<Vec<u8>>,
    pub(crate) logs: Vec<Vec<u8>>,
}

/// Returns the state after the last entry.
///
/// # Errors
/// The keys cannot be read, the log is damaged, or the files hold no swarm.
pub(crate) fn read_store(
    files: &RaftFiles,
    unlock_key: Option<&UnlockKey>,
) -> Result<DockerStore, DockerFileError> {
    let keys = log_keys(files.key_file.expose(), unlock_key)?;
    let newest = files.snapshots.iter().rev().find_map(|file| snapshot(file, &keys));
    let (index, StoreSnapshot { services, networks, clusters, secrets, volumes }) =
        newest.unwrap_or_default();
    let mut store = DockerStore::default();
    apply(&mut store, StoreAction { kind: CREATE, services, networks, clusters, secrets, volumes });
    // Entries up to the snapshot may have a key that is gone.
    let following = raft_log::entries(&files.logs)?.split_off(&index.saturating_add(1));
    for (after, entry) in (index..u64::MAX).zip(following.into_values()) {
        let damaged = DockerFileError::DamagedLog { after };
        if entry.index != after + 1 {
            return Err(damaged);
        }
        if entry.kind == WRITE {
            let request =
                decrypt(&entry.data, &keys).and_then(|it| RaftRequest::decode(it.as_slice()).ok());
            request
                .ok_or(damaged)?
                .actions
                .into_iter()
                .for_each(|action| apply(&mut store, action));
        }
    }
    match store == DockerStore::default() {
        true => Err(DockerFileError::Format { file: "the Raft log" }),
        false => Ok(store),
    }
}

fn snapshot(file: &[u8], keys: &[ClearText]) -> Option<(u64, StoreSnapshot)> {
    let outer = SnapshotFile::decode(file).ok()?.snapshot;
    let inner = Snapshot::decode(decrypt(&outer.data, keys)?.as_slice()).ok()?;
    Some((outer.metadata.index, inner.store))
}

fn apply(store: &mut DockerStore, action: StoreAction) {
    let stays = action.kind != REMOVE;
    for service in action.services {
        let stored = (stays && !service.pending_delete).then(|| stored_service(&service));
        put(&mut store.services, service.id, stored);
    }
    for network in action.networks {
        let name = (stays && !network.pending_delete).then_some(network.spec.annotations.name);
        put(&mut store.networks, network.id, name);
    }
    for secret in action.secrets {
        put(&mut store.secrets, secret.id, stays.then(|| SecretBytes::new(secret.spec.data)));
    }
    for volume in action.volumes {
        put(&mut store.volumes, volume.id, stays.then_some(volume.spec.annotations.name));
    }
    for cluster in action.clusters {
        store.root_key = SecretText::new(cluster.root_ca.key);
    }
}

fn put<T>(objects: &mut BTreeMap<String, T>, id: String, object: Option<T>) {
    match object {
        Some(object) => objects.insert(id, object),
        None => objects.remove(&id),
    };
}

fn stored_service(service: &Service) -> StoredService {
    let credentials = |spec: &ServiceSpec| {
        let text = &spec.task.container.pull.registry_auth;
        (!text.is_empty()).then(|| SecretText::new(text).into())
    };
    StoredService {
        name: service.spec.annotations.name.clone(),
        version: service.meta.version.index,
        registry: RegistryAccess {
            current: credentials(&service.spec),
            previous: credentials(&service.previous_spec),
        },
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use crypto_secretbox::aead::Aead;
    use crypto_secretbox::{KeyInit, XSalsa20Poly1305};

    use super::super::keys::SECRETBOX;
    use super::super::messages::{EncryptedRecord, LogEntry, LogRecord, Secret, SecretSpec};
    use super::*;

    const LOG_KEY: [u8; 32] = [7; 32];

    fn encrypted(key: &[u8], text: &[u8]) -> Vec<u8> {
        let cipher = XSalsa20Poly1305::new_from_slice(key).unwrap();
        let data = cipher.encrypt(&[1; 24].into(), text).unwrap();
        EncryptedRecord { algorithm: SECRETBOX, data, nonce: vec![1; 24] }.encode_to_vec()
    }

    fn log(entries: &[(u64, u64, &str)]) -> Vec<u8> {
        let mut crc = 0;
        entries.iter().flat_map(|entry| frame(*entry, &mut crc)).collect()
    }

    /// Returns the frame of an entry that creates or removes a secret.
    fn frame((index, kind, id): (u64, u64, &str), crc: &mut u32) -> Vec<u8> {
        let secrets = vec![Secret { id: id.into(), spec: SecretSpec { data: id.into() } }];
        let actions = vec![StoreAction { kind, secrets, ..StoreAction::default() }];
        let data = encrypted(&LOG_KEY, &RaftRequest { actions }.encode_to_vec());
        let data = LogEntry { kind: WRITE, index, data }.encode_to_vec();
        *crc = crc32c::crc32c_append(*crc, &data);
        let record = LogRecord { kind: raft_log::ENTRY, crc: *crc, data }.encode_to_vec();
        let padding = (8 - record.len() % 8) % 8;
        let head = record.len() | (0x80 | padding) << 56;
        [&head.to_le_bytes()[..], &record, &vec![0; padding]].concat()
    }

    fn files(unlock_key: &UnlockKey, log: Vec<u8>) -> RaftFiles {
        let header = STANDARD.encode(encrypted(unlock_key.bytes(), &LOG_KEY));
        let key_file = SecretText::new(format!("kek-version: 9\nraft-dek: {header}\n\n"));
        RaftFiles { key_file, snapshots: Vec::new(), logs: vec![log] }
    }

    fn secrets(log: &[u8]) -> Result<Vec<String>, DockerFileError> {
        let key = UnlockKey::generate();
        Ok(read_store(&files(&key, log.to_vec()), Some(&key))?.secrets.into_keys().collect())
    }

    #[test]
    fn entries_that_a_new_leader_has_replaced_do_not_count() {
        let all = [(1, CREATE, "a"), (2, CREATE, "b"), (3, REMOVE, "a"), (2, CREATE, "c")];
        assert_eq!(secrets(&log(&all[..3])).unwrap(), ["b"]);
        assert_eq!(secrets(&log(&all)).unwrap(), ["a", "c"]);
    }

    #[test]
    fn a_log_ends_at_a_record_that_is_half_written() {
        let whole = log(&[(1, CREATE, "a"), (2, CREATE, "b")]);
        for written in log(&[(1, CREATE, "a")]).len()..whole.len() - 8 {
            for reserved in [0, 200] {
                let torn = [&whole[..written], &vec![0; reserved]].concat();
                assert_eq!(secrets(&torn).unwrap(), ["a"], "{written} bytes");
            }
        }
    }

    #[test]
    fn a_gap_and_a_changed_byte_are_reported() {
        let all = [(1, CREATE, "a"), (2, CREATE, "b"), (3, CREATE, "c")];
        let damaged = Err(DockerFileError::DamagedLog { after: 1 });
        assert_eq!(secrets(&log(&[all[0], all[2]])), damaged);
        for place in log(&all[..1]).len() + 8..log(&all[..2]).len() - 8 {
            let mut changed = log(&all);
            changed[place] ^= 1;
            assert_eq!(secrets(&changed), damaged, "byte {place}");
        }
        assert_eq!(secrets(&[0xff; 99]), Err(DockerFileError::DamagedLog { after: 0 }));
        assert!(matches!(secrets(&[0; 99]), Err(DockerFileError::Format { .. })));
    }

    #[test]
    fn a_locked_log_opens_only_with_its_unlock_key() {
        let files = files(&UnlockKey::generate(), log(&[(1, CREATE, "a")]));
        for key in [None, Some(&UnlockKey::generate())] {
            assert_eq!(read_store(&files, key), Err(DockerFileError::Locked));
        }
    }

    /// Returns a record without encryption, as Docker writes its key without autolock.
    fn plain(data: Vec<u8>) -> Vec<u8> {
        EncryptedRecord { data, ..EncryptedRecord::default() }.encode_to_vec()
    }

    fn key_file() -> String {
        format!("raft-dek: {}\n", STANDARD.encode(plain(LOG_KEY.into())))
    }

    fn snapshot_at(index: u64) -> Vec<u8> {
        let (mut inner, mut file) = (Snapshot::default(), SnapshotFile::default());
        inner.store.services.push(Service::default());
        (file.snapshot.data, file.snapshot.metadata.index) = (plain(inner.encode_to_vec()), index);
        file.encode_to_vec()
    }

    fn read(key_file: &str, snapshot: &[u8], log: &[u8]) -> Result<DockerStore, DockerFileError> {
        let (snapshots, logs) = (vec![snapshot.to_vec()], vec![log.to_vec()]);
        read_store(&RaftFiles { key_file: SecretText::new(key_file), snapshots, logs }, None)
    }

    #[test]
    fn a_snapshot_may_have_the_highest_index() {
        let store =
            read(&key_file(), &snapshot_at(u64::MAX), &log(&[(u64::MAX, CREATE, "a")])).unwrap();
        assert_eq!((store.services.len(), store.secrets.len()), (1, 0));
    }

    /// The input is each of the files in turn.
    #[test]
    fn fuzz_docker_files() {
        let mut tasks = vec![0; 384];
        (tasks[24], tasks[160], tasks[264], tasks[266]) = (128, 2, 2, 1);
        let key = key_file();
        let seeds = [
            key.clone().into(),
            snapshot_at(1),
            snapshot_at(u64::MAX - 1),
            log(&[(1, CREATE, "a"), (2, REMOVE, "b")]),
            tasks,
        ];
        swarmnet_fuzz::run(seeds, move |input| {
            let text = String::from_utf8_lossy(input);
            let _ = (
                super::super::grace_periods(input),
                super::super::node_key(&text),
                log_keys(&text, None),
            );
            [read(&key, input, &[]), read(&key, &[], input)].iter().any(Result::is_ok)
        });
    }
}
