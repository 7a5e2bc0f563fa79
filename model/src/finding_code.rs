//! Pure: the stable code of each kind of finding of `swarmnet status`.
//!
//! Users write these codes into labels, scripts and alert rules, so a code never changes its name or its meaning.
//!
//! Each code lists examples of its messages, each with a fix, for `docs/reference/findings.md`. A `cause` adds to the
//! meaning; every message after the first needs one. Links are relative to that page.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

macro_rules! codes {
    ($($title:literal {
        $($code:ident = $name:literal, $meaning:literal
            $(, message: $message:literal $(, cause: $cause:literal)?, fix: $fix:literal)+;)+
    })+) => {
        /// Kind of a finding.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum FindingCode {
            $($(#[doc = $meaning] #[serde(rename = $name)] $code,)+)+
            /// A finding from another version of swarmnet.
            #[default]
            #[serde(rename = "other", other)]
            Other,
        }

        impl FindingCode {
            /// The codes that users can acknowledge.
            pub const ALL: &[Self] = &[$($(Self::$code,)+)+];

            pub fn as_str(self) -> &'static str {
                match self {
                    $($(Self::$code => $name,)+)+
                    Self::Other => "other",
                }
            }
        }

        #[cfg(test)]
        const REFERENCE: &[(&str, &[tests::Entry])] = &[$(($title, &[$(tests::Entry {
            name: $name,
            meaning: $meaning,
            examples: &[$([$message, concat!($($cause)?), $fix]),+],
        }),+])),+];
    };
}

codes! {
    "Services" {
        TasksFailing = "tasks-failing", "tasks cannot start, or fail repeatedly",
            message: "service web runs 0 of 1 tasks: no suitable node (insufficient resources on 3 nodes)",
            cause: "here, the service reserves more memory, CPUs or GPUs than a node has free",
            fix: "lower the reservation",
            message: "… no suitable node (scheduling constraints not satisfied on 3 nodes)",
            cause: "no node meets the constraint",
            fix: "change the constraint, or the labels of a node",
            message: "… no suitable node (missing plugin on 3 nodes)",
            cause: "no node has the plugin of the volume",
            fix: "install the plugin",
            message: "… no suitable node (no WireGuard on 3 nodes)",
            cause: "the service is on an encrypted network, and no node can encrypt",
            fix: "`swarmnet check-config` on the nodes",
            message: "… no suitable node (max replicas per node limit exceed)",
            cause: "more tasks than nodes, with `--replicas-max-per-node 1`",
            fix: "raise the limit, or add a node",
            message: "… no suitable node (3 nodes not available for new tasks)",
            cause: "all nodes are paused or drained",
            fix: "`docker node update --availability active NAME`",
            message: "… no suitable node (missing device on 3 nodes)",
            cause: "no node has a device of `swarmnet.devices`",
            fix: "plug the device in",
            message: "… no eligible node has its source address 192.0.2.25",
            cause: "tasks wait for a node with the address; for IPv6, the node also needs `ipv6-egress`",
            fix: "add the address to a node that meets the constraints",
            message: "… waits for service db",
            cause: "a service of `swarmnet.after` is not healthy, or does not exist",
            fix: "fix that service",
            message: "… no available IPv4 addresses on this network's address pools: tiny",
            cause: "the network `tiny` is full",
            fix: "use a larger network",
            message: "… manifest for registry:5000/no-such:latest not found",
            cause: "the registry does not have the image",
            fix: "correct the name of the image",
            message: "… bind source path does not exist: /no/such/folder",
            cause: "the node lacks the source directory",
            fix: "create it on each node",
            message: "… exec: \"no-such-program\": executable file not found",
            cause: "the image does not have the program",
            fix: "correct the command",
            message: "… task: non-zero exit (1)",
            cause: "the process fails",
            fix: "`docker service logs web`",
            message: "… dockerexec: unhealthy container",
            cause: "the health check fails",
            fix: "check the program and its health check";
        RestartsEnded = "restarts-ended", "a task has failed, and its restart policy allows no further attempt",
            message: "… it is not restarted, because its limit of restart attempts (1) is reached",
            fix: "fix the cause, then `docker service update --force web`";
        ExitsImmediately = "exits-immediately", "a process repeatedly exits with 0 within five seconds",
            message: "… its process exits immediately with code 0",
            fix: "keep the process in the foreground";
        ServiceExited = "service-exited", "a server has exited with 0, and is not restarted",
            message: "task web.1 has exited with code 0, and is not restarted",
            fix: "`docker service logs web`; to restart it after every exit, set `--restart-condition any`";
        NoEligibleNode = "no-eligible-node", "a global service fits no node",
            message: "the global service agent fits no node: …<br>no node has the devices of service web",
            fix: "correct the constraints, or give a node the label, source address or device";
        JobFailed = "job-failed", "a job has not completed",
            message: "the last run of job migrate has not completed",
            fix: "`docker service logs migrate`; `docker service update --force migrate` runs it again";
        ScheduledRunFailed = "scheduled-run-failed", "the last run of a scheduled job has not completed",
            message: "the last run of job backup has not completed",
            fix: "`docker service logs backup`";
        JobOverdue = "job-overdue", "a scheduled job is still running, and misses its next runs",
            message: "job backup has been running for 3 h, and has missed 2 runs",
            fix: "`docker service update --force backup` stops this run and starts another";
        ScheduleInvalid = "schedule-invalid", "a job has no valid schedule",
            message: "job backup has no valid schedule",
            cause: "its stored `swarmnet.schedule` is wrong",
            fix: "correct the label";
        UpdatePaused = "update-paused", "an update or a rollback has stopped after a failure",
            message: "the update of service broken is stalled",
            fix: "correct the cause and update again with `--force`, or `docker service rollback broken`";
        UpdateRolledBack = "update-rolled-back", "an update was rolled back during `status --wait`",
            message: "service web was rolled back",
            fix: "`docker service ps --no-trunc web`";
        StartedEarly = "started-early", "a service has started although a service in `swarmnet.after` is not ready",
            message: "service app started after the timeout, although db is not ready",
            fix: "check that service";
        IneffectiveSetting = "ineffective-setting", "a label, field or option does not work as configured",
            message: "service web: label …: unknown on a service<br>service web: … is stored but has no effect",
            cause: "an API warning still applies; only managers report unknown fields",
            fix: "correct the definition",
            message: "service db: with start-first, two tasks write to volume data concurrently",
            cause: "old and new task overlap in a rolling update",
            fix: "`docker service update --update-order stop-first`",
            message: "cannot serve the web UI",
            cause: "its password is too short, its certificate is invalid, or `ui-addr` is in use",
            fix: "correct that, and restart swarmnet",
            message: "the option page-addr no longer exists",
            cause: "the configuration file or the environment sets a removed option",
            fix: "rename it as the finding says";
        ImageCopies = "image-copies", "a pushed image is missing on some nodes",
            message: "only node01 has the pushed image shop:1 of service web",
            fix: "run the printed `swarmnet image push`";
        ServiceProblems = "service-problems", "on a worker, the number of findings about services",
            message: "problems with services or their networks: 2",
            fix: "run `swarmnet status` on a manager";
    }
    "Ports and calls" {
        PortClosed = "port-closed", "nothing listens on a published port, and no client was refused recently",
            message: "service web publishes its port 80, but listens on no port",
            fix: "listen on 0.0.0.0:80, or publish the right port";
        ClientsRefused = "clients-refused", "nothing listens on a published port, and clients are refused",
            message: "service web publishes its port 80, but listens on 127.0.0.1:80",
            fix: "listen on 0.0.0.0:80, or publish the right port";
        PrivatePortRefuses = "private-port-refuses", "a database port of a stack has refused clients in the last ten minutes",
            message: "port 5432/tcp of service shop_db has refused clients",
            cause: "it admits [only private clients](../concepts/ports.md#database-ports-in-a-stack-file); scanners cause this, too",
            fix: "if the clients are yours, list them in `swarmnet.publish.allow`";
        CallsRefused = "calls-refused", "a service calls a port on which another service does not listen",
            message: "web calls port 80 of service api, which listens on 0.0.0.0:3000",
            fix: "configure the caller to use that port";
        ReplicaFailing = "replica-failing", "a replica refuses, resets or ignores the connections that its siblings serve",
            message: "task web.2 resets new connections at port 80, which other replicas serve",
            cause: "the finding names the nodes that have [ejected](../concepts/networking.md#failing-replicas) it",
            fix: "read its log with `swarmnet status web`, or `docker restart web.2`";
        ReplicaSlow = "replica-slow", "a replica answers much more slowly than its siblings",
            message: "task web.2 answers at port 80 in 802 ms, and other replicas in 1.6 ms",
            fix: "read its log with `swarmnet status web`, or `docker restart web.2`";
        CallsDenied = "calls-denied", "a network policy denies calls",
            message: "a network policy denies the calls of service web to db:5432",
            fix: "if the calls are intended, add them to the label";
        UnknownName = "unknown-name", "a service looks up a name that does not exist",
            message: "service web looks up the name postgress, which does not exist",
            fix: "correct the name in its configuration";
        NoSharedNetwork = "no-shared-network", "a service looks up a service on another network",
            message: "service web looks up db, but shares no network with service db",
            fix: "`docker service update --network-add NETWORK db`";
        StaleAddress = "stale-address", "a service keeps calling an address that no longer exists",
            message: "service proxy keeps calling 10.0.1.2, which belongs to no service or task on network shop",
            fix: "`docker service update --force proxy`; for an external host, give the network another subnet";
        StoppedServiceCalled = "stopped-service-called", "clients call a service that is scaled to 0",
            message: "clients call a service without tasks; scaled to 0: web",
            fix: "`docker service scale web=1`";
        RouteHidden = "route-hidden", "an overlay network hides a routed network from its tasks",
            message: "network wide: subnet … hides …",
            fix: "create the network again with another `--subnet`";
        PortTaken = "port-taken", "a process on the host uses a published port",
            message: "nc (pid 812) has 8099/tcp, a published port of a service",
            fix: "[choose who gets the port](../concepts/ports.md#ports-in-use-by-a-host-process)";
        PortBlockedLocally = "port-blocked-locally", "a node cannot reach its own published ports",
            message: "the published port 8080/tcp is unreachable from this node itself",
            cause: "a firewall or a route blocks the host from the routing mesh",
            fix: "allow traffic on the interfaces `lo` and `swn-host`";
    }
    "Traefik" {
        TraefikLabelsMisplaced = "traefik-labels-misplaced", "the labels are outside `deploy`",
            message: "service web has its Traefik labels on the container",
            fix: "move them to `deploy: labels:`";
        TraefikPortMissing = "traefik-port-missing", "no label names the service's port",
            message: "service web has Traefik labels, but none with its port",
            fix: "add the printed label";
        TraefikNetwork = "traefik-network", "Traefik may call the service on a network that they do not share",
            message: "service web has several networks, and Traefik reaches it only on proxy",
            fix: "add the printed label, or attach the service to Traefik's network";
        TraefikOnWorker = "traefik-on-worker", "Traefik uses the Docker socket of a worker",
            message: "service edge runs Traefik with the Docker socket of a worker",
            fix: "replace the mount with the label `swarmnet.api=read`";
    }
    "Volumes" {
        VolumeUnavailable = "volume-unavailable", "a task waits for its data",
            message: "task db.1 waits for its data",
            cause: "the node with its [local volume](../concepts/volumes.md#tasks-that-wait-for-a-volume) is down, drained, full, excluded or removed; its volumes are on different nodes; or the swarm was restored",
            fix: "bring the node back, `swarmnet volume move`, [import a backup](../guides/recover.md), or `swarmnet volume accept`",
            message: "… local volume data is on node01, node02: the newest copy is unknown",
            cause: "no node is known as the last writer of the [volume](../concepts/volumes.md)",
            fix: "compare the copies, then `swarmnet volume accept data NODE`";
        NoSuccessor = "no-successor", "a task keeps serving, because its replacement waits for a volume",
            message: "task proxy.1 keeps serving on node01 (drain), and has no successor",
            fix: "[`swarmnet volume move`](../guides/replace-node.md#move-the-volumes)";
        VolumeDataMissing = "volume-data-missing", "a task has started without its data, or possibly with old data",
            message: "task db.1 has started on node02 without the data of volume data",
            cause: "under swarmnet 0.5, the node with the volume was removed or excluded",
            fix: "move the data with `swarmnet volume move --from`, restore it, or `swarmnet volume accept data`",
            message: "… the restored backup does not tell whether the copy on node01 is outdated",
            cause: "the task or its volume has changed nodes since the backup",
            fix: "check the data, then `swarmnet volume accept data NODE`";
        VolumeOutdated = "volume-outdated", "a task reads an outdated copy",
            message: "task web.1 reads the outdated copy of volume data on node01",
            fix: "`docker service update --force web`";
        VolumeOtherCopy = "volume-other-copy", "another node has a copy of a task's volume",
            message: "task db.1 uses volume data on node01, and another copy is on node02",
            cause: "a task has run there before",
            fix: "check the data, then `swarmnet volume accept data node01`";
        VolumeSeparateCopies = "volume-separate-copies", "each replica has its own copy of a volume",
            message: "volume data of service web has a separate copy on each of node01, node02",
            cause: "they share the name of a local volume",
            fix: "shared storage, or `swarmnet.volumes.sticky`";
        SecondWriter = "second-writer", "a container of Docker Compose writes the same volume or directory as a task",
            message: "container shop-db-1 of Docker Compose and service shop_db both write shop_data",
            fix: "`docker stop shop-db-1`, and remove what starts it, such as a systemd unit";
    }
    "Nodes and managers" {
        NodeDown = "node-down", "the managers have lost contact with a node",
            message: "the managers have lost contact with this node",
            cause: "it is off, or its daemon hangs",
            fix: "boot the node, or `systemctl restart swarmnet`";
        WriterHeld = "writer-held", "a single writer on shared storage is not replaced, because its node may still run it",
            message: "this node still answers other nodes, so these writers on shared storage may still run: db.1",
            cause: "[the node has lost only the managers](../concepts/operations.md#a-node-fails), or its daemon",
            fix: "reconnect the node; or stop its containers, then drain or remove it";
        NodeLeft = "node-left", "a node has left the swarm, and is still listed",
            message: "this node has left the swarm",
            fix: "join it again, or `docker node rm`";
        NodeLabelsLost = "node-labels-lost", "a node lacks the labels of an earlier node with its name",
            message: "this node lacks the labels of an earlier node with its name",
            cause: "its host has joined again or was replaced, and [labels are not passed on](../guides/recover.md#set-the-labels-again)",
            fix: "check the node's ID, then run the printed `docker node update --label-add`";
        NodeCloned = "node-cloned", "two hosts have the identity of one node",
            message: "two hosts have the identity of this node",
            cause: "a virtual machine was [cloned](../concepts/operations.md#snapshots-and-clones) after it had joined",
            fix: "run `docker swarm leave` on the clone, and join it again";
        AddressGone = "address-gone", "a node has lost its address, and no other one clearly replaces it",
            message: "its own address 10.20.20.100 is gone from eth0<br>its data path address … is gone from eth1",
            fix: "restore the address, or [choose another one](../concepts/operations.md#change-a-nodes-ip-address)";
        NodeFlapping = "node-flapping", "a node repeatedly loses its session",
            message: "this node is flapping",
            cause: "it missed its heartbeats three times within an hour",
            fix: "look for a lack of CPU or memory, and for packet loss";
        NodeUnresponsive = "node-unresponsive", "a connected node does not respond to the check",
            message: "did not report its results in time",
            fix: "see the daemon's log on that node";
        NodeHandedOver = "node-handed-over", "`swarmnet port hand-over` has run on a node",
            message: "this node has handed over for a shutdown",
            fix: "if the node stays up, `systemctl restart swarmnet`";
        NodeNotMigrated = "node-not-migrated", "a node has not migrated from Docker Swarm",
            message: "this node has not migrated from Docker Swarm",
            cause: "it was off during [a migration](migration.md#during-the-migration)",
            fix: "start the node, and run `swarmnet migrate` there";
        OldSwarmCopy = "old-swarm-copy", "the copy of the old Docker swarm is more than 30 days old",
            message: "the copy of the old Docker swarm is 31 days old",
            cause: "it is kept for [a rollback](migration.md#rollback), and holds old keys and secrets",
            fix: "`swarmnet migrate --forget`";
        DaemonDown = "daemon-down", "the daemon of this node does not respond",
            message: "the swarmnet daemon does not respond",
            fix: "`systemctl start swarmnet`";
        NoLeader = "no-leader", "this node reaches no leader",
            message: "no response from these managers: 10.20.20.100:2377",
            cause: "the manager is unreachable, or a firewall blocks 2377/tcp",
            fix: "open the port, or start the manager",
            message: "no response from these managers: 10.20.20.110:2377, 10.20.20.120:2377<br>the managers have no leader, or refuse this node",
            cause: "more than half of the managers are stopped, or do not reach each other",
            fix: "start the managers. If they are permanently lost, [recover the quorum](../concepts/operations.md#recover-from-losing-the-quorum)";
        ManagerUnreachable = "manager-unreachable", "the leader does not reach a manager",
            message: "1 of 3 managers are unreachable",
            fix: "start the manager, or promote another node";
        ManagerNotStarted = "manager-not-started", "the manager on this node is locked, or cannot start",
            message: "its manager is locked<br>its manager cannot start",
            fix: "`docker swarm unlock`, or see `journalctl -u swarmnet`";
        TwoManagers = "two-managers", "the loss of either manager stops all changes",
            message: "2 managers are no safer than one",
            fix: "add a third manager";
        MixedVersions = "mixed-versions", "nodes run different versions of swarmnet",
            message: "nodes have different versions",
            fix: "install the same version everywhere";
        DiskLow = "disk-low", "a disk will be full soon",
            message: "the disk of /var/lib/containerd has 900 MB left",
            fix: "`docker system prune`";
        DiskFull = "disk-full", "a disk has no space or no inodes left",
            message: "the disk of /var/lib/containerd has 0 MB left",
            fix: "`docker system prune`";
        ClockDrift = "clock-drift", "a clock differs from the leader's by more than ten seconds",
            message: "the clock is 45 s ahead of the leader's clock",
            fix: "set the clock, and install `systemd-timesyncd`";
        ClockWrong = "clock-wrong", "a clock is so wrong that certificates may be rejected",
            message: "the clock is 2 h behind the leader's clock",
            fix: "set the clock, and install `systemd-timesyncd`",
            message: "the clock of this node or of the managers is wrong: certificates are rejected",
            cause: "certificates seem to be expired",
            fix: "compare `date` on all nodes";
        ApiPortClosed = "api-port-closed", "the daemon cannot listen at `tls-addr`",
            message: "cannot serve the API at tls-addr 0.0.0.0:2376",
            fix: "correct the options in `/etc/swarmnet/swarmnet.toml`, or free the port";
        CheckIncomplete = "check-incomplete", "a check could not run, or took too long",
            message: "the Docker Engine responds slowly<br>the firewall is not checked",
            fix: "try again";
        TooManyFindings = "too-many-findings", "further findings are not shown",
            message: "12 more problems",
            fix: "fix those above first";
    }
    "Docker Engine" {
        EngineDown = "engine-down", "the engine does not answer",
            message: "the Docker Engine does not answer",
            cause: "it is stopped or hangs",
            fix: "`systemctl restart docker`";
        EngineSnap = "engine-snap", "the engine is a snap",
            message: "the Docker Engine is a snap",
            fix: "save its volumes, remove the snap, and install `docker.io` or `docker-ce`";
        EngineSelinux = "engine-selinux", "the engine confines containers with SELinux",
            message: "the Docker Engine confines containers with SELinux",
            fix: "start the engine without `selinux-enabled`";
        EngineAuthorization = "engine-authorization", "the engine has an authorization plugin, which swarmnet does not consult",
            message: "the Docker Engine has the authorization plugin …",
            fix: "remove the plugin, or stay with Docker Swarm";
        EngineTcp = "engine-tcp", "the engine listens on TCP, where clients do not see the swarm",
            message: "the Docker Engine listens at tcp://0.0.0.0:2376",
            fix: "[move the port to swarmnet](installation.md#access-by-tcp)";
        OldDockerSocket = "old-docker-socket", "a container has mounted the engine's socket instead of swarmnet's",
            message: "container proxy has mounted the Docker socket before it became swarmnet's",
            fix: "`docker restart proxy`";
        ContainerPortsClosed = "container-ports-closed", "a standalone container has no network for its published ports",
            message: "container app has no network that carries its published ports",
            cause: "it is only on internal networks, or has lost `swarmnet_ports`",
            fix: "`docker network create app-ports && docker network connect app-ports app`";
    }
    "Network and firewall" {
        PathBroken = "path-broken", "packets between two nodes are lost",
            message: "no traffic from node02 arrives at node01",
            cause: "a firewall blocks 4789/udp",
            fix: "[open the port](../concepts/firewall.md#ports-between-the-nodes)",
            message: "no encrypted traffic from node02 arrives at node01",
            cause: "a firewall blocks 7946/udp",
            fix: "open the port, in both directions",
            message: "packet loss of 3.1 %, there or on the way back",
            cause: "a bad link, an overloaded host or a rate limit",
            fix: "see `ip -s link` on both nodes, and ask your provider",
            message: "the underlay carries only 1250 bytes",
            cause: "a network between the nodes drops large packets",
            fix: "raise the MTU there, or lower the [MTU of your networks](../concepts/networking.md#packet-size-mtu)",
            message: "single frames pass, but a bulk transfer loses 31 % of its frames",
            cause: "a rate limit or a network interface drops bursts",
            fix: "see `ethtool -S`, and the limits of your provider";
        NetworkOutOfSync = "network-out-of-sync", "a node's kernel state differs from its assignment",
            message: "the network is out of sync",
            fix: "`journalctl -u swarmnet`; `swarmnet debug verify`";
        PacketsDropped = "packets-dropped", "a node drops packets",
            message: "7 packets were dropped within a second: …",
            fix: "the message gives the cause and its fix";
        Retransmissions = "retransmissions", "a task retransmits many TCP segments",
            message: "45 % of the TCP segments of task web.1 are retransmissions",
            cause: "packets to its clients are being lost, for example because of a faulty offload",
            fix: "`swarmnet connectivity test`; `ethtool -K eth0 gro off`";
        TableNearlyFull = "table-nearly-full", "a table in the kernel is nearly full",
            message: "the table tcp_connections is 93 % full",
            cause: "here, a service nears its [share of a table](limits.md)",
            fix: "raise `max-connections`; other tables have their own fix";
        NameServersDown = "name-servers-down", "no name server of a node responds",
            message: "no name server of this node responds",
            cause: "containers cannot resolve external names",
            fix: "check `dns` in the engine's `daemon.json`, else `/etc/resolv.conf`";
        ForwardingBroken = "forwarding-broken", "a node does not forward packets, or lacks swarmnet's nft table",
            message: "the node does not forward IPv4 packets<br>swarmnet's nft table for IPv4 is missing",
            fix: "`swarmnet enable-forwarding`; for the table, see `journalctl -u swarmnet`";
        FirewallDropsClients = "firewall-drops-clients", "the firewall drops all clients of a published port",
            message: "chain … drops all IPv4 clients of 8080/tcp",
            fix: "[accept these packets](../concepts/firewall.md#what-your-rules-see) in a rule or the chain's policy, unless that is intended",
            message: "the firewall closes 8080/tcp of service web on every node that publishes it",
            cause: "no input rule accepts the port",
            fix: "run the printed command, such as `ufw allow 8080/tcp`, or publish the port only at 127.0.0.1";
        FirewallDropsEgress = "firewall-drops-egress", "the firewall drops the egress of tasks",
            message: "chain … drops the egress of tasks",
            fix: "[accept these packets](../concepts/firewall.md#what-your-rules-see) in a rule or the chain's policy, unless that is intended";
        EgressSourceMissing = "egress-source-missing", "a node lacks the source address of a container, whose egress fails",
            message: "the source address of service mail is missing",
            cause: "it has lost the [address](../concepts/networking.md#source-address-of-outgoing-connections), or never had it",
            fix: "add the address, change the label, or move the tasks with `docker service update --force mail`",
            message: "service mail has the source address 2001:db8::25, but was started without ipv6-egress",
            cause: "the container has no IPv6 egress",
            fix: "[enable it](../concepts/ipv6.md#ipv6-egress), and restart the container";
        FirewallBypassed = "firewall-bypassed", "firewall rules have no effect on published ports",
            message: "firewall rules have no effect on published ports",
            cause: "the node has `firewall = \"bypass\"`",
            fix: "check the rules, and [choose `auto`](../concepts/firewall.md#published-ports)";
        FirewallUndecided = "firewall-undecided", "an upgraded node skips its input rules, so that no port closes",
            message: "the input rules do not apply to published ports yet; they may close 8080/tcp",
            fix: "[open the ports and apply the rules](../guides/upgrade.md#if-the-firewall-would-close-a-port), or set `firewall = \"forward\"`";
        FirewallOpenIpv6 = "firewall-open-ipv6", "the firewall closes a published port only for IPv4",
            message: "the firewall closes 8080/tcp to the internet only for IPv4",
            fix: "add the same rules with `ip6tables`";
        FirewallChainUnused = "firewall-chain-unused", "nothing calls a chain with your rules",
            message: "nothing calls chain DOCKER-USER of …",
            fix: "restart the engine; if its firewall backend is nftables, move the rules to a chain with the forward hook";
        QdiscUnsuitable = "qdisc-unsuitable", "another tool's qdisc cannot hold swarmnet's programs",
            message: "eth0 has the qdisc ingress instead of clsact",
            fix: "give the interface a `clsact` qdisc without shared blocks, and add your filters to that";
        BansNotSaved = "bans-not-saved", "bans cannot be written to disk",
            message: "the bans cannot be written to /var/lib/swarmnet/bans.json",
            fix: "free up disk space";
        BansUnreadable = "bans-unreadable", "a list of bans cannot be read",
            message: "the bans in /var/lib/swarmnet/bans.json cannot be read",
            fix: "`swarmnet ban replace --list LIST FILE`";
        CannotEncrypt = "cannot-encrypt", "a node cannot encrypt",
            message: "this node cannot encrypt: its kernel has no WireGuard",
            cause: "the module is not installed",
            fix: "install the kernel's modules; `modprobe wireguard`",
            message: "this node cannot encrypt: another program has port 7946/udp",
            cause: "Consul, for example, uses the port",
            fix: "set `encryption-port` in `/etc/swarmnet/swarmnet.toml`",
            message: "this node cannot encrypt: the network namespace swarmnet …",
            cause: "another program uses this name",
            fix: "remove its device, or the namespace: `ip netns del swarmnet`";
        NotEncrypted = "not-encrypted", "nodes still talk in clear text after an upgrade, a migration or a new setting",
            message: "the traffic of node01, node02 with other nodes is not encrypted yet",
            fix: "upgrade all nodes, load WireGuard and open 7946/udp; see [encryption between nodes](../concepts/security.md#encryption-between-nodes)";
    }
    "Network policy" {
        PolicyInvalid = "policy-invalid", "a policy label is invalid",
            message: "service db has no valid network policy",
            cause: "it was stored without a check",
            fix: "correct or remove the label";
        PolicyUnknownCaller = "policy-unknown-caller", "a policy allows a caller that does not exist",
            message: "service db allows callers that do not exist, or are on other networks",
            cause: "its name is misspelt, or it is not deployed yet",
            fix: "correct [the label](../concepts/policy.md#labels)";
        PolicyOpenPort = "policy-open-port", "a published port opens a protected service to everybody",
            message: "port 8120/tcp opens the protected service db to everybody",
            cause: "a policy does not cover published ports",
            fix: "`swarmnet.publish.allow`; `0.0.0.0/0,::/0` to allow everyone";
        ProtectionRemoved = "protection-removed", "an automatic rollback has loosened a policy or a list of clients, or an update has removed an address",
            message: "the last update or rollback of service db has removed or loosened …",
            fix: "add the label again; any later update clears the message";
    }
    "Floating addresses" {
        FloatingBroken = "floating-broken", "floating addresses do not work on a node",
            message: "floating addresses do not work on this node",
            cause: "the daemon cannot open a socket or an eBPF map",
            fix: "use the packaged unit, then `systemctl restart swarmnet`";
        FloatingNoHolder = "floating-no-holder", "no node announces an address",
            message: "no node is announcing the floating address",
            cause: "there is no [candidate](../concepts/floating.md#which-node-holds-the-address), or the node does not reach the holder",
            fix: "look at drains, constraints and links";
        FloatingNoStandby = "floating-no-standby", "no other node can take over an address",
            message: "no standby is ready to take over the floating address",
            cause: "the other candidates are off, have no link, or reach no task",
            fix: "repair them, or add a candidate",
            message: "no other node may hold the floating address",
            cause: "the holder is drained, or outside the constraints",
            fix: "make another node a candidate";
        FloatingConflict = "floating-conflict", "another host answers for an address",
            message: "another host, with the MAC …, answers for the floating address",
            fix: "remove it from that host, or choose a free one";
        FloatingUnreachable = "floating-unreachable", "an address does not reach its ports",
            message: "the floating address … does not respond to any other node",
            cause: "the holder's switch port passes no traffic, or the cloud routes elsewhere",
            fix: "check the port, its VLAN, or the route",
            message: "the cloud translates the floating address … to 10.19.0.5, where its ports are closed",
            cause: "the node lacks an option",
            fix: "set [`floating-anchor`](../concepts/floating.md#clouds)";
        FloatingUnchecked = "floating-unchecked", "no other node can check an address",
            message: "the floating address … cannot be checked",
            cause: "none is in its subnet, or the cloud drops ping",
            fix: "test the address from outside";
        FloatingClientsDiffer = "floating-clients-differ", "the candidates for an address allow different clients",
            message: "the option allowed-clients differs from that of node02",
            fix: "give them the same list";
        FloatingHook = "floating-hook", "the hook fails, or cannot run",
            message: "the floating-hook fails for …<br>the floating-hook … cannot run",
            cause: "it may also hang, or lack its file or its interpreter",
            fix: "correct [the hook](../concepts/floating.md#clouds)";
    }
}

impl FindingCode {
    /// Codes of findings that no longer exist. Stored labels may still name them.
    pub(crate) const RETIRED: [&str; 2] = ["egress-source-ignored", "policy-old-node"];

    /// True if tasks have certainly failed, or cannot start.
    pub fn is_failure(self) -> bool {
        [Self::TasksFailing, Self::RestartsEnded, Self::JobFailed, Self::VolumeUnavailable]
            .contains(&self)
    }

    /// True if the finding means that tasks of a service do not run, even if it is only a warning.
    pub fn means_missing_tasks(self) -> bool {
        // A leader's unknown code may mean this, too.
        self.is_failure()
            || [Self::ExitsImmediately, Self::NoEligibleNode, Self::Other].contains(&self)
    }
}

impl Display for FindingCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) struct Entry {
        pub(super) name: &'static str,
        pub(super) meaning: &'static str,
        /// Message, cause and fix. The cause may be empty.
        pub(super) examples: &'static [[&'static str; 3]],
    }

    #[test]
    fn a_code_of_a_later_version_is_read() {
        let read = |text| serde_json::from_str::<FindingCode>(text).unwrap();
        assert_eq!(read("\"port-closed\""), FindingCode::PortClosed);
        assert_eq!(read("\"not-invented-yet\""), FindingCode::Other);
    }

    #[test]
    fn the_reference_has_all_codes() {
        let mut page = "# Codes of findings\n\n\
            <!-- Generated by `make reference` from model/src/finding_code.rs. -->\n\n\
            Each finding of `swarmnet status` has one of these codes, which you can use to \
            [acknowledge it](status.md#acknowledge-a-finding). A finding from a node with \
            another version of swarmnet may have the code `other`.\n\n\
            Search this page for the code or the message that you see. The messages are \
            shortened, and their names and numbers are examples.\n"
            .to_owned();
        for (title, codes) in REFERENCE {
            page += &format!("\n## {title}\n\n");
            page += "| code | message | meaning | fix |\n|---|---|---|---|\n";
            for Entry { name, meaning, examples } in *codes {
                for (index, [message, cause, fix]) in examples.iter().enumerate() {
                    let explanation = match (index, *cause) {
                        (_, "") => (*meaning).to_owned(),
                        (0, cause) => format!("{meaning}: {cause}"),
                        (_, cause) => cause.to_owned(),
                    };
                    page += &format!("| `{name}` | {message} | {explanation} | {fix} |\n");
                }
            }
        }
        expect_test::expect_file!["../../docs/reference/findings.md"].assert_eq(&page);
    }
}
