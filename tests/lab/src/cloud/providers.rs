//! The calls of the example hooks, answered as the API manuals of Hetzner, DigitalOcean and AWS describe them.
//!
//! The token and the access key are `lab`; signatures are not verified. The id of a host or an address is its last octet.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use super::{Cloud, Delivery, Request};
use crate::spec::Host;

/// Last octets of the floating addresses that the account has.
const OCTETS: std::ops::RangeInclusive<u8> = 241..=244;
/// The addresses among them that are Elastic IPs.
const AWS_OCTETS: std::ops::RangeInclusive<u8> = 243..=244;
const AWS_ROLES: &str = "GET /latest/meta-data/iam/security-credentials/";

fn id(host: &Host) -> u8 {
    host.address.octets()[3]
}

fn floating(octet: u8) -> Ipv4Addr {
    Ipv4Addr::new(203, 0, 113, octet)
}

fn holder(cloud: &Cloud, address: Ipv4Addr) -> Option<u8> {
    cloud.assignments.get(&address).map(|(host, _)| id(host))
}

pub(super) fn answer(cloud: &mut Cloud, request: &Request) -> Result<String> {
    let (own, has_session) =
        (id(&request.caller), request.head.contains("X-aws-ec2-metadata-token: session"));
    Ok(match request.line.as_str() {
        "GET /hetzner/v1/metadata/instance-id" | "GET /metadata/v1/id" => own.to_string(),
        "PUT /latest/api/token" => "session".to_owned(),
        "GET /latest/meta-data/instance-id" if has_session => format!("i-{own}"),
        "GET /latest/meta-data/placement/region" if has_session => "lab-1".to_owned(),
        AWS_ROLES if has_session => "role".to_owned(),
        line if has_session && line.strip_prefix(AWS_ROLES) == Some("role") => {
            json!({"AccessKeyId": "lab", "SecretAccessKey": "secret", "Token": "role"}).to_string()
        }
        "POST /" => aws(cloud, request)?,
        _ => with_token(cloud, request)?.to_string(),
    })
}

/// Answers for Hetzner (`/v1`), which routes, and for DigitalOcean (`/v2`), which translates.
fn with_token(cloud: &mut Cloud, request: &Request) -> Result<Value> {
    ensure!(request.head.contains("Authorization: Bearer lab\r\n"), "unauthorized");
    let (body, own) =
        (serde_json::from_str::<Value>(&request.body).unwrap_or_default(), id(&request.caller));
    let path = request.line.split('?').next().unwrap_or_default();
    Ok(match Vec::from_iter(path.split('/'))[..] {
        ["GET ", "v1", "floating_ips"] => {
            let entry =
                |it| json!({"id": it, "ip": floating(it), "server": holder(cloud, floating(it))});
            json!({"floating_ips": Vec::from_iter(OCTETS.map(entry)), "meta": {"pagination": {"next_page": null}}})
        }
        ["POST ", "v1", "floating_ips", octet, "actions", "assign"]
            if body == json!({"server": own}) =>
        {
            cloud.assign(floating(octet.parse()?), &request.caller, Delivery::Routed)?;
            json!({"action": {"id": 1, "status": "running"}})
        }
        ["GET ", "v1", "actions", "1"] => json!({"action": {"id": 1, "status": "success"}}),
        ["GET ", "v2", "reserved_ips", address] => {
            json!({"reserved_ip": {"ip": address, "droplet": holder(cloud, address.parse()?).map(|id| json!({"id": id}))}})
        }
        ["POST ", "v2", "reserved_ips", address, "actions"]
            if body == json!({"type": "assign", "droplet_id": own}) =>
        {
            cloud.assign(address.parse()?, &request.caller, Delivery::Translated)?;
            json!({"action": {"id": 1, "status": "in-progress"}})
        }
        ["GET ", "v2", "reserved_ips", _, "actions", "1"] => {
            json!({"action": {"id": 1, "status": "completed"}})
        }
        _ => bail!("no such call: {}", request.line),
    })
}

fn aws(cloud: &mut Cloud, request: &Request) -> Result<String> {
    let is_signed =
        ["AWS4-HMAC-SHA256 Credential=lab/", "/lab-1/ec2/", "X-Amz-Security-Token: role"];
    ensure!(is_signed.iter().all(|it| request.head.contains(it)), "AuthFailure");
    let parameter = |name: &str| {
        let value = request.body.split('&').find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        value.with_context(|| format!("MissingParameter {name}"))
    };
    if let Ok(instance) = parameter("Filter.1.Value.1") {
        let is_held = |address: &Ipv4Addr| {
            holder(cloud, *address).is_some_and(|id| instance == format!("i-{id}"))
        };
        let held = AWS_OCTETS.map(floating).find(is_held);
        let item = held.map(|address| format!("<item><publicIp>{address}</publicIp></item>"));
        return Ok(format!("<addressesSet>{}</addressesSet>", item.unwrap_or_default()));
    }
    if parameter("Action")? == "DescribeAddresses" {
        let address: Ipv4Addr = parameter("PublicIp.1")?.parse()?;
        let instance = holder(cloud, address).map(|id| format!("<instanceId>i-{id}</instanceId>"));
        let allocation = format!("<allocationId>eipalloc-{}</allocationId>", address.octets()[3]);
        return Ok(format!(
            "<addressesSet><item>{allocation}{}</item></addressesSet>",
            instance.unwrap_or_default()
        ));
    }
    let wanted = ["Action", "InstanceId", "AllowReassociation"]
        .map(|name| parameter(name).unwrap_or_default());
    ensure!(
        wanted == ["AssociateAddress", &format!("i-{}", id(&request.caller)), "true"],
        "InvalidParameterValue"
    );
    let octet = parameter("AllocationId")?.trim_start_matches("eipalloc-").parse()?;
    cloud.assign(floating(octet), &request.caller, Delivery::Translated)?;
    Ok("<return>true</return>".to_owned())
}
