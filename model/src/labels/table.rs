//! Pure: the table of all labels that users write, and the options of each kind of object.
//!
//! Validation, warnings and `docs/reference/labels.md` follow from it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ipnetwork::IpNetwork;
use jiff::tz::TimeZone;

use super::after::{self, Dependency};
use super::bandwidth::Rate;
use super::container::{self, Devices, GpuRequest};
use super::label::{Label, Labels};
use super::network_modes::{DirectRoutingMode, EncryptionMode};
use super::parsed::{Field, LabelReport};
use super::policy::{self, Entry, Isolation, Mode};
use super::port_addresses::AddressesByPort;
use super::schedule::{self, Schedule};
use super::value::{self, FixedAddress};
use crate::constraint::Constraint;
use crate::finding_code::FindingCode;
use crate::labels::egress_source::EgressSource;
use crate::locality::Locality;
use crate::spelling::{duration, joined_at, keyword, list};

pub const PREFIX: &str = "swarmnet.";
/// Prefixes of the labels that limit access. A stored unknown label there is invalid: it must open nothing.
pub const POLICY_PREFIX: &str = "swarmnet.policy";
pub const PUBLISH_PREFIX: &str = "swarmnet.publish.";
pub const EGRESS_PREFIX: &str = "swarmnet.egress";
/// Label with which `swarmnet migrate` marks the nodes that it has paused.
pub const MIGRATION_MARK: &str = "swarmnet.move";

macro_rules! labels {
    ($($id:ident: $value:ty = $name:literal, $parse:expr, $respell:expr, $help:expr;)+) => {
        $(pub const $id: Label<$value> =
            Label { name: $name, parse: $parse, respell: $respell, help: $help };)+
        #[cfg(test)]
        pub(super) const HELP: &[(&str, [&str; 3])] = &[$(($id.name, $id.help)),+];
    };
}

macro_rules! options {
    ($options:ident: $($field:ident: $value:ty = $label:ident,)+) => {
        /// Values of the labels of this kind of object; `None` without the label.
        #[derive(Clone, Debug, Default)]
        pub struct $options { $(pub $field: $value),+ }

        impl $options {
            pub const LABELS: &[&str] = &[$($label.name),+];

            pub(super) fn read_valid(labels: &Labels, report: &mut LabelReport) -> Self {
                Self { $($field: Field::read(&$label, labels, report)),+ }
            }
        }
    };
}

// The columns are the fields of `Label`.
labels! {
    ADDRESS: FixedAddress = "swarmnet.address.", value::fixed_address, keyword,
        ["10.0.95.200", "fixed VIP or task address on this network; with `keep`, each slot keeps its address", "concepts/services.md#sticky-sessions-and-fixed-addresses"];
    AFTER: Vec<Dependency> = "swarmnet.after", after::dependencies, list,
        ["migrate,db:healthy,queue:started", "tasks start after these services", "concepts/services.md#start-after-other-services"];
    AFTER_TIMEOUT: Duration = "swarmnet.after.timeout", value::timeout, duration,
        ["30m", "maximum wait for these services", "concepts/services.md#start-after-other-services"];
    API: () = "swarmnet.api", |text| value::one_of(text, [("read", ())]), keyword,
        ["read", "tasks get a read-only Docker API, on any node", "concepts/task-api.md#a-read-only-api-for-tasks"];
    BANDWIDTH_RECEIVE: Rate = "swarmnet.bandwidth.receive", Rate::parse, str::to_owned,
        ["10MB/s", "limits what each task receives", "concepts/networking.md#bandwidth-limits"];
    BANDWIDTH_SEND: Rate = "swarmnet.bandwidth.send", Rate::parse, str::to_owned,
        ["50mbit", "limits what each task sends", "concepts/networking.md#bandwidth-limits"];
    DEVICES: Devices = "swarmnet.devices", Devices::parse, list,
        ["/dev/ttyACM0,/dev/dri:rw", "as `docker run --device`", "concepts/services.md#devices-gpus-privileges-shared-memory"];
    EGRESS_SOURCE: EgressSource = "swarmnet.egress.source", EgressSource::parse, list,
        ["192.0.2.25,2001:db8::/64", "node address from which tasks reach the outside", "concepts/networking.md#source-address-of-outgoing-connections"];
    EJECT: bool = "swarmnet.eject", value::switch, keyword,
        ["false", "whether a replica that fails new connections gets no further ones", "concepts/networking.md#failing-replicas"];
    FAILOVER_AFTER: Duration = "swarmnet.failover.after", value::failover_time, duration,
        ["2s", "time without heartbeats before a node's tasks are replaced", "concepts/operations.md#a-node-fails"];
    GPUS: GpuRequest = "swarmnet.gpus", GpuRequest::parse, list,
        ["all,capabilities=video", "as `docker run --gpus`", "concepts/services.md#devices-gpus-privileges-shared-memory"];
    IMMUTABLE: bool = "swarmnet.immutable", |text| Ok(text == "true"), keyword,
        ["true", "rejects changes to the data", "concepts/services.md#secrets-and-configs"];
    DIRECT_ROUTING: DirectRoutingMode = "swarmnet.network.direct-routing", value::direct_routing, keyword,
        ["false", "bulk TCP between nodes on one Ethernet segment omits VXLAN: `auto`, `true` or `false`", "concepts/direct-routing.md#direct-routing"];
    ENCRYPTION: EncryptionMode = "swarmnet.network.encryption", value::encryption, keyword,
        ["always", "encrypts all traffic between nodes: `auto`, `always` or `never`", "concepts/security.md#encryption-between-nodes"];
    ALLOW: Vec<Entry> = "swarmnet.policy.allow", |text| policy::any_or(text, policy::callers), policy::respell,
        ["proxy,api:5432/tcp", "callers that may connect over overlay networks", "concepts/policy.md#labels"];
    EGRESS: Vec<Entry> = "swarmnet.policy.egress", |text| policy::any_or(text, policy::destinations), |text| list(&keyword(text)),
        ["10.1.0.0/16:5432,api.example.com:443", "external destinations that tasks may reach", "concepts/policy.md#labels"];
    ISOLATE: Isolation = "swarmnet.policy.isolate", Isolation::parse, keyword,
        ["stacks", "isolates each stack or each service", "concepts/policy.md#labels"];
    MODE: Mode = "swarmnet.policy.mode", Mode::parse, keyword,
        ["audit", "counts violations without blocking them", "concepts/policy.md#labels"];
    EGRESS_MODE: Mode = "swarmnet.policy.mode.egress", Mode::parse, keyword,
        ["audit", "the same, for egress only", "concepts/policy.md#labels"];
    TRUSTED: Vec<Entry> = "swarmnet.policy.trusted", policy::callers, policy::respell,
        ["traefik", "callers allowed to reach the whole network", "concepts/policy.md#labels"];
    PRIVILEGED: bool = "swarmnet.privileged", value::switch, keyword,
        ["true", "as `docker run --privileged`", "concepts/services.md#devices-gpus-privileges-shared-memory"];
    PUBLISH_ADDRESS: Vec<IpNetwork> = "swarmnet.publish.address", value::prefixes, list,
        ["10.20.0.0/16", "node addresses that serve published ports", "concepts/ports.md#who-may-reach-a-published-port"];
    PORT_ADDRESS: Vec<IpNetwork> = "swarmnet.publish.address.", value::prefixes, list,
        ["127.0.0.1", "the same, for one published port", "concepts/ports.md#addresses-for-one-port"];
    PUBLISH_ALLOW: Vec<IpNetwork> = "swarmnet.publish.allow", value::prefixes, list,
        ["10.0.0.0/8,2001:db8::/32", "clients that may reach published ports", "concepts/ports.md#who-may-reach-a-published-port"];
    PUBLISH_DENY: Vec<IpNetwork> = "swarmnet.publish.deny", value::prefixes_or_none, |text| list(&keyword(text)),
        ["192.0.2.0/24", "clients blocked from published ports", "concepts/bans.md#a-fixed-list-on-all-nodes"];
    FLOATING: BTreeSet<IpAddr> = "swarmnet.publish.floating", value::floating_addresses, value::without_prefix_lengths,
        ["10.20.20.200", "addresses for published ports that fail over between nodes", "concepts/floating.md#floating-addresses"];
    FLOATING_CONSTRAINTS: Vec<Constraint> = "swarmnet.publish.floating.constraints", value::constraints, |text| list(&joined_at(text, ["==", "!="])),
        ["node.labels.edge==true", "nodes that may hold these addresses", "concepts/floating.md#which-node-holds-the-address"];
    PUBLISH_PREFER: Locality = "swarmnet.publish.prefer", value::locality, value::respell_locality,
        ["local", "published ports prefer tasks on the same node, or in the same zone", "concepts/networking.md#locality"];
    PUBLISH_STICKY: () = "swarmnet.publish.sticky", |text| value::one_of(text, [("client", ())]), keyword,
        ["client", "sticky sessions by client address", "concepts/services.md#sticky-sessions-and-fixed-addresses"];
    REBALANCE: bool = "swarmnet.rebalance", value::switch, keyword,
        ["true", "moves tasks to less loaded nodes", "concepts/services.md#rebalancing"];
    ROLLBACK_LOOSENS: u32 = "swarmnet.rollback.loosen",
        |text| text.parse().map_err(|_| "use the number that the refused rollback has printed".to_owned()), keyword,
        ["1234", "allows one rollback to looser restrictions", "concepts/services.md#lift-a-restriction"];
    SHARE_LOGINS: bool = "swarmnet.registry.share-logins", value::switch, keyword,
        ["true", "all services may use the newest login of a registry", "concepts/images.md#private-registries"];
    RESERVED_ADDRESSES: BTreeSet<Ipv4Addr> = "swarmnet.reserved-addresses", |text| value::ipv4_addresses(&list(text)), list,
        ["10.0.95.2,10.0.95.3", "addresses that automatic allocation skips", "concepts/services.md#sticky-sessions-and-fixed-addresses"];
    SCHEDULE: Schedule = "swarmnet.schedule", Schedule::parse, Schedule::respell,
        ["0 3 * * *", "runs a job on a cron schedule", "concepts/services.md#cron-jobs"];
    TIMEZONE: TimeZone = "swarmnet.schedule.timezone", schedule::zone, keyword,
        ["Europe/Berlin", "time zone of the schedule", "concepts/services.md#cron-jobs"];
    SECURITY_OPT: Vec<String> = "swarmnet.security-opt", container::security_options, list,
        ["no-new-privileges,apparmor=unconfined", "as `docker run --security-opt`", "concepts/services.md#devices-gpus-privileges-shared-memory"];
    SHM_SIZE: i64 = "swarmnet.shm-size", container::size, keyword,
        ["1g", "as `docker run --shm-size`", "concepts/services.md#devices-gpus-privileges-shared-memory"];
    STATUS_IGNORE: BTreeSet<FindingCode> = "swarmnet.status.ignore", value::finding_codes, |text| list(&keyword(text)),
        ["port-closed,unknown-name", "acknowledges these findings of `swarmnet status`", "reference/status.md#acknowledge-a-finding"];
    STOP_DELAY: Duration = "swarmnet.stop.delay", value::stop_delay, duration,
        ["30s", "time between a task's withdrawal and its stop signal", "concepts/services.md#stop-delay"];
    UPDATE_DEADLINE: Duration = "swarmnet.update.deadline", value::deadline, duration,
        ["2m", "time limit for a new task to start during an update", "concepts/services.md#failed-updates"];
    VIP_PREFER: Locality = "swarmnet.vip.prefer", |text| value::locality(text.trim()), value::respell_locality,
        ["node.labels.zone", "the VIP prefers tasks on the caller's node, or in its zone", "concepts/networking.md#locality"];
    STICKY_VOLUMES: bool = "swarmnet.volumes.sticky", value::switch, keyword,
        ["true", "whether tasks wait for the node with their local volumes", "concepts/volumes.md"];
}

options! { ServiceOptions:
    addresses: BTreeMap<String, FixedAddress> = ADDRESS,
    after: Option<Vec<Dependency>> = AFTER,
    after_timeout: Option<Duration> = AFTER_TIMEOUT,
    api: Option<()> = API,
    bandwidth_receive: Option<Rate> = BANDWIDTH_RECEIVE,
    bandwidth_send: Option<Rate> = BANDWIDTH_SEND,
    devices: Option<Devices> = DEVICES,
    egress_source: Option<EgressSource> = EGRESS_SOURCE,
    eject: Option<bool> = EJECT,
    failover_after: Option<Duration> = FAILOVER_AFTER,
    gpus: Option<GpuRequest> = GPUS,
    allow: Option<Vec<Entry>> = ALLOW,
    egress: Option<Vec<Entry>> = EGRESS,
    mode: Option<Mode> = MODE,
    egress_mode: Option<Mode> = EGRESS_MODE,
    privileged: Option<bool> = PRIVILEGED,
    publish_address: Option<Vec<IpNetwork>> = PUBLISH_ADDRESS,
    port_addresses: AddressesByPort = PORT_ADDRESS,
    publish_allow: Option<Vec<IpNetwork>> = PUBLISH_ALLOW,
    publish_deny: Option<Vec<IpNetwork>> = PUBLISH_DENY,
    floating: Option<BTreeSet<IpAddr>> = FLOATING,
    floating_constraints: Option<Vec<Constraint>> = FLOATING_CONSTRAINTS,
    publish_prefer: Option<Locality> = PUBLISH_PREFER,
    publish_sticky: Option<()> = PUBLISH_STICKY,
    rebalance: Option<bool> = REBALANCE,
    rollback_loosens: Option<u32> = ROLLBACK_LOOSENS,
    schedule: Option<Schedule> = SCHEDULE,
    timezone: Option<TimeZone> = TIMEZONE,
    security_options: Option<Vec<String>> = SECURITY_OPT,
    shm_size: Option<i64> = SHM_SIZE,
    stop_delay: Option<Duration> = STOP_DELAY,
    ignored_codes: Option<BTreeSet<FindingCode>> = STATUS_IGNORE,
    update_deadline: Option<Duration> = UPDATE_DEADLINE,
    vip_prefer: Option<Locality> = VIP_PREFER,
    sticky_volumes: Option<bool> = STICKY_VOLUMES,
}

options! { NetworkOptions:
    isolate: Option<Isolation> = ISOLATE,
    reserved_addresses: Option<BTreeSet<Ipv4Addr>> = RESERVED_ADDRESSES,
    trusted: Option<Vec<Entry>> = TRUSTED,
    mode: Option<Mode> = MODE,
}

options! { SwarmOptions:
    failover_after: Option<Duration> = FAILOVER_AFTER,
    direct_routing: Option<DirectRoutingMode> = DIRECT_ROUTING,
    encryption: Option<EncryptionMode> = ENCRYPTION,
    publish_deny: Option<Vec<IpNetwork>> = PUBLISH_DENY,
    rebalance: Option<bool> = REBALANCE,
    share_logins: Option<bool> = SHARE_LOGINS,
    ignored_codes: Option<BTreeSet<FindingCode>> = STATUS_IGNORE,
    update_deadline: Option<Duration> = UPDATE_DEADLINE,
    sticky_volumes: Option<bool> = STICKY_VOLUMES,
}

options! { FileOptions:
    immutable: Option<bool> = IMMUTABLE,
}

/// Labels that go into a container, so that their change replaces it.
pub const OF_CONTAINER: [&str; 6] =
    [API.name, DEVICES.name, GPUS.name, PRIVILEGED.name, SECURITY_OPT.name, SHM_SIZE.name];
