//! Requests the certificate of a joining node, which first proves that it can encrypt if the swarm needs that.
//!
//! ```text
//!   Issue ─► need ─► check WireGuard, bind the port ─► Issue ─► need + datagrams ─► Issue(can_encrypt) ─► certificate
//! ```
//! The leader creates the node only for the last request, so a failed check leaves nothing in the swarm.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use anyhow::anyhow;
use socket2::{Domain, Socket, Type};
use swarmnet_manager::ca::{PORT_TEST_DATAGRAM, encryption_refusal};
use swarmnet_model::limits::CALL_TIMEOUT;
use swarmnet_proto::v1::ca_client::CaClient;
use swarmnet_proto::v1::{EncryptionNeed, IssueRequest, IssueResponse};
use tokio::net::UdpSocket;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use super::agent_role::Agents;

/// Requests for datagrams, and the wait after each. Together they stay well below Docker's 20 s for a join.
const PORT_TESTS: usize = 3;
const PORT_TEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the leader's response with the certificate.
///
/// # Errors
/// The manager's status; `FailedPrecondition` if encryption is needed and impossible.
pub(super) async fn request_certificate(
    channel: &Channel,
    request: IssueRequest,
    agents: &dyn Agents,
) -> Result<IssueResponse, Status> {
    let port = agents.encryption_port();
    let mut request = IssueRequest { encryption_port: port.into(), ..request };
    let response = issue(channel, &request).await?;
    let Some(need) = &response.encryption_need else { return Ok(response) };
    // This comes before the obstacles of other nodes, so that a refusal names both.
    let listening = agents.prepare_encryption().await.and_then(|()| listen(port));
    let socket = listening.map_err(|error| refusal(need, Some(&format!("{error:#}."))))?;
    for _ in 0..PORT_TESTS {
        let response = issue(channel, &request).await?;
        if response.encryption_need.as_ref().is_none_or(|need| need.obstacle.is_some()) {
            return final_answer(response);
        }
        if timeout(PORT_TEST_TIMEOUT, await_datagram(&socket)).await.is_ok() {
            // The tunnel needs the port as soon as the node has joined.
            drop(socket);
            request.can_encrypt = true;
            return final_answer(issue(channel, &request).await?);
        }
    }
    let blocked = format!(
        "The manager's datagrams do not reach port {port}/udp of this node: open it on all nodes, for example \
         with `ufw allow {port}/udp`, and in the provider's firewall or security groups."
    );
    Err(refusal(need, Some(&blocked)))
}

async fn issue(channel: &Channel, request: &IssueRequest) -> Result<IssueResponse, Status> {
    let mut client = CaClient::new(channel.clone());
    let answer = timeout(CALL_TIMEOUT, client.issue(request.clone())).await;
    Ok(answer.map_err(|_| Status::deadline_exceeded("no answer in time"))??.into_inner())
}

/// Returns a response that has a certificate, and refuses the join otherwise.
fn final_answer(response: IssueResponse) -> Result<IssueResponse, Status> {
    match &response.encryption_need {
        Some(need) => Err(refusal(need, None)),
        None => Ok(response),
    }
}

fn refusal(need: &EncryptionNeed, own_obstacle: Option<&str>) -> Status {
    Status::failed_precondition(encryption_refusal(need, own_obstacle))
}

fn listen(port: u16) -> anyhow::Result<UdpSocket> {
    let listening = bind(port).and_then(|socket| {
        socket.set_nonblocking(true)?;
        UdpSocket::from_std(socket)
    });
    listening.map_err(|error| {
        anyhow!(
            "This node cannot use port {port}/udp ({error}): set encryption-port in \
             /etc/swarmnet/swarmnet.toml to a free port, and restart swarmnet"
        )
    })
}

/// Binds the port as WireGuard does: for both IP versions, unless the kernel lacks IPv6.
fn bind(port: u16) -> io::Result<std::net::UdpSocket> {
    let Ok(socket) = Socket::new(Domain::IPV6, Type::DGRAM, None) else {
        return std::net::UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port));
    };
    socket.set_only_v6(false)?;
    socket.bind(&SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)).into())?;
    Ok(socket.into())
}

/// Waits for a datagram of the leader. Others prove nothing: the nodes of an earlier swarm may still send handshakes.
async fn await_datagram(socket: &UdpSocket) {
    let mut buffer = [0; PORT_TEST_DATAGRAM.len() + 1];
    loop {
        let received = socket.recv(&mut buffer).await;
        if received.is_ok_and(|length| buffer[..length] == *PORT_TEST_DATAGRAM) {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_datagram_of_the_leader_passes_the_port_test() {
        let socket = listen(0).unwrap();
        let address = (Ipv4Addr::LOCALHOST, socket.local_addr().unwrap().port());
        let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        sender.send_to(&[PORT_TEST_DATAGRAM; 2].concat(), address).await.unwrap();
        assert!(timeout(Duration::from_millis(100), await_datagram(&socket)).await.is_err());
        sender.send_to(PORT_TEST_DATAGRAM, address).await.unwrap();
        timeout(CALL_TIMEOUT, await_datagram(&socket)).await.unwrap();
    }
}
