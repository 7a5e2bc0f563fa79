//! The tasks behind each port in the view of a node, from step to step of an update.

use std::sync::Arc;

use swarmnet_model::testing::edit_task;
use swarmnet_model::view::{self, Backend};
use swarmnet_model::{DesiredState, NodeId, NodeView, TaskState};

use super::*;
use crate::discovery::views::NodeViews;
use crate::world::World;

struct Mesh {
    world: World,
    views: NodeViews,
}

impl Mesh {
    /// Returns the service `web` with running tasks.
    fn new(ports: &[&str], tasks: &[&str]) -> Self {
        let mut mesh =
            Self { world: World::given("node n1\nnode n2"), views: NodeViews::default() };
        mesh.publish(ports);
        for task in tasks {
            mesh.world.line(&format!("task web.1 {task} n1 running"));
        }
        mesh.view();
        mesh
    }

    /// Replaces the ports. A dynamic port gets 30000 plus its position.
    fn publish(&mut self, ports: &[&str]) {
        let words: Vec<_> = ports.iter().map(|port| format!("publish={port}")).collect();
        self.world.line(&format!("service web endpoint {}", words.join(" ")));
        self.world.edit("web", |service| {
            for (number, port) in (30_000..).zip(&mut service.endpoint.as_mut().unwrap().ports) {
                if port.published_port == 0 {
                    port.published_port = number;
                }
            }
        });
    }

    /// Adds a running task of the present spec on the other node.
    fn start(&mut self, task: &str) {
        self.world.line(&format!("task web.1 {task} n2 running at=60"));
    }

    fn drain(&mut self, task: &str) {
        edit_task(&mut self.world.tables, task, |task| task.desired_state = DesiredState::Shutdown);
    }

    fn end(&mut self, task: &str) {
        edit_task(&mut self.world.tables, task, |task| task.status.state = TaskState::Failed);
    }

    fn view(&mut self) -> NodeView {
        self.views.follow(&Arc::new(self.world.tables.clone()));
        self.views.of(&NodeId::from_text("n1")).shared
    }

    /// Returns each port with its active tasks, sorted.
    fn routes(&mut self) -> Vec<String> {
        let items = self.view();
        let service = view::services(&items).next().unwrap();
        let mut routes = Vec::new();
        for (version, port) in service.mesh_ports() {
            let group = service.versions.iter().find(|group| Some(group.version) == version);
            let serves = |backend: &&Backend| {
                backend.state == BackendState::Active
                    && group.is_none_or(|group| group.includes(backend))
            };
            let mut words = vec![format!("{}:{}", port.published_port, port.target_port)];
            let tasks = view::backends(&items).filter(serves);
            words.extend(tasks.map(|backend| backend.task_id.to_string()));
            routes.push(words.join(" "));
        }
        routes.sort();
        routes
    }

    fn has_versions(&mut self) -> bool {
        let items = self.view();
        view::services(&items).any(|service| !service.versions.is_empty())
            || view::backends(&items).any(|backend| backend.outdated_version.is_some())
    }
}

#[test]
fn a_new_port_leads_only_to_new_tasks_and_a_kept_one_to_all() {
    let mut mesh = Mesh::new(&["80:80"], &["a1", "a2"]);
    mesh.publish(&["80:80", "81:8080"]);
    assert_eq!(mesh.routes(), ["80:80 a1 a2", "81:8080"]);
    mesh.start("b1");
    assert_eq!(mesh.routes(), ["80:80 a1 a2 b1", "81:8080 b1"]);
    mesh.end("b1");
    assert_eq!(mesh.routes(), ["80:80 a1 a2", "81:8080"]);
}

#[test]
fn the_first_port_of_a_service_waits_for_a_new_task() {
    let mut mesh = Mesh::new(&[], &["a1"]);
    mesh.publish(&["80:80"]);
    assert_eq!(mesh.routes(), ["80:80"]);
    mesh.publish(&["80:80@host"]);
    mesh.start("b1");
    mesh.publish(&["80:80"]);
    assert_eq!(mesh.routes(), ["80:80"], "a port in host mode is another port");
}

#[test]
fn a_changed_target_port_follows_the_majority_and_leaves_no_trace() {
    let mut mesh = Mesh::new(&["80:80"], &["a1", "a2", "a3"]);
    mesh.publish(&["80:3000"]);
    assert_eq!(mesh.routes(), ["80:80 a1 a2 a3"]);
    mesh.start("b1");
    mesh.drain("a1");
    mesh.start("b2");
    assert_eq!(mesh.routes(), ["80:80 a2 a3"]);
    mesh.drain("a2");
    assert_eq!(mesh.routes(), ["80:3000 b1 b2"]);
    mesh.start("b3");
    for task in ["a1", "a2", "a3"] {
        mesh.end(task);
    }
    assert_eq!(mesh.routes(), ["80:3000 b1 b2 b3"]);
    assert!(!mesh.has_versions());
}

#[test]
fn a_single_task_hands_its_port_over_in_the_view_that_drains_it() {
    let mut mesh = Mesh::new(&["80:80"], &["a1"]);
    mesh.publish(&["80:3000"]);
    mesh.start("b1");
    assert_eq!(mesh.routes(), ["80:80 a1"]);
    mesh.drain("a1");
    assert_eq!(mesh.routes(), ["80:3000 b1"]);
}

#[test]
fn a_port_returns_to_the_old_tasks_if_the_new_ones_lose_their_node() {
    let mut mesh = Mesh::new(&["80:80"], &["a1"]);
    mesh.publish(&["80:3000"]);
    mesh.start("b1");
    mesh.start("b2");
    assert_eq!(mesh.routes(), ["80:3000 b1 b2"]);
    mesh.world.line("node n2 down");
    assert_eq!(mesh.routes(), ["80:80 a1"]);
}

#[test]
fn a_rollback_closes_the_new_port_and_keeps_clients_from_the_failed_version() {
    let mut mesh = Mesh::new(&["80:80", "82:82"], &["a1"]);
    mesh.publish(&["80:3000", "81:81"]);
    mesh.start("b1");
    assert_eq!(mesh.routes(), ["80:80 a1", "81:81 b1"]);
    mesh.publish(&["80:80", "82:82"]);
    assert_eq!(mesh.routes(), ["80:80 a1", "82:82 a1"]);
}

#[test]
fn a_dynamic_port_is_known_by_its_target_port() {
    for (ports, routes) in [
        (&["80", "81"][..], &["30000:80 a1", "30001:81"][..]),
        (&["81"][..], &["30000:81"][..]),
        (&["30000:80"][..], &["30000:80 a1"][..]),
        (&["8080:80"][..], &["8080:80"][..]),
        (&["80", "31000:80"][..], &["30000:80 a1", "31000:80"][..]),
    ] {
        let mut mesh = Mesh::new(&["80"], &["a1"]);
        mesh.publish(ports);
        assert_eq!(mesh.routes(), routes, "{ports:?}");
    }
}

#[test]
fn the_order_of_ports_and_those_in_host_mode_make_no_version() {
    let mut mesh = Mesh::new(&["80:80", "81:81"], &["a1"]);
    assert!(!mesh.has_versions());
    mesh.publish(&["82:82@host", "81:81", "80:80"]);
    assert!(!mesh.has_versions());
}
