//! `swarmnet enable-forwarding`, for the unit of an engine with the nftables backend.

use swarmnet_agent::netlink::nft_table::Family;
use swarmnet_agent::netlink::snapshot::Snapshot;
use swarmnet_agent::netlink::{Netlink, forwarding};

pub(super) fn run() -> anyhow::Result<()> {
    super::api::runtime()?.block_on(async {
        let host = Snapshot::read(&Netlink::open()?).await?;
        Ok(forwarding::enable(Family::Ipv4, &host.outer_bridges(None)).await?)
    })
}
