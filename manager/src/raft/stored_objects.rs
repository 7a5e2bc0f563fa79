//! Pure: one object of every kind with every field filled.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::Duration;

use swarmnet_model::Protocol;
use swarmnet_model::cluster::{ClusterSpec, JoinTokens, RootCa};
use swarmnet_model::network::dual_stack::Ipv6Spec;
use swarmnet_model::network::encryption::{NodeEncryption, PublicKey, TunnelKey};
use swarmnet_model::network::endpoint::{
    Attachment, EndpointMode, EndpointSpec, PortSpec, PublishMode, ServiceEndpoint, Vip,
};
use swarmnet_model::network::predefined::PredefinedNetwork;
use swarmnet_model::network::{IpamConfig, NetworkSpec, Subnet};
use swarmnet_model::node::placement::{Placement, Platform};
use swarmnet_model::node::resources::Resources;
use swarmnet_model::node::{Availability, ManagerMember, NodeSpec};
use swarmnet_model::service::registry::RegistryAccess;
use swarmnet_model::service::update::{
    FailureAction, UpdateConfig, UpdateOrder, UpdateState, UpdateStatus,
};
use swarmnet_model::service::{JobStatus, ServiceMode, ServiceSpec};
use swarmnet_model::task::container::{
    DnsConfig, Healthcheck, LogDriver, Mount, MountKind, Ulimit,
};
use swarmnet_model::task::restart::{RestartCondition, RestartPolicy};
use swarmnet_model::task::state::{DesiredState, TaskState};
use swarmnet_model::task::{ContainerStatus, NetworkAttachmentSpec, TaskSpec, TaskStatus};
use swarmnet_model::{
    AttachedContainer, CaRotation, Cluster, ClusterId, ContainerSpec, Document, FileData,
    FileObject, FileObjectId, FileObjectKind, FileReference, FileRevisions, FileTarget,
    GenericResource, KeyId, Network, NetworkId, Node, NodeCertificate, NodeDescription, NodeId,
    NodeNetwork, NodeNetworkAttachment, NodeNetworkSpec, NodeState, NodeStatus, Role, SecretBytes,
    SecretText, Service, ServiceId, Task, TaskId, Timestamp, Version, Vni,
};

const NOW: Timestamp = Timestamp(1_700_000_000_000_000_000);
pub(super) const VERSION: Version = Version(7);

fn words(of: &str) -> Vec<String> {
    vec![format!("{of} 1"), format!("{of} 2")]
}

pub(super) fn labels(of: &str) -> BTreeMap<String, String> {
    [(format!("{of} key"), format!("{of} value"))].into()
}

fn seconds(count: u64) -> Option<Duration> {
    Some(Duration::from_secs(count))
}

fn document(of: &str) -> Document {
    Document(format!(r#"{{"Name":"{of}"}}"#))
}

fn addr(last: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 1, last)
}

fn log_driver() -> LogDriver {
    LogDriver { name: "json-file".to_owned(), options: labels("driver") }
}

fn mounts() -> Vec<Mount> {
    let kinds = [
        MountKind::Bind {
            propagation: Some("rshared".to_owned()),
            non_recursive: true,
            create_mountpoint: true,
            read_only_non_recursive: true,
            read_only_force_recursive: true,
        },
        MountKind::Volume {
            no_copy: true,
            labels: labels("volume"),
            driver: Some(log_driver()),
            subpath: Some("sub".to_owned()),
        },
        MountKind::Tmpfs {
            size_bytes: Some(4096),
            mode: Some(0o1777),
            options: vec![words("option")],
        },
        MountKind::Image { subpath: Some("sub".to_owned()) },
        MountKind::Npipe,
    ];
    let mount = |kind| Mount {
        kind,
        source: "/source".to_owned(),
        target: "/target".to_owned(),
        read_only: true,
        consistency: Some("cached".to_owned()),
    };
    kinds.map(mount).into()
}

fn container() -> ContainerSpec {
    ContainerSpec {
        image: "nginx:1".to_owned(),
        labels: labels("container"),
        command: words("command"),
        args: words("argument"),
        hostname: Some("host-{{.Task.Slot}}".to_owned()),
        env: vec!["A=b".to_owned()],
        dir: Some("/dir".to_owned()),
        user: Some("user".to_owned()),
        groups: words("group"),
        init: Some(true),
        tty: true,
        open_stdin: true,
        read_only: true,
        stop_signal: Some("SIGQUIT".to_owned()),
        stop_grace_period: seconds(70),
        healthcheck: Some(Healthcheck {
            test: words("test"),
            interval: seconds(1),
            timeout: seconds(2),
            start_period: seconds(3),
            start_interval: seconds(4),
            retries: 5,
        }),
        hosts: vec!["10.0.0.1 name".to_owned()],
        dns: DnsConfig {
            nameservers: vec!["1.1.1.1".to_owned()],
            search: words("search"),
            options: words("option"),
        },
        mounts: mounts(),
        sysctls: labels("sysctl"),
        capability_add: words("capability"),
        capability_drop: words("capability"),
        ulimits: vec![Ulimit { name: "nofile".to_owned(), soft: 1, hard: 2 }],
        oom_score_adj: Some(-5),
        security_options: words("option"),
        files: vec![FileReference {
            kind: FileObjectKind::Secret,
            object_id: file_object().id,
            name: "db".to_owned(),
            target: Some(FileTarget { name: "db".to_owned(), uid: 1, gid: 2, mode: 0o400 }),
        }],
    }
}

pub(super) fn file_object() -> FileObject {
    let data = FileData { bytes: SecretBytes::new(vec![0, 255]), is_template: true };
    FileObject {
        id: FileObjectId::from_text("file"),
        version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        kind: FileObjectKind::Secret,
        name: "db".to_owned(),
        labels: labels("secret").into(),
        revisions: [(2, data)].into(),
    }
}

fn revisions() -> BTreeMap<FileObjectId, u64> {
    [(file_object().id, 2)].into()
}

pub(super) fn generic() -> Vec<GenericResource> {
    vec![
        GenericResource::Discrete { kind: "SSD".to_owned(), value: 2 },
        GenericResource::Named { kind: "GPU".to_owned(), value: "uuid".to_owned() },
    ]
}

fn task_spec() -> TaskSpec {
    TaskSpec {
        container: container(),
        resources: Resources {
            limit_nano_cpus: 1,
            limit_memory_bytes: 2,
            limit_pids: 3,
            reserve_nano_cpus: 4,
            reserve_memory_bytes: 5,
            reserve_generic: generic(),
            swap_bytes: Some(6),
            memory_swappiness: Some(7),
        },
        restart: Some(RestartPolicy {
            condition: RestartCondition::OnFailure,
            delay: seconds(1),
            max_attempts: 2,
            window: Duration::from_secs(3),
        }),
        placement: Placement {
            constraints: vec!["node.role==worker".to_owned()],
            spread: vec!["node.labels.zone".to_owned()],
            max_replicas: 2,
            platforms: vec![Platform { architecture: "amd64".to_owned(), os: "linux".to_owned() }],
        },
        networks: vec![NetworkAttachmentSpec {
            network_id: NetworkId::from_text("network"),
            aliases: words("alias"),
            driver_options: labels("driver"),
        }],
        node_networks: vec![NodeNetworkAttachment {
            network_id: NetworkId::from_text("lan"),
            spec: node_network().spec,
            aliases: words("alias"),
            driver_options: labels("driver"),
        }],
        predefined: Some(PredefinedNetwork::Bridge),
        log_driver: Some(log_driver()),
        force_update: 8,
    }
}

pub(super) fn endpoint_spec() -> EndpointSpec {
    let port = |mode, protocol| PortSpec {
        name: "web".to_owned(),
        protocol,
        target_port: 80,
        published_port: 8080,
        mode,
    };
    let ports =
        vec![port(PublishMode::Ingress, Protocol::Tcp), port(PublishMode::Host, Protocol::Udp)];
    EndpointSpec { mode: EndpointMode::Dnsrr, ports }
}

fn update() -> UpdateConfig {
    UpdateConfig {
        parallelism: 2,
        delay: Duration::from_secs(1),
        failure_action: FailureAction::Rollback,
        monitor: seconds(3),
        max_failure_ratio: 0.25,
        order: UpdateOrder::StartFirst,
    }
}

pub(super) fn update_status() -> UpdateStatus {
    UpdateStatus {
        state: UpdateState::Paused,
        started_at: NOW,
        completed_at: Some(NOW),
        message: "message".to_owned(),
    }
}

pub(super) fn service() -> Service {
    let spec = |mode| ServiceSpec {
        name: "web".to_owned(),
        labels: labels("service").into(),
        task: task_spec(),
        mode,
        update: Some(update()),
        rollback: Some(update()),
        endpoint: endpoint_spec(),
        document: document("web"),
    };
    let secret = |text: &str| Some(SecretText::new(text).into());
    Service {
        id: ServiceId::from_text("service"),
        version: VERSION,
        spec_version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        spec: spec(ServiceMode::ReplicatedJob { max_concurrent: 1, total_completions: 2 }),
        previous_spec: Some(spec(ServiceMode::Replicated { replicas: 2 })),
        is_spec_repeated: false,
        served: Default::default(),
        constraints_before_move: Vec::new(),
        had_several_replicas: false,
        private_ports: Default::default(),
        extensions: Default::default(),
        images: Default::default(),
        endpoint: Some(service_endpoint()),
        update_status: Some(update_status()),
        job: Some(JobStatus { iteration: 2, last_execution: NOW }),
        pending_delete: true,
        registry: RegistryAccess { current: secret("new"), previous: secret("old") },
        revisions: FileRevisions { current: revisions(), previous: revisions() },
    }
}

pub(super) fn service_endpoint() -> ServiceEndpoint {
    let vip = Vip {
        network_id: NetworkId::from_text("network"),
        address: "10.0.1.2/24".parse().unwrap(),
    };
    let spec = endpoint_spec();
    ServiceEndpoint {
        ports: spec.ports.clone(),
        spec,
        vips: vec![vip],
        slot_addresses: Default::default(),
    }
}

pub(super) fn attachment() -> Attachment {
    Attachment {
        network_id: NetworkId::from_text("network"),
        address: "10.0.1.3/24".parse().unwrap(),
        aliases: words("alias"),
    }
}

pub(super) fn task_status() -> TaskStatus {
    TaskStatus {
        timestamp: NOW,
        state: TaskState::Failed,
        message: "message".to_owned(),
        err: Some("error".to_owned()),
        reason: None,
        image_digest: None,
        container: Some(ContainerStatus {
            container_id: "container".to_owned(),
            pid: 1,
            exit_code: 2,
        }),
        gateway: Some(addr(9)),
        ports: endpoint_spec().ports,
    }
}

pub(super) fn task() -> Task {
    Task {
        id: TaskId::from_text("task"),
        version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        service_id: ServiceId::from_text("service"),
        service_name: "web".to_owned(),
        service_labels: labels("service").into(),
        slot: 3,
        job_iteration: Some(1),
        node_id: Some(NodeId::from_text("node")),
        spec: task_spec(),
        endpoint_spec: endpoint_spec(),
        document: document("template"),
        desired_state: DesiredState::Shutdown,
        status: task_status(),
        attachments: vec![attachment()],
        assigned_generic: generic(),
        chosen_ports: endpoint_spec().ports,
        default_log_driver: Some(log_driver()),
        history: vec![(TaskState::New, Timestamp(1))],
        mesh: Some(attachment()),
        revisions: revisions(),
        slot_facts: Default::default(),
        extensions: Default::default(),
    }
}

pub(super) fn member() -> ManagerMember {
    ManagerMember { raft_id: 4, addr: "10.0.1.1:2377".to_owned() }
}

pub(super) fn description() -> NodeDescription {
    let key = TunnelKey { public_key: PublicKey([7; 32]), port: 7946 };
    NodeDescription {
        hostname: "node01".to_owned(),
        os: "linux".to_owned(),
        architecture: "x86_64".to_owned(),
        nano_cpus: 1,
        memory_bytes: 2,
        certificate: Some(NodeCertificate { issued_at: VERSION, root_digest: "root".to_owned() }),
        routes: vec!["10.0.1.0/24".parse().unwrap()],
        swarmnet_version: "0.1.0".to_owned(),
        engine_version: Some("28.0.0".to_owned()),
        engine_labels: labels("engine"),
        plugins: vec![("Volume".to_owned(), "local".to_owned())],
        generic: generic(),
        data_path_addr: Some(addr(9).into()),
        encryption: Some(NodeEncryption::Ready(key)),
        ..Default::default() // Volumes and devices are stored among the plugins.
    }
}

pub(super) fn node_status() -> NodeStatus {
    NodeStatus::new(NodeState::Down, "message", addr(1).into())
}

pub(super) fn node() -> Node {
    Node {
        id: NodeId::from_text("node"),
        version: VERSION,
        spec_version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        spec: NodeSpec {
            name: Some("name".to_owned()),
            labels: labels("node"),
            role: Role::Manager,
            availability: Availability::Drain,
        },
        description: Some(description()),
        status: node_status(),
        role: Role::Manager,
        keys: vec![KeyId::from_text("key")],
        manager: Some(member()),
        volume_uses: Default::default(),
        lost_labels: Default::default(),
        extensions: Default::default(),
    }
}

pub(super) fn network() -> Network {
    let subnet = "10.0.1.0/24".parse().unwrap();
    let (range, ipv6) = ("10.0.1.128/25".parse().ok(), "fd00::/64".parse().ok());
    Network {
        id: NetworkId::from_text("network"),
        version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        spec: NetworkSpec {
            name: "backend".to_owned(),
            labels: labels("network").into(),
            internal: true,
            attachable: true,
            ingress: true,
            ipam: vec![IpamConfig {
                subnet: Some(subnet),
                range,
                gateway: Some(addr(1)),
                auxiliary: [("router".to_owned(), addr(250))].into(),
            }],
            ipv6: Some(Ipv6Spec { subnet: ipv6, gateway: "fd00::1".parse().ok() }),
            options: labels("driver"),
            document: document("backend"),
        },
        vni: Vni::new(4097).unwrap(),
        subnet: Subnet { subnet, range, gateway: addr(1), ipv6 },
        pending_delete: true,
        encrypted: true,
    }
}

pub(super) fn node_network() -> NodeNetwork {
    NodeNetwork {
        id: NetworkId::from_text("lan"),
        version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        spec: NodeNetworkSpec {
            name: "lan".to_owned(),
            driver: "macvlan".to_owned(),
            labels: labels("network"),
            document: document("lan"),
        },
    }
}

pub(super) fn attached() -> AttachedContainer {
    AttachedContainer {
        id: TaskId::from_text("attached"),
        version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        node_id: NodeId::from_text("node"),
        name: "plain".to_owned(),
        container_id: "container".to_owned(),
        running: true,
        attachments: vec![attachment()],
    }
}

fn root_ca() -> RootCa {
    RootCa { certificate_pem: "pem".to_owned(), key_pem: SecretText::new("key") }
}

pub(super) fn cluster() -> Cluster {
    Cluster {
        id: ClusterId::from_text("cluster"),
        version: VERSION,
        created_at: NOW,
        updated_at: NOW,
        spec: ClusterSpec {
            labels: labels("cluster").into(),
            task_history_limit: 3,
            heartbeat_period: Duration::from_secs(4),
            node_cert_expiry: Duration::from_secs(5),
            snapshot_interval: 6,
            log_driver: Some(log_driver()),
            autolock: true,
            force_rotate: 7,
            document: document("default"),
        },
        root_ca: root_ca(),
        join_tokens: JoinTokens {
            worker: SecretText::new("worker"),
            manager: SecretText::new("manager"),
        },
        address_pools: vec!["10.0.0.0/8".parse().unwrap()],
        subnet_size_bits: 24,
        data_path_port: 4789,
        ca_rotation: Some(CaRotation {
            next: root_ca(),
            bridge_pem: "bridge".to_owned(),
            since: VERSION,
        }),
        unlock_key: Some(SecretText::new("unlock")),
        next_raft_id: 5,
        uses_policy: false,
        volumes: Default::default(),
        pushed_tags: Default::default(),
        switching_nodes: None,
        extensions: Default::default(),
    }
}
