//! Text scenarios: the items of each node's view.

use std::fmt::Write as _;

use expect_test::{Expect, expect};
use swarmnet_model::feature::Level;
use swarmnet_model::labels::ENCRYPTION;
use swarmnet_model::rules::node_encryption::PairEncryption;
use swarmnet_model::task::NetworkAttachmentSpec;
use swarmnet_model::testing::edit_task;
use swarmnet_model::view::Switch;
use swarmnet_model::view::{backends, peer};
use swarmnet_model::{
    Attachment, Cluster, DesiredState, NetworkSpec, Node, NodeDescription, NodeId, NodeSpec,
    NodeState, NodeStatus, PortSpec, Protocol, Role, SecretText, ServiceEndpoint, ServiceId,
    Subnet, TaskId, TaskReason, TaskStatus, Timestamp, Version, Vip, Vni, testing,
};

use super::*;
use crate::discovery::views::NodeViews;

struct World(Tables);

impl World {
    fn new() -> Self {
        let mut world = Self(Tables::default());
        for (id, last) in [("n1", 1), ("n2", 2)] {
            world.node(id, last, NodeState::Ready);
        }
        world
    }

    fn node(&mut self, id: &str, last: u8, state: NodeState) {
        let id = NodeId::from_text(id);
        let addr = [10, 20, 20, last].into();
        let node = Node {
            id: id.clone(),
            version: Version(1),
            spec_version: Version(1),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            spec: NodeSpec::default(),
            description: Some(NodeDescription {
                hostname: id.to_string(),
                os: format!("os{last}"),
                ..NodeDescription::default()
            }),
            status: NodeStatus::new(state, "", addr),
            role: Role::Worker,
            keys: Vec::new(),
            manager: None,
            volume_uses: Default::default(),
            lost_labels: Default::default(),
            extensions: Default::default(),
        };
        self.0.nodes.insert(id, Arc::new(node));
    }

    fn description(&mut self, id: &str) -> &mut NodeDescription {
        let node = Arc::make_mut(self.0.nodes.get_mut(&NodeId::from_text(id)).unwrap());
        node.description.as_mut().unwrap()
    }

    fn cluster(&mut self) -> &mut Cluster {
        Arc::make_mut(self.0.cluster.get_or_insert_with(|| Arc::new(crate::world::cluster())))
    }

    fn network(&mut self, id: &str, vni: u32) {
        let subnet = Subnet {
            subnet: "10.0.1.0/24".parse().unwrap(),
            range: None,
            gateway: [10, 0, 1, 1].into(),
            ipv6: None,
        };
        let network = Network {
            id: NetworkId::from_text(id),
            version: Version(1),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            spec: NetworkSpec { name: id.to_owned(), ..NetworkSpec::default() },
            vni: Vni::new(vni).unwrap(),
            subnet,
            pending_delete: false,
            encrypted: false,
        };
        self.0.networks.insert(network.id.clone(), Arc::new(network));
    }

    /// Adds a network, encrypted or not; the name `ingress` makes it the ingress network.
    fn encrypted_network(&mut self, id: &str, encrypted: bool) {
        self.network(id, 5_000);
        let network = Arc::make_mut(self.0.networks.get_mut(&NetworkId::from_text(id)).unwrap());
        (network.encrypted, network.spec.ingress) = (encrypted, id == "ingress");
    }

    fn service(&mut self, id: &str, network: Option<&str>, port: Option<u16>) {
        let ports = port.map(|published_port| PortSpec {
            name: String::new(),
            protocol: Protocol::Tcp,
            target_port: 80,
            published_port,
            mode: PublishMode::Ingress,
        });
        let vips = network.map(|id| Vip {
            network_id: NetworkId::from_text(id),
            address: "10.0.1.2/24".parse().unwrap(),
        });
        let mut service = crate::world::service(id, &[]);
        service.spec.endpoint.ports.extend(ports);
        service.endpoint = Some(ServiceEndpoint {
            spec: service.spec.endpoint.clone(),
            ports: service.spec.endpoint.ports.clone(),
            vips: vips.into_iter().collect(),
            ..ServiceEndpoint::default()
        });
        self.0.services.insert(service.id.clone(), Arc::new(service));
    }

    fn task(&mut self, id: &str, service: &str, node: &str, state: TaskState) {
        let network = self.0.services[&ServiceId::from_text(service)]
            .endpoint
            .as_ref()
            .and_then(|e| e.vips.first())
            .map(|vip| vip.network_id.clone());
        let attachments = network.map(|network_id| Attachment {
            network_id,
            address: "10.0.1.5/24".parse().unwrap(),
            aliases: Vec::new(),
        });
        let mut status = TaskStatus::new(Timestamp::UNSET, state, "");
        status.gateway = Some([172, 31, 0, 9].into());
        let hostname = "{{.Service.Name}}-{{.Task.Slot}}-{{.Node.Platform.OS}}".to_owned();
        let mut task = Task {
            version: Version(1),
            node_id: Some(NodeId::from_text(node)),
            status,
            attachments: attachments.into_iter().collect(),
            ..testing::task(id, service)
        };
        task.spec.container.hostname = Some(hostname);
        task.endpoint_spec = self.0.services[&task.service_id].spec.endpoint.clone();
        self.0.tasks.insert(task);
    }

    /// Changes only the registry credentials of a service, if it exists.
    fn credentials(&mut self, id: &str, text: &str) {
        if let Some(service) = self.0.services.get_mut(&ServiceId::from_text(id)) {
            Arc::make_mut(service).registry.current = Some(SecretText::new(text).into());
        }
    }

    fn wish(&mut self, id: &str, desired: DesiredState) {
        edit_task(&mut self.0, id, |task| task.desired_state = desired);
    }

    fn attach(&mut self, id: &str, node: &str, attachment: Attachment) {
        let container = AttachedContainer {
            id: TaskId::from_text(id),
            version: Version(1),
            created_at: Timestamp::UNSET,
            updated_at: Timestamp::UNSET,
            node_id: NodeId::from_text(node),
            name: "redis".to_owned(),
            container_id: "0123456789ab".repeat(5),
            running: true,
            attachments: vec![attachment],
        };
        self.0.attached.insert(container.id.clone(), Arc::new(container));
    }

    fn views(&self) -> NodeViews {
        let mut views = NodeViews::default();
        views.follow(&Arc::new(self.0.clone()));
        views
    }

    fn check(&self, node: &str, expected: Expect) {
        let parts = self.views().of(&NodeId::from_text(node));
        let mut text = String::new();
        for item in parts.shared.values().chain(parts.own.values()) {
            match item {
                Item::Settings(settings) => writeln!(text, "settings {}", settings.data_path_port),
                Item::Peer(peer) => writeln!(text, "peer {} {}", peer.hostname, peer.addr),
                Item::Network(network) => {
                    writeln!(text, "network {} {}", network.name, network.vni)
                }
                Item::Service(s) => {
                    writeln!(
                        text,
                        "service {} vips={} ports={}",
                        s.name,
                        s.vips.len(),
                        s.ports.len()
                    )
                }
                Item::Backend(b) => writeln!(
                    text,
                    "backend {} on {} {:?} attachments={}",
                    b.task_name,
                    b.node_id,
                    b.state,
                    b.attachments.len()
                ),
                Item::Task(assigned) => writeln!(text, "task {}", assigned.task.name()),
            }
            .unwrap();
        }
        expected.assert_eq(&text);
    }
}

/// Applies one random change to the cluster, chosen by numbers.
fn change(world: &mut World, (what, a, b): (u8, u8, u8)) {
    let (node, service, task) = (format!("n{}", a % 3), format!("s{}", b % 3), format!("t{a}"));
    let states = [TaskState::New, TaskState::Assigned, TaskState::Running, TaskState::Failed];
    let networks = ["net0", "net1"];
    match what {
        0 => world.node(&node, b % 4, [NodeState::Ready, NodeState::Down][usize::from(b % 2)]),
        1 if b > 3 => world.encrypted_network("ingress", a > 2),
        1 => world.network(networks[usize::from(a % 2)], 4_097 + u32::from(b % 2)),
        2 => {
            let network = networks.get(usize::from(a % 3)).copied();
            world.service(&service, network, (a > 2).then_some(30_000 + u16::from(a % 2)));
        }
        3 | 4 if world.0.services.contains_key(&ServiceId::from_text(&*service)) => {
            world.task(&task, &service, &node, states[usize::from(b) % states.len()]);
        }
        5 if world.0.tasks.contains_key(&TaskId::from_text(&*task)) => {
            world.wish(&task, DesiredState::Shutdown);
        }
        6 => {
            world.0.tasks.remove(&TaskId::from_text(task));
        }
        8 if b > 2 => {
            let attachment = Attachment {
                network_id: NetworkId::from_text(networks[usize::from(a % 2)]),
                address: "10.0.1.9/24".parse().unwrap(),
                aliases: Vec::new(),
            };
            world.attach(["a1", "a2"][usize::from(b % 2)], &node, attachment);
        }
        8 if b > 1 => {
            world.0.attached.remove(&TaskId::from_text("a1"));
        }
        7 => {
            world.0.services.remove(&ServiceId::from_text(service));
        }
        9 => world.credentials(&service, ["", "e30="][usize::from(a % 2)]),
        _ => {
            world.0.networks.remove(&NetworkId::from_text(networks[usize::from(a % 2)]));
        }
    }
}

proptest::proptest! {
    /// Checks that an updated view equals a rebuilt one, so that a snapshot costs only its
    /// differences.
    #[test]
    fn views_that_follow_are_views_made_anew(
        steps in proptest::collection::vec((0..10_u8, 0..6_u8, 0..6_u8), 1..60),
    ) {
        let (mut world, mut views) = (World::new(), NodeViews::default());
        for (number, step) in steps.into_iter().enumerate() {
            change(&mut world, step);
            // Some snapshots are skipped.
            if number % 3 == 1 {
                continue;
            }
            let withdrawn: BTreeSet<_> = [TaskId::from_text(format!("t{}", number % 6))].into();
            views.follow(&Arc::new(world.0.clone()));
            views.withdraw(&withdrawn);
            let mut anew = NodeViews::default();
            anew.follow(&Arc::new(world.0.clone()));
            anew.withdraw(&withdrawn);
            for node in ["n0", "n1", "n2"].map(NodeId::from_text) {
                proptest::prop_assert_eq!(views.of(&node), anew.of(&node));
            }
            proptest::prop_assert_eq!(views.stopping(), anew.stopping());
        }
    }
}

#[test]
fn nodes_with_the_same_networks_share_their_view_and_an_unchanged_one_is_the_same() {
    let mut world = World::new();
    world.service("web", None, Some(30_000));
    world.task("t1", "web", "n1", TaskState::Running);
    let mut views = NodeViews::default();
    views.follow(&Arc::new(world.0.clone()));
    let before = views.of(&NodeId::from_text("n2"));
    assert!(before.shared.ptr_eq(&views.of(&NodeId::from_text("n1")).shared));
    world.network("other", 5_000);
    views.follow(&Arc::new(world.0.clone()));
    assert!(views.of(&NodeId::from_text("n2")).is_same(&before));
}

#[test]
fn nodes_learn_the_host_name_that_a_task_has_on_its_node() {
    let mut world = World::new();
    world.network("net", 4097);
    world.service("web", Some("net"), None);
    world.task("t1", "web", "n1", TaskState::Assigned);
    let view = world.views().of(&NodeId::from_text("n1")).shared;
    let Some(Item::Backend(known)) = view.get(&ItemKey::Backend(TaskId::from_text("t1"))) else {
        panic!("a placed task is known");
    };
    assert_eq!(known.hostname.as_deref(), Some("web-1-os1"));
}

#[test]
fn a_plain_container_brings_its_network_to_its_node_and_itself_to_all_nodes_of_the_network() {
    let mut world = World::new();
    world.node("n3", 3, NodeState::Ready);
    world.network("net", 4097);
    world.service("db", Some("net"), None);
    world.task("t1", "db", "n1", TaskState::Running);
    let attachment = Attachment {
        network_id: NetworkId::from_text("net"),
        address: "10.0.1.9/24".parse().unwrap(),
        aliases: vec!["cache".to_owned()],
    };
    world.attach("a1", "n2", attachment);
    let on_net = expect![[r#"
        peer n1 10.20.20.1
        peer n2 10.20.20.2
        peer n3 10.20.20.3
        network net 4097
        service db vips=1 ports=0
        backend redis on n2 Active attachments=1
        backend db.1 on n1 Active attachments=1
    "#]];
    world.check("n2", on_net);
    world.check(
        "n3",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            peer n3 10.20.20.3
        "#]],
    );
    let view = world.views().of(&NodeId::from_text("n1")).shared;
    let Some(Item::Backend(known)) = view.get(&ItemKey::Backend(TaskId::from_text("a1"))) else {
        panic!("the container is known where its network is");
    };
    assert_eq!(known.service_id, None);
    assert_eq!(known.attachments[0].aliases, ["cache", "0123456789ab"]);
    world.node("n2", 2, NodeState::Down);
    let view = world.views().of(&NodeId::from_text("n1")).shared;
    let Some(Item::Backend(known)) = view.get(&ItemKey::Backend(TaskId::from_text("a1"))) else {
        panic!("the container is known although its node is lost");
    };
    assert_eq!(known.state, BackendState::Down, "it keeps its addresses");
}

#[test]
fn every_node_hears_of_a_published_service() {
    let mut world = World::new();
    world.service("web", None, Some(30_000));
    world.task("t1", "web", "n1", TaskState::Running);
    world.check(
        "n2",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            service web vips=0 ports=1
            backend web.1 on n1 Active attachments=0
        "#]],
    );
}

#[test]
fn a_global_task_is_unknown_to_its_node_until_it_is_assigned() {
    let mut world = World::new();
    world.service("agent", None, None);
    world.task("t1", "agent", "n1", TaskState::New);
    world.task("t2", "agent", "n1", TaskState::Pending);
    world.check(
        "n1",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
        "#]],
    );
}

#[test]
fn other_credentials_alone_reach_the_nodes_of_the_tasks() {
    let mut world = World::new();
    world.service("web", None, None);
    world.task("t1", "web", "n1", TaskState::Assigned);
    let mut views = world.views();
    let (node, other) = (NodeId::from_text("n1"), NodeId::from_text("n2"));
    let key = ItemKey::Task(TaskId::from_text("t1"));
    let shown = |views: &NodeViews| {
        let Some(Item::Task(assigned)) = views.of(&node).own.get(&key).cloned() else {
            panic!("the node has the task");
        };
        assigned.registry_auth
    };
    let elsewhere = views.of(&other);
    assert_eq!(shown(&views), None);
    world.credentials("web", "e30=");
    views.follow(&Arc::new(world.0.clone()));
    assert_eq!(shown(&views), Some(SecretText::new("e30=")));
    assert!(views.of(&other).is_same(&elsewhere), "nobody else hears of it");
}

#[test]
fn a_network_is_known_only_where_a_task_uses_it() {
    let mut world = World::new();
    world.network("net", 4097);
    world.service("db", Some("net"), None);
    world.task("t1", "db", "n1", TaskState::Assigned);
    world.check(
        "n1",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            network net 4097
            service db vips=1 ports=0
            backend db.1 on n1 Placed attachments=1
            task db.1
        "#]],
    );
    world.check(
        "n2",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
        "#]],
    );
}

#[test]
fn a_task_that_must_stop_drains_and_an_ended_one_is_gone() {
    let mut world = World::new();
    world.service("web", None, Some(30_000));
    world.task("t1", "web", "n1", TaskState::Running);
    world.wish("t1", DesiredState::Shutdown);
    world.task("t2", "web", "n1", TaskState::Failed);
    world.check(
        "n1",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            service web vips=0 ports=1
            backend web.1 on n1 Draining attachments=0
            task web.1
            task web.1
        "#]],
    );
}

#[test]
fn an_unhealthy_task_drains_before_its_stop_signal() {
    let mut world = World::new();
    world.service("web", None, Some(30_000));
    world.task("t1", "web", "n1", TaskState::Running);
    let id = TaskId::from_text("t1");
    assert!(world.views().stopping().is_empty());
    edit_task(&mut world.0, id.as_str(), |task| {
        task.status = task.status.with_error(TaskReason::Unhealthy, TaskStatus::UNHEALTHY)
    });
    assert!(world.views().stopping().contains(&id), "the node waits for the withdrawal");
    world.check(
        "n2",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            service web vips=0 ports=1
            backend web.1 on n1 Draining attachments=0
        "#]],
    );
}

#[test]
fn backends_on_a_down_node_get_no_new_flows() {
    let mut world = World::new();
    world.service("web", None, Some(30_000));
    world.task("t1", "web", "n1", TaskState::Running);
    world.node("n1", 1, NodeState::Down);
    world.check(
        "n2",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            service web vips=0 ports=1
            backend web.1 on n1 Down attachments=0
        "#]],
    );
}

#[test]
fn a_removed_service_loses_its_ports_at_once() {
    let mut world = World::new();
    world.service("web", None, Some(30_000));
    world.task("t1", "web", "n1", TaskState::Running);
    world.wish("t1", DesiredState::Remove);
    let service = world.0.services.get_mut(&ServiceId::from_text("web")).unwrap();
    Arc::make_mut(service).pending_delete = true;
    world.check(
        "n1",
        expect![[r#"
            peer n1 10.20.20.1
            peer n2 10.20.20.2
            backend web.1 on n1 Draining attachments=0
            task web.1
        "#]],
    );
}

#[test]
fn an_address_belongs_to_the_node_that_uses_it_now() {
    let mut world = World::new();
    world.node("n0", 2, NodeState::Ready);
    let rejoined = world.0.nodes.get_mut(&NodeId::from_text("n0")).unwrap();
    Arc::make_mut(rejoined).created_at = Timestamp(5);
    world.check(
        "n1",
        expect![[r#"
            peer n0 10.20.20.2
            peer n1 10.20.20.1
        "#]],
    );
}

#[test]
fn an_entry_node_learns_which_backends_are_encrypted() {
    let mut world = World::new();
    world.encrypted_network("net", true);
    for service in ["clear", "safe"] {
        world.service(service, None, Some(30_000));
        world.task(service, service, "n1", TaskState::Running);
    }
    let network_id = NetworkId::from_text("net");
    let wanted = NetworkAttachmentSpec { network_id, aliases: vec![], driver_options: [].into() };
    edit_task(&mut world.0, "safe", |task| task.spec.networks.push(wanted));
    let gateways = |world: &World| -> Vec<_> {
        let view = world.views().of(&NodeId::from_text("n2")).shared;
        backends(&view).map(|it| (it.gateway.is_some(), it.encrypted_gateway.is_some())).collect()
    };
    assert_eq!(gateways(&world), [(true, false), (false, true)]);
    world.encrypted_network("ingress", true);
    assert_eq!(gateways(&world), [(false, true); 2]);
}

#[test]
fn views_follow_the_switch_of_an_upgraded_swarm_to_encryption() {
    use PairEncryption::{NotNeeded, Pending, Required, Started};
    let mut world = World::new();
    let mut views = NodeViews::default();
    let [n1, n2] = ["n1", "n2"].map(NodeId::from_text);
    let mut both_directions = |world: &World| {
        views.follow(&Arc::new(world.0.clone()));
        let view = views.of(&n1).shared;
        let [first, second] = [&n1, &n2].map(|node| peer(&view, node).unwrap());
        [(first, second), (second, first)]
            .map(|(from, to)| PairEncryption::between(&view, from, to))
    };
    world.description("n1").data_path_addr = Some([203, 0, 113, 1].into());
    world.cluster().switching_nodes = None;
    assert_eq!(both_directions(&world), [NotNeeded; 2], "before the leader has listed the nodes");
    world.cluster().switching_nodes = Some([n1.clone(), n2.clone()].into());
    assert_eq!(both_directions(&world), [Pending; 2]);
    world.description("n1").encrypted_peers = [n2.clone()].into();
    assert_eq!(both_directions(&world), [Started, Pending]);
    world.description("n2").encrypted_peers = [n1.clone()].into();
    assert_eq!(both_directions(&world), [Required; 2]);
    world.description("n2").encrypted_peers.clear();
    assert_eq!(both_directions(&world), [Started, Pending]);
    world.cluster().switching_nodes = Some([n1.clone()].into());
    assert_eq!(both_directions(&world), [Required; 2], "only listed nodes may use clear text");
    world.cluster().spec.labels.extend([(ENCRYPTION.name.to_owned(), "never".to_owned())]);
    assert_eq!(both_directions(&world), [NotNeeded; 2]);
}

#[test]
fn nodes_learn_which_switching_node_runs_the_previous_release() {
    let mut world = World::new();
    let nodes = ["n1", "n2"].map(NodeId::from_text);
    world.cluster().switching_nodes = Some(nodes.clone().into());
    world.description("n1").level = Some(Level::current());
    world.description("n2").level = Some(Level::MINIMUM);
    let view = world.views().of(&nodes[0]).shared;
    let switches = nodes.map(|node| peer(&view, &node).unwrap().switch.clone());
    let switch = |is_supported| Some(Switch { is_supported, ..Switch::default() });
    assert_eq!(switches, [switch(true), switch(false)]);
}
