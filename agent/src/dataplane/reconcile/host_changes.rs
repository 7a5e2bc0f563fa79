//! Wakes the reconcile loop when the kernel reports a change of the host's network.
//!
//! During a pause, later changes wait in the netlink sockets. If a monitor fails, the loop still finds
//! its changes at the regular passes.
//!
//! Changes to uplinks, addresses and IPsec policies wake the loop immediately, but at most every 300 ms. Other changes
//! wake it after 5 seconds. Without any change, it runs once a minute.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::dataplane::ingress::uplinks::concerns;
use crate::dataplane::overlay::underlay;
use crate::error::chain;
use crate::netlink::NetlinkError;
use crate::netlink::monitor::{ChangeSignal, Monitor, Subject};

/// Pause between two passes for urgent changes: a VPN that starts makes a dozen of them.
const URGENT_PAUSE: Duration = Duration::from_millis(300);

type Failure = Result<Infallible, NetlinkError>;

/// Notifies `changed` until `stop`.
pub async fn run(changed: Arc<Notify>, stop: CancellationToken) {
    let warn = |Err(error): Failure| {
        tracing::warn!(
            error = %chain(&error),
            "cannot watch the host's network for changes; they are noticed only by periodic checks"
        );
    };
    let all = async {
        tokio::join!(
            async { warn(uplinks(&changed).await) },
            async { warn(other_changes(&changed).await) },
            async {
                // The usual cause is a kernel without IPsec.
                let Err(error) = ipsec_policies(&changed).await;
                tracing::debug!(error = %chain(&error), "IPsec policies are not watched");
            }
        )
    };
    stop.run_until_cancelled(all).await;
}

async fn uplinks(changed: &Notify) -> Failure {
    let monitor = Monitor::open()?;
    loop {
        if concerns(&monitor.next().await?) {
            changed.notify_one();
            sleep(URGENT_PAUSE).await;
        }
    }
}

async fn ipsec_policies(changed: &Notify) -> Failure {
    let signal = ChangeSignal::open(Subject::IpsecPolicies)?;
    loop {
        signal.next().await?;
        changed.notify_one();
        sleep(URGENT_PAUSE).await;
    }
}

/// Each container that starts makes such changes, so the pass comes later: when the routes to other
/// nodes are due to be read again.
async fn other_changes(changed: &Notify) -> Failure {
    let signal = ChangeSignal::open(Subject::Network)?;
    loop {
        signal.next().await?;
        sleep(underlay::ASK_EVERY).await;
        changed.notify_one();
    }
}
