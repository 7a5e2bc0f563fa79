//! Model objects as JSON documents inside protobuf envelopes.

use serde::Serialize;
use serde::de::{DeserializeOwned, Error as _};

/// Fields in stored logs, snapshots and backups that are no longer needed. A new field must not reuse
/// these names.
const RETIRED: [&str; 1] = ["removed_nodes"];

/// Error for a document that does not have the type of its message field.
#[derive(Debug, thiserror::Error)]
#[error("field {field} of the message is not valid")]
pub struct BadDocument {
    /// Name of the message field.
    pub field: &'static str,
    #[source]
    source: Box<dyn std::error::Error + Send + Sync>,
}

impl BadDocument {
    pub(crate) fn new(
        field: &'static str,
        source: impl std::error::Error + Send + Sync + 'static,
    ) -> Self {
        Self { field, source: Box::new(source) }
    }
}

/// Encodes an object as JSON.
pub fn encode<T: Serialize>(object: &T) -> Vec<u8> {
    serde_json::to_vec(object).expect("model types have string keys and no failing serializers")
}

/// Decodes the object in `field`.
///
/// # Errors
/// `BadDocument` with the name of the field.
pub fn decode<T: DeserializeOwned>(field: &'static str, bytes: &[u8]) -> Result<T, BadDocument> {
    serde_json::from_slice(bytes).map_err(|error| BadDocument::new(field, error))
}

/// Decodes an object that this version will store or carry out. Unknown parts would be lost
/// silently, so a document with an unknown part is refused.
///
/// # Errors
/// serde's errors; for a part that a newer version has written, an error with the path of that
/// part.
pub fn decode_whole<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, serde_json::Error> {
    let mut unknown = None;
    let mut document = serde_json::Deserializer::from_slice(bytes);
    let object = serde_ignored::deserialize(&mut document, |path| {
        let path = path.to_string();
        if !RETIRED.iter().any(|field| path.rsplit('.').next() == Some(field)) {
            unknown.get_or_insert(path);
        }
    })?;
    document.end()?;
    match unknown {
        None => Ok(object),
        Some(path) => Err(serde_json::Error::custom(format!("this version does not know {path}"))),
    }
}

#[cfg(test)]
mod tests {
    use swarmnet_model::testing;
    use swarmnet_model::view::{ItemKey, NetworkItem, Peer, ViewUpdate};

    use super::*;

    #[test]
    fn a_network_keeps_its_encryption_on_the_wire() {
        for encrypted in [false, true] {
            let network = NetworkItem { encrypted, ..testing::network("net", 1) };
            let document = encode(&network);
            assert_eq!(decode::<NetworkItem>("item", &document).unwrap(), network);
        }
    }

    #[test]
    fn a_view_update_survives_the_wire() {
        let update = ViewUpdate {
            generation: 3,
            full: true,
            put: vec![testing::keyed(testing::peer("n1", 110))],
            removed: vec![ItemKey::Settings],
        };
        let decoded: ViewUpdate = decode("view_update", &encode(&update)).unwrap();
        assert_eq!(decoded, update);
    }

    #[test]
    fn unknown_fields_are_not_dropped_silently() {
        let peer = r#"{"node_id": "n1", "hostname": "node01", "addr": "10.20.20.110"}"#;
        decode_whole::<Peer>(peer.as_bytes()).unwrap();
        let newer = peer.replace('}', r#", "zone": {"name": "a"}}"#);
        let error = decode_whole::<Peer>(newer.as_bytes()).unwrap_err();
        assert_eq!(error.to_string(), "this version does not know zone");
        assert_eq!(decode::<Peer>("peer", newer.as_bytes()).unwrap().hostname, "node01");
        assert!(decode_whole::<Peer>(format!("{peer}x").as_bytes()).is_err());
        let older = peer.replace('}', r#", "removed_nodes": {}}"#);
        decode_whole::<Peer>(older.as_bytes()).unwrap();
    }

    #[test]
    fn volumes_and_devices_of_a_node_need_no_new_field() {
        use swarmnet_model::node::firewall::{AcceptRule, ClosedRange};
        use swarmnet_model::{NodeDescription, NodeVolumes, Protocol};
        let plain = NodeDescription::default();
        let described = NodeDescription {
            plugins: vec![("Volume".to_owned(), "local".to_owned())],
            volumes: NodeVolumes { local: ["data".to_owned()].into(), ..NodeVolumes::default() },
            devices: [("/dev/dri".to_owned(), true), ("/dev/fuse".to_owned(), false)].into(),
            egress_sources: [
                ("192.0.2.0/24".parse().unwrap(), "192.0.2.25".parse().ok()),
                ("2001:db8::25".parse().unwrap(), None),
            ]
            .into(),
            closed_ranges: vec![ClosedRange {
                protocol: Protocol::Tcp,
                first: 1,
                last: 21,
                accept_rules: [AcceptRule::Firewalld { zone: "public".to_owned() }].into(),
            }],
            ..plain.clone()
        };
        assert_eq!(decode_whole::<NodeDescription>(&encode(&described)).unwrap(), described);
        let fields = |description| {
            let fields: serde_json::Map<_, _> =
                decode("description", &encode(description)).unwrap();
            fields.keys().cloned().collect::<Vec<_>>()
        };
        // The previous release reads `extensions`, and refuses any other field.
        assert_eq!(fields(&described), [fields(&plain), vec!["extensions".to_owned()]].concat());
        let stored = r#"["LocalVolume","data"],["Device","/dev/dri"],["AbsentDevice","/dev/fuse"]"#;
        assert!(String::from_utf8_lossy(&encode(&described)).contains(stored));
    }

    #[test]
    fn a_bad_document_names_its_field() {
        let error = decode::<ViewUpdate>("view_update", b"{").unwrap_err();
        assert_eq!(error.to_string(), "field view_update of the message is not valid");
    }

    #[test]
    fn a_rule_with_only_ipv6_has_an_ipv4_list_for_nobody() {
        use swarmnet_model::labels::value::prefixes;
        use swarmnet_model::network::publish::PublishRules;
        for (text, ipv4) in [("2001:db8::/32", "0.0.0.0/32"), ("10.0.0.7,fd00::7", "10.0.0.7/32")] {
            let list = prefixes(text).unwrap();
            let rules = PublishRules { allow: list.clone(), addresses: list, ..Default::default() };
            let document = encode(&rules);
            assert_eq!(decode::<PublishRules>("rules", &document).unwrap(), rules);
            let fields: serde_json::Value = decode("rules", &document).unwrap();
            assert_eq!(fields["allow"], serde_json::json!([ipv4]));
            assert_eq!(fields["addresses"], fields["allow"]);
        }
    }
}
