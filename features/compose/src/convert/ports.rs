//! Pure: published ports. A port that was bound to one address must not open on others.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{add_to_label, entry, items, push, remove, take};
use super::report::Report;
use super::schema::{Port, Service};

const AUTOMATIC: &str = "a free port for";

#[derive(Default)]
pub(super) struct Published<'p> {
    /// Empty if the ports are dropped.
    pub(super) ports: &'p [Port],
    pub(super) descriptions: Vec<String>,
    /// True if a port is open at all addresses.
    pub(super) is_public: bool,
}

pub(super) fn translate<'p>(
    service: &mut Value,
    given: &'p Service,
    is_isolated: bool,
    path: &str,
    report: &mut Report,
) -> Published<'p> {
    let path = format!("{path}.ports");
    let mut published = Published::default();
    let Some(ports) = take(service, "ports") else { return published };
    if given.is_on_host_network() {
        report.note(&path, "dropped: the service uses the network of its node");
        return published;
    }
    if is_isolated {
        report.note(&path, "dropped: as with Docker Compose, a service with only internal networks publishes nothing");
        return published;
    }
    published.ports = &given.ports;
    let mut by_addresses: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (title, addresses) in add_ports(service, items(&ports), &given.ports, &path, report) {
        by_addresses.entry(Vec::from_iter(addresses).join(",")).or_default().push(title);
    }
    for (addresses, titles) in &by_addresses {
        let place = if !addresses.is_empty() {
            format!("only at {addresses}")
        } else if given.ports.iter().all(|port| port.mode == "host") {
            "on the nodes of its tasks".to_owned()
        } else {
            "on every node".to_owned()
        };
        let description = format!("open {place}: {}", titles.join(", "));
        report.note(&path, &format!("will be {description}"));
        published.descriptions.push(description);
        if addresses.is_empty() {
            published.is_public = true;
        } else if by_addresses.len() == 1 {
            add_to_label(service, labels::PUBLISH_ADDRESS.name, addresses);
        } else if titles.iter().any(|title| title.starts_with(AUTOMATIC)) {
            report.refuse(
                &format!("{path}.host_ip"),
                "a port with an address of its own needs a published port number",
            );
        } else {
            for title in titles {
                add_to_label(service, &format!("{}{title}", labels::PORT_ADDRESS.name), addresses);
            }
        }
    }
    published
}

/// Returns the addresses of each port, by a title such as `443/tcp`.
fn add_ports(
    service: &mut Value,
    written: &[Value],
    ports: &[Port],
    path: &str,
    report: &mut Report,
) -> BTreeMap<String, BTreeSet<String>> {
    let mut addresses_by_port: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (mut port, given) in written.iter().cloned().zip(ports) {
        let Port { host_ip, published, target, protocol, .. } = given;
        remove(&mut port, &["host_ip", "published"]);
        let address = host_ip.to_string();
        let first = published.split('-').next().unwrap_or_default();
        let title = match first.parse::<u16>() {
            Ok(number @ 1..) => {
                *entry(&mut port, &["published"]) = json!(number);
                format!("{number}/{protocol}")
            }
            Err(_) if !published.is_empty() => {
                report.refuse(path, &format!("{published} is not a port number"));
                continue;
            }
            Ok(0) | Err(_) => format!("{AUTOMATIC} {target}"),
        };
        if *published != first {
            report
                .note(path, &format!("all replicas share the first port of the range {published}"));
        }
        let is_specific = !["", "0.0.0.0", "::"].contains(&address.as_str());
        addresses_by_port.entry(title).or_default().extend(is_specific.then_some(address));
        push(service, &["ports"], port);
    }
    addresses_by_port
}
