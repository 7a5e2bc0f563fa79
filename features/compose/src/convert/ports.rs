//! Pure: published ports. A port that was bound to one address must not open on others.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{add_to_label, entry, items, push, remove, take};
use super::lenient::read;
use super::report::Report;
use super::schema::{Port, Service};

pub(super) fn translate(service: &mut Value, path: &str, report: &mut Report) {
    let path = format!("{path}.ports");
    let given: Service = read(service);
    let Some(ports) = take(service, "ports") else { return };
    if given.is_on_host_network() {
        return report.note(&path, "dropped: the service uses the network of its node");
    }
    let mut addresses_by_port: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for mut port in items(&ports).iter().cloned() {
        let Port { host_ip, published, target, protocol, .. } = read(&port);
        remove(&mut port, &["host_ip", "published"]);
        let address = host_ip.to_string();
        let first = published.split('-').next().unwrap_or_default();
        let title = match first.parse::<u16>() {
            Ok(number @ 1..) => {
                *entry(&mut port, &["published"]) = json!(number);
                format!("{number}/{protocol}")
            }
            Err(_) if !published.is_empty() => {
                return report.refuse(&path, &format!("{published} is not a port number"));
            }
            Ok(0) | Err(_) => format!("a free port for {target}"),
        };
        if published != first {
            report.note(
                &path,
                &format!("all replicas share the first port of the range {published}"),
            );
        }
        let is_specific = !["", "0.0.0.0", "::"].contains(&address.as_str());
        addresses_by_port.entry(title).or_default().extend(is_specific.then_some(address));
        push(service, &["ports"], port);
    }
    let Some(addresses) = addresses_by_port.values().next() else { return };
    if addresses_by_port.values().any(|others| others != addresses) {
        return report.refuse(&format!("{path}.host_ip"), "all ports of a service must use the same addresses: remove the private port, and reach it with `swarmnet port forward`");
    }
    let titles = Vec::from_iter(addresses_by_port.keys().cloned()).join(", ");
    if addresses.is_empty() {
        let is_in_host_mode = given.ports.iter().all(|port| port.mode == "host");
        let nodes = if is_in_host_mode { "the nodes of its tasks" } else { "every node" };
        return report.note(&path, &format!("will be open on {nodes}: {titles}"));
    }
    let addresses = Vec::from_iter(addresses.iter().cloned()).join(",");
    add_to_label(service, labels::PUBLISH_ADDRESS.name, &addresses);
    report.note(&path, &format!("will be open only at {addresses}: {titles}"));
}
