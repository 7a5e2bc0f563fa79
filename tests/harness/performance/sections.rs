//! Rows of the data file that `docs/reference/performance.md` shows.

/// Table of the page.
pub(super) struct Section {
    pub(super) name: &'static str,
    /// Heading of the peer's column; `None` for a table without peers.
    pub(super) peer: Option<&'static str>,
    /// Label on the page, then table and measurement in the data file.
    pub(super) rows: &'static [(&'static str, &'static str, &'static str)],
}

/// First table, which is also the chart.
#[rustfmt::skip]
pub(super) const SUMMARY: Section = Section { name: "summary", peer: Some("Docker Swarm"), rows: &[
    ("requests on an overlay network", "overlay", "requests, swarmnet / Docker overlay"),
    ("connections on an overlay network", "overlay", "connections, swarmnet / Docker overlay"),
    ("throughput on an overlay network", "overlay", "bulk, swarmnet / Docker overlay"),
    ("cost of a request to a VIP", "emulated", "requests, VIP"),
    ("cost of a request through the routing mesh", "emulated", "requests, mesh, remote task"),
    ("connections between the hosts themselves", "host", "connections, hosts with swarmnet / with Docker Swarm"),
    ("DNS queries", "dns", "queries per core, swarmnet / Docker 127.0.0.11"),
    ("start of 3 tasks with a published port", "start", "start of 3 tasks --publish 8082:80 / Docker Swarm"),
    ("start of 30 tasks on an overlay network", "start", "start of 30 tasks --network bench-overlay / Docker Swarm"),
    ("deployment of a stack with 30 services", "deploy", "stack of 30 services / Docker Swarm"),
    ("rolling update of 10 replicas with health checks", "deploy", "rolling update of 10 replicas / Docker Swarm"),
    ("writes by one client of the Docker API", "failover", "writes by the API / Docker Swarm"),
    ("leader failover", "failover", "leader killed / Docker Swarm"),
    ("CPU of an idle manager", "idle", "idle CPU: manager / Docker Swarm"),
    ("CPU of an idle worker", "idle", "idle CPU: worker / Docker Swarm"),
    ("memory of an idle worker", "idle", "idle memory: worker / Docker Swarm"),
]};

#[rustfmt::skip]
pub(super) const OTHERS: [Section; 6] = [
    Section { name: "instructions", peer: Some("Docker Swarm"), rows: &[
        ("request on an overlay network", "emulated", "requests, overlay"),
        ("request on an encrypted network", "emulated", "requests, encrypted overlay"),
        ("request through the routing mesh, at the task's node", "emulated", "requests, mesh, local task"),
        ("connection to a VIP", "emulated", "connections, VIP"),
        ("connection through the routing mesh", "emulated", "connections, mesh, remote task"),
    ]},
    Section { name: "network", peer: Some("peer"), rows: &[
        ("p99 latency on an overlay network / Docker Swarm", "overlay", "p99 latency, swarmnet / Docker overlay"),
        ("requests on an overlay network / between the hosts", "overlay", "requests, swarmnet / underlay"),
        ("requests between the hosts / hosts without swarmnet", "host", "requests, hosts with swarmnet / without"),
        ("the same with a container on `docker0` and a firewall rule", "host", "requests, with a firewall rule, too / without"),
        ("requests to a published port through the firewall / on the fast path", "firewall", "requests, remote task by the firewall / remote task"),
        ("time until new TCP connections avoid a dead node", "lost", "dead node, until no client is sent there"),
        ("DNS queries / unbound", "dns", "queries per core, swarmnet / unbound"),
    ]},
    Section { name: "nics", peer: Some("peer"), rows: &[
        ("TCP passes whole: overlay network, VXLAN / Docker Swarm", "nics", "bulk, VXLAN overlay / Docker overlay, TCP passes whole"),
        ("TCP passes whole: overlay network, direct routing / Docker Swarm", "nics", "bulk, direct overlay / Docker overlay, TCP passes whole"),
        ("TCP passes whole: overlay network, direct routing / between the hosts", "nics", "bulk, direct overlay / underlay, TCP passes whole"),
        ("TCP passes whole: download through the routing mesh, VXLAN / between the hosts", "nics", "download, VXLAN mesh / underlay, TCP passes whole"),
        ("TCP passes whole: download through the routing mesh, direct routing / between the hosts", "nics", "download, direct mesh / underlay, TCP passes whole"),
        ("TCP passes whole: download through the routing mesh, direct routing / Docker Swarm's overlay network", "nics", "download, direct mesh / Docker overlay, TCP passes whole"),
        ("TCP passes whole: 20 MB on an idle path, direct routing / Docker Swarm", "nics", "20 MB on an idle path, direct overlay / Docker overlay"),
        ("the link segments TCP: overlay network, VXLAN / Docker Swarm", "nics", "bulk, VXLAN overlay / Docker overlay, the link segments TCP"),
        ("the link segments TCP: overlay network, direct routing / Docker Swarm", "nics", "bulk, direct overlay / Docker overlay, the link segments TCP"),
        ("the link segments TCP: overlay network, direct routing / between the hosts", "nics", "bulk, direct overlay / underlay, the link segments TCP"),
        ("the link segments TCP: download through the routing mesh, VXLAN / between the hosts", "nics", "download, VXLAN mesh / underlay, the link segments TCP"),
        ("the link segments TCP: download through the routing mesh, direct routing / between the hosts", "nics", "download, direct mesh / underlay, the link segments TCP"),
        ("requests, direct routing / VXLAN", "nics", "requests, direct overlay / VXLAN overlay"),
        ("connections, direct routing / VXLAN", "nics", "connections, direct overlay / VXLAN overlay"),
    ]},
    Section { name: "nics-emulated", peer: Some("Docker Swarm"), rows: &[
        ("to a task, VXLAN", "nics-emulated", "bulk, VXLAN overlay / Docker overlay"),
        ("to a VIP, VXLAN", "nics-emulated", "bulk, VXLAN VIP / Docker VIP"),
        ("upload through the routing mesh, VXLAN", "nics-emulated", "bulk, VXLAN mesh / Docker mesh"),
        ("download through the routing mesh, VXLAN", "nics-emulated", "download, VXLAN mesh / Docker mesh"),
        ("to a task, direct routing", "nics-emulated", "bulk, direct overlay / Docker overlay"),
        ("to a VIP, direct routing", "nics-emulated", "bulk, direct VIP / Docker VIP"),
        ("upload through the routing mesh, direct routing", "nics-emulated", "bulk, direct mesh / Docker mesh"),
        ("download through the routing mesh, direct routing", "nics-emulated", "download, direct mesh / Docker mesh"),
    ]},
    Section { name: "control", peer: Some("peer"), rows: &[
        ("start of 30 tasks without a network / Docker Swarm", "start", "start of 30 tasks / Docker Swarm"),
        ("time until 3 new tasks answer at their port / `docker run`", "start", "3 tasks with a port, until they answer / docker run on an own network"),
        ("start of a chain of three Compose services / `docker compose up`", "compose", "chain of three services / docker compose up"),
        ("`swarmnet status` with 300 services", "status", "status with 300 services"),
    ]},
    Section { name: "node", peer: None, rows: &[
        ("memory of a worker's BPF maps", "idle", "idle memory: BPF maps of a worker"),
        ("memory of a worker's daemon, with its maps", "idle", "idle memory: daemon of a worker"),
        ("the same with 100 containers", "idle", "idle memory: daemon with 100 containers"),
        ("memory of a manager's daemon, with its maps", "idle", "idle memory: daemon of a manager"),
    ]},
];
