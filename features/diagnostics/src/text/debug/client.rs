//! Pure: text of `swarmnet debug client`.

use std::fmt;
use std::time::Duration;

use swarmnet_model::diagnostics::query::Ipv6Client;
use swarmnet_model::moment::duration_text;

use crate::text::table;

/// Table of IPv6 clients, each with the host name of the node that has served it.
pub struct ClientTable<'a>(pub &'a [(String, Ipv6Client)]);

impl fmt::Display for ClientTable<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let row = |(host, client6): &(String, Ipv6Client)| {
            let last = client6.seconds_ago.map(|seconds| {
                format!("{} ago", duration_text(Duration::from_secs(seconds.into())))
            });
            let [alias, address] = [client6.alias.to_string(), client6.address.to_string()];
            vec![alias, address, host.clone(), last.unwrap_or_default()]
        };
        let rows: Vec<_> = self.0.iter().map(row).collect();
        table::write(f, &["ALIAS", "CLIENT", "NODE", "LAST CONNECTION"], &rows)
    }
}
