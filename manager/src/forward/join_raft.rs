//! Admits a manager to Raft: writes Raft id and address of the manager to the tables. Once the
//! manager listens, the leader's membership loop adds the manager to Raft.

use std::net::{IpAddr, SocketAddr};

use swarmnet_model::defaults::CONTROL_PORT;
use swarmnet_model::feature::Level;
use swarmnet_model::node::ManagerMember;
use swarmnet_model::{Cluster, Node, NodeId, Role};
use swarmnet_proto::transport::name_leader;
use tonic::Status;

use crate::store::{Change, ProposeError, Store};

/// Attempts before an admission fails that loses each race against concurrent writes.
const ATTEMPTS: usize = 5;

/// Returns the `host:port` by which managers reach the node; an absent or unspecified host is
/// replaced by the source address `seen`.
pub(super) fn checked_addr(addr: &str, seen: Option<IpAddr>) -> Result<String, Status> {
    let bad =
        || Status::invalid_argument(format!("{addr:?} is not an address of the form host:port"));
    let (host, port) = match addr.rsplit_once(':') {
        Some((host, port)) => (host, port.parse::<u16>().map_err(|_| bad())?),
        None => (addr, CONTROL_PORT),
    };
    let ip = format!("{host}:{port}").parse::<SocketAddr>().ok().map(|addr| addr.ip());
    let plain = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
    match ip.filter(|ip| !ip.is_unspecified()) {
        _ if port == 0 => Err(bad()),
        Some(ip) => Ok(SocketAddr::new(ip, port).to_string()),
        None if ip.is_some() || host.is_empty() => {
            Ok(SocketAddr::new(seen.ok_or_else(bad)?.to_canonical(), port).to_string())
        }
        None if host.chars().all(plain) => Ok(format!("{host}:{port}")),
        None => Err(bad()),
    }
}

/// Returns the node's Raft id, and writes a new id if needed. A repeated request gets the same id,
/// unless the node has `lost` the log of that id.
pub(super) async fn admit(
    store: &Store,
    id: &NodeId,
    addr: &str,
    lost: u64,
    level: Option<Level>,
) -> Result<u64, Status> {
    for _ in 0..ATTEMPTS {
        let tables = store.snapshot();
        let node = tables.nodes.get(id).filter(|node| node.spec.role == Role::Manager);
        let (Some(node), Some(cluster)) = (node, &tables.cluster) else {
            return Err(Status::permission_denied(format!("node {id} is not a manager")));
        };
        check_level(node, level)?;
        let raft_id = match &node.manager {
            Some(manager) if manager.raft_id == lost => cluster.next_raft_id,
            Some(manager) if manager.addr == addr => return Ok(manager.raft_id),
            Some(manager) => manager.raft_id,
            None => cluster.next_raft_id,
        };
        match store.propose(admission(cluster, node, raft_id, addr)).await {
            Ok(_) => {
                tracing::info!(node.id = %id, raft_id, addr, "manager joins Raft");
                return Ok(raft_id);
            }
            Err(ProposeError::Refused(_)) => {}
            Err(error) => return Err(Status::unavailable(error.to_string())),
        }
    }
    Err(Status::unavailable("the node or the cluster is being changed: try again"))
}

/// Checks the level that a manager has sent, or else that of its description. A refused manager starts its agent,
/// and asks again.
fn check_level(node: &Node, sent: Option<Level>) -> Result<(), Status> {
    let Some(level) = sent.or(node.level()) else {
        return Err(Status::unavailable("this node has not opened a session yet: try again"));
    };
    // Not `permission_denied`: that would stop a present member, whose vote the majority may need.
    level.check().map_err(|refusal| Status::invalid_argument(refusal.to_string()))
}

fn admission(cluster: &Cluster, node: &Node, raft_id: u64, addr: &str) -> Vec<Change> {
    let member = ManagerMember { raft_id, addr: addr.to_owned() };
    let mut changes = vec![Change::SetManager { id: node.id.clone(), member: Some(member) }];
    if raft_id >= cluster.next_raft_id {
        let expected = Some(cluster.version);
        let cluster = Cluster { next_raft_id: raft_id + 1, ..cluster.clone() };
        changes.push(Change::PutCluster { cluster: Box::new(cluster), expected });
    }
    changes
}

/// Returns a refusal that names the leader.
pub(super) fn redirect(leader: &str) -> Status {
    name_leader(Status::failed_precondition(format!("the leader is {leader}")), leader)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_completed_by_what_was_seen() {
        let seen = Some(IpAddr::from([10, 20, 20, 110]));
        for (given, expected) in [
            ("10.20.20.1:2377", "10.20.20.1:2377"),
            ("10.20.20.1", "10.20.20.1:2377"),
            ("node01.docker-dca.example:99", "node01.docker-dca.example:99"),
            ("", "10.20.20.110:2377"),
            ("0.0.0.0:99", "10.20.20.110:99"),
            ("[::]:99", "10.20.20.110:99"),
            ("[fd20::110]:2377", "[fd20::110]:2377"),
        ] {
            assert_eq!(checked_addr(given, seen).unwrap(), expected, "{given}");
        }
        for bad in ["10.20.20.1:", "10.20.20.1:0", "10.20.20.1:70000", "a b:1", "a/b:1", "[a]:1"] {
            assert!(checked_addr(bad, seen).is_err(), "{bad}");
        }
        assert!(checked_addr("", None).is_err());
    }
}
