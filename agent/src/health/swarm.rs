//! Health of the swarm, for any node: from the leader, or without a leader, this node's own
//! findings.

use std::time::Duration;

use futures::future::join_all;
use swarmnet_model::Health;
use swarmnet_proto::transport::names_expired_certificate;
use swarmnet_proto::{document, v1};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Response};

use super::facts::{MissingLeader, NoAnswer};
use super::{Checkup, full_disk};
use crate::managers::{Client, KnownManagers};

/// Longest wait for the leader, which asks all nodes and may be busy with another test.
const TIMEOUT: Duration = Duration::from_secs(18);
/// A leader that is missing for no longer than this is no fault.
const ELECTION_TIME: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
const CONNECT: Duration = Duration::from_secs(1);

/// Asks the leader. Without a leader, returns this node's findings; `problem` is the reason for the
/// missing session.
pub(crate) async fn health(
    managers: &KnownManagers,
    own: &Checkup,
    problem: Option<String>,
) -> Health {
    let ask = |mut client: Client| async move {
        client.health(v1::HealthRequest {}).await.map(Response::into_inner)
    };
    let began = Instant::now();
    let mut answer = managers.ask(TIMEOUT, ask).await;
    // A stalled leader may have held the first request for a long time.
    let failed_at = Instant::now();
    while answer.is_err()
        && failed_at.elapsed() < ELECTION_TIME
        && began.elapsed() < TIMEOUT
        && can_elect(managers).await
    {
        sleep(RETRY_PAUSE).await;
        answer = managers.ask(TIMEOUT.saturating_sub(began.elapsed()), ask).await;
    }
    match answer {
        Ok(answer) => {
            if let Ok(health) = document::decode("health", &answer.health) {
                return health;
            }
        }
        Err(busy) if busy.code() == Code::FailedPrecondition => {
            let findings = (own.judge.without_leader)(own.findings(None).await, &NoAnswer::Busy);
            return Health { findings, ..Health::default() };
        }
        Err(_) => {}
    }
    let (findings, silent) = tokio::join!(own.findings(None), silent(managers.addresses()));
    let missing = MissingLeader {
        hostname: &own.hostname,
        silent_managers: &silent,
        problem: problem.as_deref(),
        has_expired_certificate: problem.as_deref().is_some_and(names_expired_certificate),
        full_disk: full_disk(&own.state_dir),
    };
    let findings = (own.judge.without_leader)(findings, &NoAnswer::NoLeader(missing));
    Health { findings, ..Health::default() }
}

/// True if most managers accept connections.
async fn can_elect(managers: &KnownManagers) -> bool {
    let addresses = managers.addresses();
    addresses.len() > 2 * silent(addresses.clone()).await.len()
}

/// Returns the addresses that accept no connection.
async fn silent(addresses: Vec<String>) -> Vec<String> {
    let tried = addresses.into_iter().map(|addr| async move {
        let connected = matches!(timeout(CONNECT, TcpStream::connect(&addr)).await, Ok(Ok(_)));
        (!connected).then_some(addr)
    });
    join_all(tried).await.into_iter().flatten().collect()
}
