//! The objects of a lab's swarm and engines. Without a host, a query asks `master`, and must be answered.

use std::collections::BTreeSet;
use std::io;

use serde::de::DeserializeOwned;
use serde_json::json;
use swarmnet_docker_client::objects::{
    ContainerDetails, ContainerSummary, Node, Service, Swarm, Task,
};
use swarmnet_docker_client::transport::escaped;

use super::{HOSTS, Lab, Socket, wait_for};

impl Lab {
    #[track_caller]
    fn of_manager<T: DeserializeOwned>(&self, path: &str) -> T {
        self.get("master", Socket::Daemon, path).unwrap()
    }

    /// Returns the nodes that a host lists; none unless it is a manager with a leader.
    pub fn nodes_at(&self, host: &str) -> Vec<Node> {
        self.get(host, Socket::Daemon, "/nodes").unwrap_or_default()
    }

    /// True if a host is a manager with a leader.
    pub fn manages(&self, host: &str) -> bool {
        !self.nodes_at(host).is_empty()
    }

    #[track_caller]
    pub fn node(&self, host: &str) -> Node {
        self.of_manager(&format!("/nodes/{host}"))
    }

    /// Returns the number of nodes in a state such as `down`; 0 while the manager does not answer.
    pub fn nodes_in_state(&self, state: &str) -> usize {
        self.nodes_at("master").iter().filter(|node| node.status.state == state).count()
    }

    pub fn ready_nodes(&self) -> usize {
        self.nodes_in_state("ready")
    }

    /// Returns the number of reachable managers besides the leader, as a host lists them.
    pub fn followers_at(&self, host: &str) -> usize {
        let statuses = self.nodes_at(host).into_iter().map(|node| node.manager_status);
        statuses.filter(|status| !status.leader && status.reachability == "reachable").count()
    }

    /// Returns the leader, as a host lists it.
    pub fn leader_at(&self, host: &str) -> Option<&'static str> {
        let leader = self.nodes_at(host).into_iter().find(|node| node.manager_status.leader)?;
        HOSTS.into_iter().find(|name| *name == leader.hostname())
    }

    #[track_caller]
    pub(super) fn worker_token(&self) -> String {
        self.of_manager::<Swarm>("/swarm").join_tokens.worker
    }

    /// Returns all services with their numbers of tasks.
    #[track_caller]
    pub fn services(&self) -> Vec<Service> {
        self.of_manager("/services?status=true")
    }

    #[track_caller]
    pub fn service(&self, name: &str) -> Service {
        self.of_manager(&format!("/services/{name}"))
    }

    /// Returns the numbers of running and of desired tasks, as `docker service ls` shows them.
    #[track_caller]
    pub fn replicas(&self, name: &str) -> (u64, u64) {
        let service = self.services().into_iter().find(|service| service.spec.name == name);
        let counts = service.expect(name).service_status;
        (counts.running_tasks, counts.desired_tasks)
    }

    /// Waits until a service has, and should have, this many running tasks.
    #[track_caller]
    pub fn await_replicas(&self, service: &str, count: u64) {
        let what = format!("{count} replicas of {service}");
        wait_for(&what, || self.replicas(service) == (count, count));
    }

    /// Returns the state of a service's last update; empty if there was none, or if the manager does not answer.
    pub fn update_state(&self, service: &str) -> String {
        let service =
            self.get::<Service>("master", Socket::Daemon, &format!("/services/{service}"));
        service.map(|service| service.update_status.state).unwrap_or_default()
    }

    /// Returns the first VIP of a service.
    #[track_caller]
    pub fn vip(&self, service: &str) -> String {
        without_prefix_length(&self.service(service).endpoint.virtual_ips[0].addr)
    }

    /// Returns the tasks of a service that a manager lists, past ones too.
    ///
    /// # Errors
    /// The host is no manager with a leader, or there is no such service.
    pub fn tasks_at(&self, host: &str, service: &str) -> io::Result<Vec<Task>> {
        self.get(host, Socket::Daemon, &format!("/tasks?{}", filter("service", service)))
    }

    /// Returns the tasks of a service, past ones too.
    #[track_caller]
    pub fn tasks(&self, service: &str) -> Vec<Task> {
        self.tasks_at("master", service).unwrap()
    }

    #[track_caller]
    pub fn task_ids(&self, service: &str) -> BTreeSet<String> {
        self.tasks(service).into_iter().map(|task| task.id).collect()
    }

    /// Returns the tasks of a service whose desired state is `running`.
    #[track_caller]
    pub fn desired_tasks(&self, service: &str) -> Vec<Task> {
        let mut tasks = self.tasks(service);
        tasks.retain(|task| task.desired_state == "running");
        tasks
    }

    /// Returns the number of a service's tasks in a state such as `complete`.
    #[track_caller]
    pub fn tasks_in_state(&self, service: &str, state: &str) -> usize {
        self.tasks(service).iter().filter(|task| task.status.state == state).count()
    }

    /// Returns the errors of a service's tasks, one in each line.
    #[track_caller]
    pub fn task_errors(&self, service: &str) -> String {
        let errors = self.tasks(service).into_iter().filter_map(|task| task.status.err);
        errors.collect::<Vec<_>>().join("\n")
    }

    /// Returns the first address of each of [`Self::desired_tasks`].
    #[track_caller]
    pub fn task_addresses(&self, service: &str) -> Vec<String> {
        let address =
            |task: &Task| without_prefix_length(&task.networks_attachments[0].addresses[0]);
        self.desired_tasks(service).iter().map(address).collect()
    }

    /// Returns the running containers on a host's engine, the newest first.
    #[track_caller]
    pub fn containers(&self, host: &str) -> Vec<ContainerSummary> {
        self.get(host, Socket::Engine, "/containers/json").unwrap()
    }

    /// Returns the running containers of a service on a host's engine, the newest first.
    #[track_caller]
    pub fn containers_of(&self, host: &str, service: &str) -> Vec<ContainerSummary> {
        let filter = filter("label", &format!("com.docker.swarm.service.name={service}"));
        self.get(host, Socket::Engine, &format!("/containers/json?{filter}")).unwrap()
    }

    /// Names of all containers of tasks on a host's engine, stopped ones too; none while the engine is stopped.
    pub fn task_containers(&self, host: &str) -> Vec<String> {
        let path =
            format!("/containers/json?all=1&{}", filter("label", "com.docker.swarm.task.id"));
        let containers: Vec<ContainerSummary> =
            self.get(host, Socket::Engine, &path).unwrap_or_default();
        containers.iter().map(|container| container.name().to_owned()).collect()
    }

    /// Returns the first process of a container.
    #[track_caller]
    pub fn container_pid(&self, host: &str, container: &str) -> u32 {
        let path = format!("/containers/{container}/json");
        let details: ContainerDetails = self.get(host, Socket::Engine, &path).unwrap();
        details.state.pid.try_into().unwrap()
    }

    /// Returns the process of a service's only task on a host.
    #[track_caller]
    pub fn pid_of(&self, host: &str, service: &str) -> u32 {
        let containers = self.containers_of(host, service);
        assert_eq!(containers.len(), 1, "containers of {service} on {host}");
        self.container_pid(host, &containers[0].id)
    }
}

fn filter(key: &str, value: &str) -> String {
    format!("filters={}", escaped(&json!({key: {value: true}}).to_string()))
}

fn without_prefix_length(address: &str) -> String {
    address.split('/').next().unwrap().to_owned()
}
