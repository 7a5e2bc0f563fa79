//! Pure but for key generation: cluster calls: settings, and rotation of tokens, keys and
//! certificate authorities.

use std::time::Duration;

use swarmnet_model::labels::Place;
use swarmnet_model::{
    CallError, Cluster, ClusterSpec, Code, IdSource, RootCa, SecretText, Tables, Timestamp,
    Version, compat,
};

use crate::ca::{self, JoinToken};
use crate::control::call::CallDecision;
use crate::encryption::autolock::UnlockKey;
use crate::nodes::encryption_switch;
use crate::store::Change;

/// Shortest life of a certificate. With a shorter life, nodes would renew certificates all the
/// time.
const CERT_EXPIRY_MIN: Duration = Duration::from_secs(3600);

/// Join tokens and unlock key to be replaced.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeyRotation {
    pub(super) worker: bool,
    pub(super) manager: bool,
    pub(super) unlock_key: bool,
}

/// Writes the settings; the old secret of a rotated token is refused from then on.
pub(super) fn update(
    tables: &Tables,
    version: Version,
    (spec, new_ca): (&ClusterSpec, Option<&RootCa>),
    rotate: KeyRotation,
    (now, ids): (Timestamp, &mut dyn IdSource),
) -> Result<CallDecision, CallError> {
    let present = tables.cluster.as_deref().ok_or_else(CallError::no_leader)?;
    if present.version != version {
        return Err(CallError::out_of_sequence());
    }
    if spec.node_cert_expiry < CERT_EXPIRY_MIN {
        return Err(CallError::invalid("minimum certificate expiry time is: 1h0m0s"));
    }
    Place::Swarm.check_changes(&spec.labels, &present.spec.labels)?;
    let mut cluster = Cluster::clone(present);
    cluster.spec =
        ClusterSpec { labels: compat::without_reserved(&spec.labels).into(), ..spec.clone() };
    encryption_switch::follow_setting(tables, &mut cluster);
    if rotate.worker {
        cluster.join_tokens.worker = renewed(&present.join_tokens.worker, ids)?;
    }
    if rotate.manager {
        cluster.join_tokens.manager = renewed(&present.join_tokens.manager, ids)?;
    }
    if !spec.autolock {
        cluster.unlock_key = None;
    } else if rotate.unlock_key || present.unlock_key.is_none() {
        cluster.unlock_key = Some(UnlockKey::generate().to_secret());
    }
    if let Some(next) = next_ca(present, spec, new_ca, now, ids)? {
        cluster.ca_rotation = Some(ca::rotation::begin(present, next)?);
    }
    let expected = Some(version);
    Ok(CallDecision::done(Change::PutCluster { cluster: Box::new(cluster), expected }))
}

/// Returns the certificate authority that replaces the present one; `None` if the present authority
/// stays.
fn next_ca(
    present: &Cluster,
    spec: &ClusterSpec,
    given: Option<&RootCa>,
    now: Timestamp,
    ids: &mut dyn IdSource,
) -> Result<Option<RootCa>, CallError> {
    match given {
        Some(given) => {
            let given = ca::given_root(given, now)
                .map_err(|error| CallError::invalid(error.to_string()))?;
            Ok(Some(given).filter(|given| given != present.signing_ca()))
        }
        None if spec.force_rotate == present.spec.force_rotate => Ok(None),
        None => ca::new_root(now, ids)
            .map(Some)
            .map_err(|error| CallError::manager(Code::Internal, error.to_string())),
    }
}

/// Returns a token for the same root certificate with a new secret.
fn renewed(token: &SecretText, ids: &mut dyn IdSource) -> Result<SecretText, CallError> {
    let old = JoinToken::parse(token.expose()).map_err(|_| {
        CallError::manager(Code::Internal, "the cluster's own join token cannot be read")
    })?;
    Ok(JoinToken::generate(old.digest(), ids).as_secret().clone())
}

#[cfg(test)]
mod tests {
    use swarmnet_model::JoinTokens;

    use super::*;
    use crate::world::World;

    fn token(secret: char) -> SecretText {
        SecretText::new(format!("SWMTKN-1-{}-{}", "0".repeat(50), secret.to_string().repeat(25)))
    }

    fn updated(
        version: u64,
        rotate: KeyRotation,
        edit: impl FnOnce(&mut ClusterSpec),
    ) -> Result<Cluster, String> {
        let mut tables = World::given("").tables;
        let mut cluster = crate::world::cluster();
        cluster.join_tokens = JoinTokens { worker: token('1'), manager: token('2') };
        let mut spec = cluster.spec.clone();
        tables.cluster = Some(cluster.into());
        edit(&mut spec);
        let (now, mut ids) = (crate::world::START, || 7);
        let decision = update(&tables, Version(version), (&spec, None), rotate, (now, &mut ids))
            .map_err(|error| error.to_string())?;
        match decision.changes.as_slice() {
            [Change::PutCluster { cluster, expected: Some(_) }] => Ok(Cluster::clone(cluster)),
            other => panic!("not one cluster: {other:?}"),
        }
    }

    #[test]
    fn settings_are_written_and_tokens_stay() {
        let cluster =
            updated(1, KeyRotation::default(), |spec| spec.task_history_limit = 2).unwrap();
        assert_eq!(cluster.spec.task_history_limit, 2);
        assert_eq!(cluster.join_tokens, JoinTokens { worker: token('1'), manager: token('2') });
    }

    #[test]
    fn a_rotated_token_keeps_the_root_and_changes_the_secret() {
        let rotate = KeyRotation { worker: true, ..KeyRotation::default() };
        let tokens = updated(1, rotate, |_| {}).unwrap().join_tokens;
        assert_eq!(tokens.manager, token('2'));
        let fresh = format!("SWMTKN-1-{}-{:0>25}", "0".repeat(50), 7);
        assert_eq!(tokens.worker.expose(), fresh);
    }

    #[test]
    fn the_unlock_key_comes_and_goes_with_autolock() {
        let key = |cluster: Cluster| cluster.unlock_key.map(|key| key.expose().to_owned());
        assert_eq!(key(updated(1, KeyRotation::default(), |_| {}).unwrap()), None);
        let on = |spec: &mut ClusterSpec| spec.autolock = true;
        let first = key(updated(1, KeyRotation::default(), on).unwrap()).unwrap();
        assert!(first.starts_with("SWMKEY-1-"), "{first}");
    }

    #[test]
    fn stale_versions_and_short_lives_of_certificates_are_refused() {
        let error = updated(2, KeyRotation::default(), |_| {}).unwrap_err();
        assert!(error.ends_with("update out of sequence"));
        let short = |spec: &mut ClusterSpec| spec.node_cert_expiry = Duration::from_secs(3599);
        assert_eq!(
            updated(1, KeyRotation::default(), short).unwrap_err(),
            "rpc error: code = InvalidArgument desc = minimum certificate expiry time is: 1h0m0s"
        );
    }
}
