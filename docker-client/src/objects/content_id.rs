//! Pure: content ids, which are equal for images that behave alike. The engine's own ids differ between its two image
//! stores.
//!
//! Engines describe the same image differently: the classic store of Engine 29 turns the port `8080` into `8080/tcp`,
//! and engines before 25 omit the start interval of a health check. Managers store these ids, so their computation
//! must not change. A stored id may also be the digest of one engine's description as it is.

use std::collections::BTreeSet;

use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use super::system::Image;

const SETTINGS: [&str; 11] = [
    "Cmd",
    "Entrypoint",
    "Env",
    PORTS,
    HEALTH_CHECK,
    "Labels",
    "Shell",
    "StopSignal",
    "User",
    "Volumes",
    "WorkingDir",
];
const PORTS: &str = "ExposedPorts";
const HEALTH_CHECK: &str = "Healthcheck";
const DEFAULT_PROTOCOL: &str = "/tcp";
/// Most TCP ports for which every mix of the two spellings is tried. Beyond that, all have the same spelling.
const MIXED_PORTS_MAX: usize = 4;

impl Image {
    /// Returns the id that all engines agree on.
    pub fn content_id(&self) -> String {
        self.digest(&without_start_interval(with_ports(&self.config, &[])))
    }

    /// Returns every id that may be stored for this image.
    pub fn content_ids(&self) -> BTreeSet<String> {
        let ports = self.config[PORTS].as_object().into_iter().flat_map(Map::keys);
        let tcp_ports: Vec<&str> = ports.filter_map(|port| tcp_number(port)).collect();
        let mut choices = vec![Vec::new(), tcp_ports.clone()];
        if tcp_ports.len() <= MIXED_PORTS_MAX {
            choices = subsets(&tcp_ports);
        }
        let mut ids = BTreeSet::from([self.digest(&self.config)]);
        for bare_ports in choices {
            let config = with_ports(&self.config, &bare_ports);
            ids.insert(self.digest(&config));
            ids.insert(self.digest(&without_start_interval(config)));
        }
        ids
    }

    pub fn has_content(&self, content_id: &str) -> bool {
        self.content_id() == content_id || self.content_ids().contains(content_id)
    }

    fn digest(&self, config: &Value) -> String {
        let unset = [json!(""), json!([]), json!({})];
        let settings = SETTINGS.map(|name| config.get(name).filter(|value| !unset.contains(value)));
        let mut content = json!([self.architecture, self.root_fs["Layers"], settings]);
        content.sort_all_objects();
        Sha256::digest(content.to_string()).iter().map(|byte| format!("{byte:02x}")).collect()
    }
}

/// Returns the number of a TCP port in either spelling.
fn tcp_number(port: &str) -> Option<&str> {
    Some(port.strip_suffix(DEFAULT_PROTOCOL).unwrap_or(port)).filter(|number| !number.contains('/'))
}

/// Returns the settings in which exactly the `bare_ports` have no protocol.
fn with_ports(config: &Value, bare_ports: &[&str]) -> Value {
    let mut config = config.clone();
    if let Some(ports) = config.get_mut(PORTS).and_then(Value::as_object_mut) {
        for (port, value) in std::mem::take(ports) {
            let spelling = match tcp_number(&port) {
                Some(number) if bare_ports.contains(&number) => number.to_owned(),
                Some(number) => format!("{number}{DEFAULT_PROTOCOL}"),
                None => port,
            };
            ports.insert(spelling, value);
        }
    }
    config
}

fn without_start_interval(mut config: Value) -> Value {
    if let Some(check) = config.get_mut(HEALTH_CHECK).and_then(Value::as_object_mut) {
        check.remove("StartInterval");
    }
    config
}

fn subsets<'p>(ports: &[&'p str]) -> Vec<Vec<&'p str>> {
    let mut subsets = vec![Vec::new()];
    for port in ports {
        for mut subset in subsets.clone() {
            subset.push(*port);
            subsets.push(subset);
        }
    }
    subsets
}

#[cfg(test)]
mod tests {
    use super::*;

    fn content_id(id: &str, config: &Value) -> String {
        image(id, config).content_id()
    }

    fn image(id: &str, config: &Value) -> Image {
        let inspected = json!({
            "Id": id, "Architecture": "amd64", "Config": config,
            "RootFS": {"Type": "layers", "Layers": ["sha256:2", "sha256:1"]},
        });
        serde_json::from_value::<Image>(inspected).unwrap()
    }

    #[test]
    fn a_content_id_never_changes() {
        let config = json!({
            "Cmd": ["serve"], "Entrypoint": ["/app"], "Env": ["B=2", "A=1"],
            "ExposedPorts": {"80/tcp": {}}, "Healthcheck": {"Test": ["NONE"], "Retries": 3},
            "Labels": {"b": "2", "a": "1"}, "Shell": ["sh"], "StopSignal": "SIGINT",
            "User": "app", "Volumes": {"/data": {}}, "WorkingDir": "/srv"
        });
        assert_eq!(
            content_id("a", &config),
            "1394cb6d4d30a7bb774c30a781119106b58d05ad431621eb780616b5b2e03f07"
        );
    }

    #[test]
    fn a_content_id_ignores_the_engine_id_and_unset_settings() {
        let unset = json!({"Cmd": null, "Env": [], "Labels": {}, "User": "", "Hostname": "h"});
        assert_eq!(content_id("a", &unset), content_id("b", &json!({})));
    }

    /// Returns one image as Engine 28, the classic store of Engine 29, and Engine 24 describe it.
    fn renderings() -> [Image; 3] {
        let health = json!({"Test": ["CMD", "true"], "StartInterval": 5});
        let older_health = json!({"Test": ["CMD", "true"]});
        let written = json!({"53/udp": {}, "80/tcp": {}, "8080": {}});
        let completed = json!({"53/udp": {}, "80/tcp": {}, "8080/tcp": {}});
        [(&written, &health), (&completed, &health), (&written, &older_health)].map(
            |(ports, health)| image("a", &json!({"ExposedPorts": ports, "Healthcheck": health})),
        )
    }

    #[test]
    fn all_engines_give_the_same_content_id() {
        let ids = renderings().map(|image| image.content_id());
        assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
        assert_ne!(ids[0], content_id("a", &json!({"ExposedPorts": {"8080/udp": {}}})));
    }

    #[test]
    fn ids_of_unchanged_descriptions_match_after_an_upgrade_of_the_engine() {
        let [of_28, of_29, of_24] = renderings();
        for stored in [&of_24, &of_28, &of_29].map(|image| image.digest(&image.config)) {
            assert!(of_28.has_content(&stored));
            assert!(of_29.has_content(&stored));
            assert!(!image("a", &json!({})).has_content(&stored));
        }
    }
}
