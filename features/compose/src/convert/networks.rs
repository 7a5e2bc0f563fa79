//! Pure: networks, and the names and addresses of services on them.

use serde_json::{Value, json};
use swarmnet_model::labels;

use super::document::{entry, items, members, members_mut, push, set_default, take, text};
use super::report::Report;

pub(super) fn translate(stack: &mut Value, report: &mut Report) {
    for (name, network) in members_mut(stack, "networks") {
        translate_network(network, &format!("networks.{name}"), report);
    }
    let names: Vec<_> = members(&stack["services"]).map(|(name, _)| name.clone()).collect();
    let mut aliases = Vec::new();
    let mut modes = Vec::new();
    for (name, service) in members_mut(stack, "services") {
        let own =
            take(service, "container_name").into_iter().chain(service.get("hostname").cloned());
        aliases.extend(own.map(|alias| (name.clone(), text(&alias))));
        for link in items(&take(service, "links").unwrap_or_default()) {
            if let Some((target, alias)) = text(link).split_once(':') {
                aliases.push((target.to_owned(), alias.to_owned()));
            }
        }
        let fixed = members_mut(service, "networks").filter_map(|(network, options)| {
            Some((format!("{}{network}", labels::ADDRESS.name), take(options, "ipv4_address")?))
        });
        for (label, address) in Vec::from_iter(fixed) {
            set_default(service, &["deploy", "labels", &label], address);
        }
        modes.extend(take(service, "network_mode").map(|mode| (name.clone(), text(&mode))));
    }
    for (name, alias) in aliases {
        if alias == name || alias.contains("{{") || !names.contains(&name) {
            continue;
        }
        if modes.iter().any(|(service, _)| *service == name) {
            report.note(&format!("services.{name}"), &format!("the name {alias} from container_name, hostname or links does not resolve with network_mode"));
        }
        for (_, options) in members_mut(entry(stack, &["services", &name]), "networks") {
            push(options, &["aliases"], json!(alias));
        }
    }
    // After the aliases, which the engine's own networks refuse.
    for (name, mode) in modes {
        let path = format!("services.{name}.network_mode");
        match mode.as_str() {
            "host" | "bridge" => {
                *entry(stack, &["services", &name, "networks"]) = json!({&mode: null});
                let definition = json!({"name": mode, "external": true});
                set_default(stack, &["networks", &mode], definition.clone());
                if stack["networks"][&mode] != definition { report.refuse(&path, &format!("rename the project's own network {mode}")); }
            }
            "none" => report.refuse(&path, "use a separate network with `internal: true`"),
            _ => report.refuse(&path, "tasks cannot share a network namespace: put both services on one network, and call the other one by its name"),
        }
    }
}

fn translate_network(network: &mut Value, path: &str, report: &mut Report) {
    if network["ipam"] == json!({}) {
        take(network, "ipam");
    }
    if !["", "bridge", "overlay"]
        .contains(&text(&take(network, "driver").unwrap_or_default()).as_str())
    {
        report.refuse(&format!("{path}.driver"), "create the network with `docker network create --scope swarm`, and declare it `external`");
    }
    for (option, value) in members(&take(network, "driver_opts").unwrap_or_default()) {
        let path = format!("{path}.driver_opts.{option}");
        match (option.strip_prefix("com.docker.network.bridge."), text(value).as_str()) {
            (None, _) => set_default(network, &["driver_opts", option], value.clone()),
            (Some("name"), _) | (_, "true" | "0.0.0.0") => report.note(&path, "dropped: an overlay network has no bridge"),
            (Some(_), _) => report.refuse(&path, "restrict access with the address of each port, `internal: true` or a network policy"),
        }
    }
}
