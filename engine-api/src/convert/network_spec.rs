//! Pure: the request for a swarm network.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::str::FromStr;

use ipnetwork::IpNetwork;
use serde_json::Value;
use swarmnet_model::network::dual_stack::Ipv6Spec;
use swarmnet_model::network::encryption::ENCRYPTED_OPTION;
use swarmnet_model::{CallError, Document, IpamConfig, NetworkSpec, NodeNetworkSpec};

use crate::error::ApiError;
use crate::json::wire;

const OVERLAY: &str = "overlay";

wire! {
    NetworkBody {
        "Name" => name: String,
        "CheckDuplicate" => check_duplicate: bool,
        "Driver" => driver: String,
        "Scope" => scope: String,
        "EnableIPv4" => enable_ipv4: Option<bool>,
        "EnableIPv6" => enable_ipv6: bool,
        "IPAM" => ipam: Ipam,
        "Internal" => internal: bool,
        "Attachable" => attachable: bool,
        "Ingress" => ingress: bool,
        "ConfigOnly" => config_only: bool,
        "ConfigFrom" => config_from: Option<ConfigFrom>,
        "Options" => options: BTreeMap<String, String>,
        "Labels" => labels: BTreeMap<String, String>,
    }
}

wire! {
    Ipam {
        "Driver" => driver: String,
        "Options" => options: BTreeMap<String, String>,
        "Config" => config: Vec<IpamBody>,
    }
}

wire! {
    IpamBody {
        "Subnet" => subnet: String,
        "IPRange" => range: String,
        "Gateway" => gateway: String,
        "AuxiliaryAddresses" => auxiliary: BTreeMap<String, String>,
    }
}

wire! { ConfigFrom { "Network" => network: String, } }

impl NetworkBody {
    /// True if the managers create the network, false if the engine does.
    pub(crate) fn is_for_swarm(&self) -> bool {
        self.driver == OVERLAY || self.scope == "swarm" || self.ingress
    }
}

/// Drivers whose networks the engine of each node creates.
const NODE_DRIVERS: [&str; 3] = ["bridge", "ipvlan", "macvlan"];

/// Reads the spec of a network that the engine of each node creates; `None` for other drivers.
///
/// # Errors
/// 400 for a malformed address, 501 for what this version cannot do.
pub(crate) fn node_spec(
    body: &NetworkBody,
    document: &Value,
) -> Result<Option<NodeNetworkSpec>, ApiError> {
    if !NODE_DRIVERS.contains(&body.driver.as_str()) {
        return Ok(None);
    }
    let cases = [
        (body.attachable, "attachable swarm networks of drivers other than overlay are"),
        (body.ingress, "ingress networks of drivers other than overlay are"),
        (body.config_only, "configuration networks of the swarm are"),
        (
            body.options.contains_key(ENCRYPTED_OPTION),
            "encrypted networks of drivers other than overlay are",
        ),
    ];
    if let Some((_, what)) = cases.iter().find(|(present, _)| *present) {
        return Err(ApiError::unsupported(what));
    }
    body.ipam.config.iter().try_for_each(check_syntax)?;
    Ok(Some(NodeNetworkSpec {
        name: body.name.clone(),
        driver: body.driver.clone(),
        labels: body.labels.clone(),
        document: Document(document.to_string()),
    }))
}

/// Checks the form of all addresses: Docker CLI 29 lists no networks while one has a malformed address.
fn check_syntax(config: &IpamBody) -> Result<(), ApiError> {
    prefix::<IpNetwork>(&config.subnet, "subnet ")?;
    prefix::<IpNetwork>(&config.range, "range ")?;
    read::<IpAddr>(&config.gateway, "gateway ", true)?;
    for (name, address) in &config.auxiliary {
        read::<IpAddr>(address, &format!("auxiliary address {name}="), true)?;
    }
    Ok(())
}

/// Reads the spec of a swarm network.
///
/// # Errors
/// 400 and 403 with Docker's texts, 501 for unsupported settings: no setting is ignored silently.
pub(crate) fn spec(body: NetworkBody, document: &Value) -> Result<NetworkSpec, ApiError> {
    check_scope(&body)?;
    refuse_unsupported(&body)?;
    let (configs6, configs): (Vec<_>, Vec<_>) =
        body.ipam.config.iter().partition(|config| config.subnet.contains(':'));
    Ok(NetworkSpec {
        ipv6: ipv6(body.enable_ipv6, &configs6)?,
        name: body.name,
        labels: body.labels.into(),
        internal: body.internal,
        attachable: body.attachable,
        ingress: body.ingress,
        ipam: configs.into_iter().map(ipam).collect::<Result<_, _>>()?,
        options: body.options,
        document: Document(document.to_string()),
    })
}

/// Checks the scope: an overlay belongs to the swarm, which Docker calls `global` as well.
fn check_scope(body: &NetworkBody) -> Result<(), ApiError> {
    match body.scope.as_str() {
        "local" if body.driver == OVERLAY => {
            Err(ApiError::forbidden("cannot downgrade network scope for overlay networks"))
        }
        "" | "swarm" | "global" | "local" => Ok(()),
        other => Err(ApiError::bad_request(format!("invalid network scope '{other}'"))),
    }
}

fn refuse_unsupported(body: &NetworkBody) -> Result<(), ApiError> {
    let driver = body.driver.as_str();
    let ipam_driver = body.ipam.driver.as_str();
    let cases = [
        (!matches!(driver, OVERLAY | ""), "swarm networks of drivers other than overlay are"),
        (body.enable_ipv4 == Some(false), "swarm networks without IPv4 are"),
        (body.config_only || body.config_from.is_some_and_named(), "configuration networks are"),
        (!matches!(ipam_driver, "default" | ""), "IPAM drivers other than default are"),
    ];
    match cases.iter().find(|(present, _)| *present) {
        Some((_, what)) => Err(ApiError::unsupported(what)),
        None => Ok(()),
    }
}

trait Named {
    fn is_some_and_named(&self) -> bool;
}

impl Named for Option<ConfigFrom> {
    fn is_some_and_named(&self) -> bool {
        self.as_ref().is_some_and(|from| !from.network.is_empty())
    }
}

fn ipam(body: &IpamBody) -> Result<IpamConfig, ApiError> {
    let auxiliary = |(name, text): (&String, &String)| {
        let what = format!("auxiliary address {name}=");
        let address = address(text, &what)?.ok_or_else(|| refused(&format!("invalid {what}")))?;
        Ok::<_, ApiError>((name.clone(), address))
    };
    let config = IpamConfig {
        subnet: prefix(&body.subnet, "subnet ")?,
        range: prefix(&body.range, "range ")?,
        gateway: address(&body.gateway, "gateway ")?,
        auxiliary: body.auxiliary.iter().map(auxiliary).collect::<Result<_, _>>()?,
    };
    check_inside(&config, body)?;
    Ok(config)
}

/// Reads the IPv6 settings. An IPv6 subnet enables IPv6, too, because stack files have no other way.
fn ipv6(is_enabled: bool, configs: &[&IpamBody]) -> Result<Option<Ipv6Spec>, ApiError> {
    match configs {
        [] => Ok(is_enabled.then(Ipv6Spec::default)),
        [config] if config.range.is_empty() && config.auxiliary.is_empty() => {
            let subnet = prefix(&config.subnet, "subnet ")?;
            Ok(Some(Ipv6Spec { subnet, gateway: read(&config.gateway, "gateway ", true)? }))
        }
        [config] => Err(refused(&format!(
            "subnet {}: set ranges and auxiliary addresses on the IPv4 subnet, which IPv6 addresses follow",
            config.subnet
        ))),
        [..] => Err(refused("a network has one IPv6 subnet")),
    }
}

fn check_inside(config: &IpamConfig, body: &IpamBody) -> Result<(), ApiError> {
    let inside = |addr: Ipv4Addr| config.subnet.is_none_or(|subnet| subnet.contains(addr));
    let outside = |what: &str| refused(&format!("subnet {} does not contain {what}", body.subnet));
    let range = config.range;
    if range.is_some_and(|range| !inside(range.network()) || !inside(range.broadcast())) {
        return Err(outside(&format!("range {}", body.range)));
    }
    if config.gateway.is_some_and(|gateway| !inside(gateway)) {
        return Err(outside(&format!("gateway {}", body.gateway)));
    }
    match config.auxiliary.iter().find(|(_, addr)| !inside(**addr)) {
        Some((name, addr)) => Err(outside(&format!("auxiliary address {name}={addr}"))),
        None => Ok(()),
    }
}

/// Reads a prefix as Go does: digits after the slash, no mask. Empty = absent.
fn prefix<T: FromStr>(text: &str, what: &str) -> Result<Option<T>, ApiError> {
    let length = text.split_once('/').map(|(_, length)| length);
    let digits = length.is_some_and(|length| length.bytes().all(|byte| byte.is_ascii_digit()));
    read(text, what, digits)
}

fn address(text: &str, what: &str) -> Result<Option<Ipv4Addr>, ApiError> {
    read(text, what, true)
}

fn read<T: FromStr>(text: &str, what: &str, well_formed: bool) -> Result<Option<T>, ApiError> {
    match text {
        "" => Ok(None),
        _ => match text.parse() {
            Ok(value) if well_formed => Ok(Some(value)),
            _ => Err(refused(&format!("invalid {what}{text}"))),
        },
    }
}

fn refused(what: &str) -> ApiError {
    CallError::invalid(format!("ipam configuration: {what}")).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::{read, typed};

    fn refused(config: &str) -> String {
        let driver =
            if config.contains("Driver\":\"macvlan") { "" } else { r#""Driver":"overlay","# };
        let text = format!(r#"{{{driver}"Name":"n",{config}}}"#);
        let document = read::<NetworkBody>(text.as_bytes()).unwrap();
        let body: NetworkBody = typed(&document.value).unwrap();
        assert!(body.is_for_swarm());
        spec(body, &document.value).unwrap_err().message().to_owned()
    }

    #[test]
    fn address_ranges_are_checked() {
        let ipam = |config: &str| refused(&format!(r#""IPAM":{{"Config":[{config}]}}"#));
        for (config, text) in [
            (r#"{"Subnet":"10.9.0.0"}"#, "invalid subnet 10.9.0.0"),
            (r#"{"Subnet":"10.9.0.0/33"}"#, "invalid subnet 10.9.0.0/33"),
            (r#"{"Subnet":"10.9.0.0/+24"}"#, "invalid subnet 10.9.0.0/+24"),
            (r#"{"Subnet":"10.9.0.0/255.255.255.0"}"#, "invalid subnet 10.9.0.0/255.255.255.0"),
            (r#"{"Subnet":"10.9.0.0/"}"#, "invalid subnet 10.9.0.0/"),
            (r#"{"Subnet":"10.9.0.256/24"}"#, "invalid subnet 10.9.0.256/24"),
            (r#"{"Subnet":" 10.9.0.0/24"}"#, "invalid subnet  10.9.0.0/24"),
            (r#"{"Subnet":"10.9.0.0/24","IPRange":"x"}"#, "invalid range x"),
            (
                r#"{"Subnet":"10.9.0.0/24","IPRange":"10.8.0.0/25"}"#,
                "subnet 10.9.0.0/24 does not contain range 10.8.0.0/25",
            ),
            (r#"{"Subnet":"10.9.0.0/24","Gateway":"10.9.0"}"#, "invalid gateway 10.9.0"),
            (
                r#"{"Subnet":"10.9.0.0/24","Gateway":"10.8.0.1"}"#,
                "subnet 10.9.0.0/24 does not contain gateway 10.8.0.1",
            ),
            (
                r#"{"Subnet":"10.9.0.0/24","AuxiliaryAddresses":{"a":"10.8.0.1"}}"#,
                "subnet 10.9.0.0/24 does not contain auxiliary address a=10.8.0.1",
            ),
            (
                r#"{"Subnet":"10.9.0.0/24","AuxiliaryAddresses":{"a":"x"}}"#,
                "invalid auxiliary address a=x",
            ),
            (
                r#"{"Subnet":"10.9.0.0/24","AuxiliaryAddresses":{"a":""}}"#,
                "invalid auxiliary address a=",
            ),
        ] {
            let wanted =
                format!("rpc error: code = InvalidArgument desc = ipam configuration: {text}");
            assert_eq!(ipam(config), wanted);
        }
    }

    #[test]
    fn unsupported_network_options_are_never_ignored() {
        for (config, text) in [
            (r#""EnableIPv4":false"#, "swarm networks without IPv4 are not supported"),
            (r#""Driver":"weave","Scope":"swarm""#, "drivers other than overlay"),
            (r#""ConfigOnly":true"#, "configuration networks"),
            (r#""ConfigFrom":{"Network":"x"}"#, "configuration networks"),
            (r#""IPAM":{"Driver":"x"}"#, "IPAM drivers"),
        ] {
            let message = refused(config);
            assert!(message.contains(text), "{config}: {message}");
        }
    }

    #[test]
    fn an_overlay_is_never_local() {
        let text = "cannot downgrade network scope for overlay networks";
        assert_eq!(refused(r#""Scope":"local""#), text);
        assert_eq!(refused(r#""Scope":"galaxy""#), "invalid network scope 'galaxy'");
    }

    #[test]
    fn wrong_ipv6_settings_are_named() {
        for (config, text) in [
            (r#"{"Subnet":"2001:db8::"}"#, "invalid subnet 2001:db8::"),
            (r#"{"Subnet":"fd00::/64","Gateway":"10.9.0.1"}"#, "invalid gateway 10.9.0.1"),
            (r#"{"Subnet":"10.9.0.0/24","Gateway":"fd00::1"}"#, "invalid gateway fd00::1"),
            (r#"{"Subnet":"fd00::/64","IPRange":"fd00::/80"}"#, "on the IPv4 subnet"),
            (r#"{"Subnet":"fd00::/64"},{"Subnet":"fd01::/64"}"#, "one IPv6 subnet"),
        ] {
            let message = refused(&format!(r#""IPAM":{{"Config":[{config}]}}"#));
            assert!(message.contains(text), "{config}: {message}");
        }
    }
}
