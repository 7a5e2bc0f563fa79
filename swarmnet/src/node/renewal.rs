//! Renews the node's certificate in time, and whenever the cluster asks for a new one.

use std::sync::Arc;
use std::time::Duration;

use swarmnet_manager::Manager;
use swarmnet_manager::ca::NodeKey;
use swarmnet_manager::ids::OsIds;
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_model::{CertificateCommand, Clock, IdSource, Role, Timestamp};
use swarmnet_proto::transport::join::channel_to_pinned_root;
use swarmnet_proto::transport::{NodeIdentity, TlsContext};
use swarmnet_proto::v1::ca_client::CaClient;
use swarmnet_proto::v1::{IssueRequest, IssueResponse};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;
use tonic::transport::Channel;

use super::identity::IdentityFiles;
use crate::clock::SystemClock;

/// Pause between attempts while no manager answers.
const RENEW_PAUSE: Duration = Duration::from_secs(60);
/// Pause while the cluster waits for another certificate, or the current certificate has expired.
const URGENT_PAUSE: Duration = Duration::from_secs(1);
/// Period in which the clock is checked: it may be set during a wait, by years after a start with a
/// wrong time.
const CLOCK_POLL_INTERVAL: Duration = Duration::from_secs(30);

/// Inputs of [`keep_renewed`].
pub(crate) struct Renewal {
    pub(crate) tls: TlsContext,
    pub(crate) files: IdentityFiles,
    pub(crate) managers: watch::Receiver<Vec<String>>,
    /// Certificate that the cluster wants this node to have; `None` until the first session.
    pub(crate) certificate_command: watch::Receiver<Option<CertificateCommand>>,
    /// Role in the current certificate.
    pub(crate) certified: watch::Sender<Role>,
}

/// Renews the certificate after a random 50 to 80 % of its life, and at once if the cluster asks
/// for a new one, until `stop`.
pub(crate) async fn keep_renewed(mut renewal: Renewal, stop: CancellationToken) {
    // Limits the rate: with a clock that is ahead, a new certificate with a short life seems old at
    // once.
    let mut earliest = Instant::now();
    loop {
        let tls = renewal.tls.clone();
        let due = renewal_time(&tls.identity().certificate_pem);
        tokio::select! {
            () = stop.cancelled() => return,
            () = async { tokio::join!(sleep_until(earliest), until(due)); } => {}
            // If the channel is closed, only the certificate's age counts.
            Ok(_) = renewal.certificate_command.wait_for(|command| command.as_ref().is_some_and(|o| !is_met(&tls, o))) => {}
        }
        let command = renewal.certificate_command.borrow().clone();
        let met = match command.as_ref().filter(|command| !trusts(&tls, command)) {
            Some(command) => trust(&renewal, command),
            None => tokio::select! {
                () = stop.cancelled() => return,
                renewed = renew(&renewal, command.as_ref().map_or(tls.role(), |command| command.role)) => renewed,
            },
        };
        let Err(error) = met else {
            earliest = Instant::now() + RENEW_PAUSE;
            continue;
        };
        tracing::warn!(
            error = format!("{error:#}"),
            "cannot renew the node certificate; trying again"
        );
        let ended = has_ended(tls.identity().certificate_pem.as_bytes(), SystemClock.now());
        let urgent = ended || command.is_some_and(|command| !is_met(&tls, &command));
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(if urgent { URGENT_PAUSE } else { RENEW_PAUSE }) => {}
        }
    }
}

/// Waits until the wall clock reaches the time.
async fn until(due: Timestamp) {
    loop {
        let left = due.since(SystemClock.now());
        if left.is_zero() {
            return;
        }
        tokio::time::sleep(left.min(CLOCK_POLL_INTERVAL)).await;
    }
}

fn is_met(tls: &TlsContext, command: &CertificateCommand) -> bool {
    let issued_at = tls.certificate().borrow().issued_at;
    tls.role() == command.role && issued_at >= command.issued_since && trusts(tls, command)
}

fn trusts(tls: &TlsContext, command: &CertificateCommand) -> bool {
    tls.identity().root_ca_pem == command.root_ca_pem
}

/// Replaces the trusted root certificates by the cluster's current ones.
fn trust(renewal: &Renewal, command: &CertificateCommand) -> anyhow::Result<()> {
    let root_ca_pem = command.root_ca_pem.clone();
    adopt(renewal, &NodeIdentity { root_ca_pem, ..renewal.tls.identity() })?;
    tracing::info!("this node trusts the swarm's new certificate authority");
    Ok(())
}

/// Stores and uses a new identity, and publishes its role.
fn adopt(renewal: &Renewal, identity: &NodeIdentity) -> anyhow::Result<()> {
    store_and_use(&renewal.tls, &renewal.files, identity)?;
    renewal.certified.send_if_modified(|role| {
        let certified = renewal.tls.role();
        std::mem::replace(role, certified) != certified
    });
    Ok(())
}

/// Stores an identity, then uses it: the managers learn of an identity in use, and rely on it after
/// a restart, too.
fn store_and_use(
    tls: &TlsContext,
    files: &IdentityFiles,
    identity: &NodeIdentity,
) -> anyhow::Result<()> {
    // An invalid identity is never stored.
    TlsContext::new(identity)?;
    files.save(identity)?;
    Ok(tls.replace(identity)?)
}

/// Asks the managers in turn for a certificate with the role. A manager that lags behind may give another role, which
/// is rejected. If the current certificate has expired, the node's key alone proves its identity, and any role is
/// accepted.
async fn renew(renewal: &Renewal, role: Role) -> anyhow::Result<()> {
    let tls = &renewal.tls;
    let present = tls.identity();
    let ended = has_ended(present.certificate_pem.as_bytes(), SystemClock.now());
    let key = if ended { NodeKey::known(&present.key_pem)? } else { NodeKey::generate()? };
    let mut failure = anyhow::anyhow!("no manager is known");
    let managers = renewal.managers.borrow().clone();
    for addr in managers {
        let channel = match ended {
            true => channel_to_pinned_root(&addr, &present.root_ca_pem)?,
            false => tls.channel(&addr),
        };
        let ended_pem = if ended { present.certificate_pem.as_str() } else { "" };
        match issue(channel, &key, ended_pem).await {
            Ok(response) if !ended && response.role != role.as_str() => {
                failure = anyhow::anyhow!("{addr} does not know this node as {}", role.as_str());
            }
            Ok(response) if has_ended(&response.certificate_pem, SystemClock.now()) => {
                failure = anyhow::anyhow!("{addr} issues expired certificates: a clock is wrong");
            }
            Ok(response) => {
                let certificate_pem = String::from_utf8(response.certificate_pem)?;
                let (key_pem, root_ca_pem) = (key.key_pem, present.root_ca_pem);
                adopt(renewal, &NodeIdentity { certificate_pem, key_pem, root_ca_pem })?;
                tracing::info!(role = response.role, "node certificate renewed");
                return Ok(());
            }
            Err(error) => failure = anyhow::anyhow!("{addr}: {error}"),
        }
    }
    Err(failure)
}

async fn issue(channel: Channel, key: &NodeKey, ended_pem: &str) -> Result<IssueResponse, String> {
    let request = IssueRequest {
        csr_pem: key.csr_pem.clone().into_bytes(),
        ended_pem: ended_pem.as_bytes().to_vec(),
        ..IssueRequest::default()
    };
    match tokio::time::timeout(CALL_TIMEOUT, CaClient::new(channel).issue(request)).await {
        Ok(answer) => answer.map(tonic::Response::into_inner).map_err(|s| s.message().to_owned()),
        Err(_) => Err("no answer in time".to_owned()),
    }
}

/// Lets a manager with an expired certificate issue its own new one, until `stop`: if all managers
/// were off for that long, none could ask another. The clock may also be set while the manager
/// runs.
pub(crate) async fn keep_alive(
    manager: Arc<Manager>,
    tls: TlsContext,
    files: IdentityFiles,
    stop: CancellationToken,
) {
    while stop.run_until_cancelled(tokio::time::sleep(CLOCK_POLL_INTERVAL)).await.is_some() {
        revive(&manager, &tls, &files);
    }
}

/// Issues a new certificate for this manager if the current one has expired.
pub(crate) fn revive(manager: &Manager, tls: &TlsContext, files: &IdentityFiles) {
    if let Err(error) = certify_itself(manager, tls, files) {
        tracing::warn!(
            error = format!("{error:#}"),
            "cannot replace this manager's expired certificate; other nodes refuse it until a \
             retry succeeds"
        );
    }
}

fn certify_itself(
    manager: &Manager,
    tls: &TlsContext,
    files: &IdentityFiles,
) -> anyhow::Result<()> {
    let present = tls.identity();
    if !has_ended(present.certificate_pem.as_bytes(), SystemClock.now()) {
        return Ok(());
    }
    let key = NodeKey::known(&present.key_pem)?;
    let certificate_pem = manager.certify_itself(&key)?;
    store_and_use(tls, files, &NodeIdentity { certificate_pem, ..present })?;
    tracing::info!("renewed this manager's expired certificate");
    Ok(())
}

/// Returns the time of the next renewal; at once for an unreadable certificate.
fn renewal_time(certificate_pem: &str) -> Timestamp {
    let percent = u32::try_from(50 + OsIds.bits() % 31).expect("below 81");
    let life = life(certificate_pem.as_bytes());
    life.map_or(Timestamp::UNSET, |(start, end)| start.plus(end.since(start) / 100 * percent))
}

fn life(certificate_pem: &[u8]) -> Option<(Timestamp, Timestamp)> {
    let (_, block) = x509_parser::pem::parse_x509_pem(certificate_pem).ok()?;
    let certificate = block.parse_x509().ok()?;
    let nanoseconds = |seconds: i64| Timestamp(seconds.saturating_mul(1_000_000_000));
    let validity = certificate.validity();
    Some((
        nanoseconds(validity.not_before.timestamp()),
        nanoseconds(validity.not_after.timestamp()),
    ))
}

/// True if the certificate has expired.
pub(crate) fn has_ended(certificate_pem: &[u8], now: Timestamp) -> bool {
    life(certificate_pem).is_some_and(|(_, end)| end <= now)
}

#[cfg(test)]
mod tests {
    use swarmnet_manager::ca::new_root;

    use super::*;
    use crate::node::identity::tests::identity;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    #[test]
    fn renewal_is_due_between_half_and_four_fifths_of_the_life() {
        let root = new_root(SystemClock.now(), &mut OsIds).unwrap();
        let pem = identity(&root).certificate_pem;
        for _ in 0..50 {
            let wait = renewal_time(&pem).since(SystemClock.now());
            assert!(wait > 44 * DAY && wait < 73 * DAY, "{wait:?}");
        }
        assert_eq!(renewal_time(""), Timestamp::UNSET);
    }
}
