//! The part of network policy in the look-ups of outside names.

use std::fmt::Debug;
use std::net::IpAddr;

use async_trait::async_trait;

use super::zone::DnsClient;

/// Judge and witness of forwarded queries. Names are in wire format and lower case.
#[async_trait]
pub trait EgressPolicy: Debug + Send + Sync {
    /// True if the task has an egress policy, so that it may need a look-up for each name.
    fn applies_to(&self, client: &DnsClient) -> bool;

    /// True if the query must not leave the node.
    async fn refuses(&self, client: &DnsClient, name: &[u8]) -> bool;

    /// Notes the addresses of an answer before the task gets it; false if the task would be denied them wrongly.
    async fn admit(&self, client: &DnsClient, name: &[u8], addresses: &[IpAddr]) -> bool;
}
