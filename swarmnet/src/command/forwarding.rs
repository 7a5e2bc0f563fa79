//! `swarmnet enable-forwarding`, for the unit of an engine with the nftables backend.

use swarmnet_agent::firewall::write::forwarding;
use swarmnet_agent::netlink::Netlink;
use swarmnet_agent::netlink::family::Family;
use swarmnet_agent::netlink::snapshot::Snapshot;

pub(super) fn run() -> anyhow::Result<()> {
    super::api::runtime()?.block_on(async {
        let host = Snapshot::read(&Netlink::open()?).await?;
        Ok(forwarding::enable(Family::Ipv4, &host.outer_bridges(None)).await?)
    })
}
