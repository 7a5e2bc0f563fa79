//! IPv6 routes of the host, for ports with allowed IPv6 clients.
//!
//! A router has hundreds of thousands of them. So they are listed only for such ports, a long list is
//! listed again only once a minute, and a failure keeps the last list.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::error::chain;
use crate::netlink::Netlink;
use crate::netlink::ipv6::Route6;

/// Longest list that every reading of the host lists again.
const SHORT_MAX: usize = 2_048;
/// Pause after a longer list, or a failure; a little shorter than that between two regular passes.
const PAUSE: Duration = Duration::from_secs(55);

/// IPv6 routes of the host, as last listed.
#[derive(Debug, Default)]
pub struct HostRoutes6 {
    routes: Option<Arc<[Route6]>>,
    rests_until: Option<Instant>,
}

impl HostRoutes6 {
    /// Returns `None` if the routes are not needed, or could never be listed.
    pub fn get(&self) -> Option<Arc<[Route6]>> {
        self.routes.clone()
    }

    /// Lists the routes again if that is due.
    pub async fn follow(&mut self, netlink: &Netlink, are_needed: bool) {
        if !are_needed {
            *self = Self::default();
        } else if self.rests_until.is_none_or(|until| until <= Instant::now()) {
            let listed = netlink.routes6().await.inspect_err(|error| {
                tracing::warn!(
                    error = %chain(error),
                    "cannot list the host's IPv6 routes; allowed IPv6 clients are judged by the \
                     last known routes"
                );
            });
            self.take(listed.ok(), Instant::now());
        }
    }

    fn take(&mut self, listed: Option<Vec<Route6>>, now: Instant) {
        let is_cheap = listed.as_ref().is_some_and(|routes| routes.len() <= SHORT_MAX);
        self.rests_until = (!is_cheap).then(|| now + PAUSE);
        self.routes = listed.map(Arc::from).or(self.routes.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_list_and_a_failure_bring_a_pause_and_keep_the_routes() {
        let (mut known, now) = (HostRoutes6::default(), Instant::now());
        let route = Route6 { net: "::/0".parse().unwrap(), ifindex: 2 };
        let mut after = |count: Option<usize>| {
            known.take(count.map(|count| vec![route; count]), now);
            (known.get().map(|routes| routes.len()), known.rests_until.is_some())
        };
        assert_eq!(after(None), (None, true));
        assert_eq!(after(Some(SHORT_MAX + 1)), (Some(SHORT_MAX + 1), true));
        assert_eq!(after(Some(3)), (Some(3), false));
        assert_eq!(after(None), (Some(3), true));
    }
}
