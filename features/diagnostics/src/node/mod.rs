//! Pure: findings that `swarmnet status` shows about a node: limits and texts.

mod leader;
pub mod tables;

use std::time::Duration;

use swarmnet_agent::health::facts::{Judge, NodeObservations};
use swarmnet_agent::health::{DISK_FULL, DiskSpace};
use swarmnet_agent::wiring::plane_state::{Dropped, OwnedPort, PlaneState};
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;
use swarmnet_model::moment::duration_text;
use swarmnet_model::name::short_list;

/// Clock difference in seconds up to which no finding is raised.
const CLOCK_S_MAX: i64 = 10;
/// Clock difference in seconds above which certificates may count as expired, or as not yet valid.
const CLOCK_S_BROKEN: i64 = 600;
const DISK_LOW: u64 = 1 << 30;
/// Number of files that a disk can still take, below which the disk counts as full, whatever its
/// free space.
const FILES_FULL: u64 = 1_000;
/// Age in seconds from which the copy of a Docker swarm that has migrated counts as forgotten.
const OLD_SWARM_S_MAX: i64 = 30 * 86_400;

/// The functions with which an agent words its findings.
pub const JUDGE: Judge = Judge { node: judge, without_leader: leader::findings };

fn judge(seen: &NodeObservations<'_>) -> Vec<Finding> {
    let host = seen.hostname;
    let mut findings = Vec::new();
    if !seen.engine_answers {
        findings.push(Finding::fault(
            FindingCode::EngineDown,
            host,
            "the Docker Engine does not answer",
            "containers cannot be started or stopped there; those that exit are replaced on other nodes",
            "systemctl status docker; journalctl -u docker; then: systemctl restart docker",
        ));
    }
    findings.extend(seen.disks.iter().filter_map(|disk| disk_finding(host, disk)));
    findings.extend(clock(host, seen.clock_ahead_s));
    findings.extend(seen.old_swarm_age_s.and_then(|age| old_swarm(host, age)));
    findings.extend(data_plane(host, &seen.before, &seen.now));
    findings.extend(seen.now.owned_ports.iter().map(|port| owned(host, port)));
    findings.extend(unreachable(seen));
    findings.extend(seen.retransmitting.iter().map(|(percent, task)| lossy(host, task, *percent)));
    if !seen.silent_name_servers.is_empty() {
        let servers: Vec<_> = seen.silent_name_servers.iter().map(ToString::to_string).collect();
        let what = format!("no name server of this node responds: {}", servers.join(", "));
        let effect = "its containers can resolve service names, but not external names";
        findings.push(Finding::warning(
            FindingCode::NameServersDown,
            host,
            what,
            effect,
            "check `dns` in the engine's daemon.json, or /etc/resolv.conf",
        ));
    }
    // An engine that does not answer at all has a finding of its own.
    if seen.engine_answers && !seen.is_daemon_checked {
        findings.push(slow_engine(host));
    }
    findings
}

fn slow_engine(host: &str) -> Finding {
    Finding::warning(
        FindingCode::CheckIncomplete,
        host,
        "the Docker Engine responds slowly",
        "its settings and containers are not checked",
        "try again; journalctl -u docker",
    )
}

fn unreachable(seen: &NodeObservations<'_>) -> Option<Finding> {
    let still_open: Vec<_> = seen
        .unreachable_ports
        .iter()
        .filter(|(port, _)| seen.now.open_ports.contains(port))
        .collect();
    let (_, reason) = still_open.first()?;
    let ports = short_list(still_open.iter().map(|(port, _)| format!("{port}/tcp")));
    let what = format!("the published port {ports} is unreachable from this node itself: {reason}");
    let effect = "processes on this node, such as a proxy, cannot reach the service";
    let remedy = "check that the firewall allows the interfaces lo and swn-host; trace a packet with swarmnet debug trace";
    Some(Finding::fault(FindingCode::PortBlockedLocally, seen.hostname, what, effect, remedy))
}

fn lossy(host: &str, task: &str, percent: u64) -> Finding {
    let what = format!("{percent} % of the TCP segments of task {task} are retransmissions");
    let remedy = "swarmnet connectivity test; if that passes, try on each node: ethtool -K INTERFACE gro off";
    Finding::warning(
        FindingCode::Retransmissions,
        host,
        what,
        "packets are lost on the way to its clients, and transfers are slow",
        remedy,
    )
}

/// Finding for a published port that a program on the host uses.
fn owned(host: &str, port: &OwnedPort) -> Finding {
    let OwnedPort { port, address, program, listens } = port;
    let place = address.map_or_else(String::new, |address| format!(" at {address}"));
    let take = format!(
        "publish another port, or release this one to the service: swarmnet port take {port}"
    );
    if *listens {
        let what = format!("{program} has {port}, a published port of a service{place}");
        let effect = "on this node, clients reach that process instead of the service";
        return Finding::warning(
            FindingCode::PortTaken,
            host,
            what,
            effect,
            &format!("{take}, after stopping the process"),
        );
    }
    let what = format!("{port}, a published port of a service, is reserved for {program}{place}");
    let effect = "the process is not running, so nothing responds on this port there";
    Finding::warning(
        FindingCode::PortTaken,
        host,
        what,
        effect,
        &format!("start the process; {take}"),
    )
}

fn disk_finding(host: &str, disk: &DiskSpace) -> Option<Finding> {
    let free = disk.free >> 20;
    let path = disk.path.display();
    let what = format!("the disk of {path} has {free} MB left");
    let remedy = "free up disk space: docker system df; docker system prune";
    let effect = "containers and images cannot be written, and a manager cannot write its log";
    if disk.free < DISK_FULL {
        return Some(Finding::fault(FindingCode::DiskFull, host, what, effect, remedy));
    }
    if let Some(files) = disk.files_free.filter(|files| *files < FILES_FULL) {
        let what =
            format!("the disk of {path} has free space, but inodes for only {files} more files");
        let remedy = "remove small files: df -i; docker system prune";
        return Some(Finding::fault(FindingCode::DiskFull, host, what, effect, remedy));
    }
    let is_low = disk.free < DISK_LOW && disk.free < disk.size / 20;
    is_low
        .then(|| Finding::warning(FindingCode::DiskLow, host, what, "it will be full soon", remedy))
}

fn clock(host: &str, ahead: i64) -> Option<Finding> {
    let off = ahead.abs();
    let (direction, effect) = match ahead > 0 {
        true => ("ahead of", "certificates may appear expired: this node may be locked out"),
        false => ("behind", "timestamps from this node are wrong"),
    };
    let what = format!(
        "the clock is {} {direction} the leader's clock",
        duration_text(Duration::from_secs(off.unsigned_abs()))
    );
    let remedy = "enable time synchronization: apt install systemd-timesyncd; timedatectl";
    if off > CLOCK_S_BROKEN {
        return Some(Finding::fault(FindingCode::ClockWrong, host, what, effect, remedy));
    }
    (off > CLOCK_S_MAX).then(|| {
        Finding::warning(FindingCode::ClockDrift, host, what, "logs appear out of order", remedy)
    })
}

fn old_swarm(host: &str, age: i64) -> Option<Finding> {
    let what = format!(
        "the copy of the old Docker swarm is {} old",
        duration_text(Duration::from_secs(age.unsigned_abs()))
    );
    let effect =
        "the copy has old keys, and on managers all secrets from the time of the migration";
    let remedy = "if you stay with swarmnet: swarmnet migrate --forget";
    (age > OLD_SWARM_S_MAX)
        .then(|| Finding::warning(FindingCode::OldSwarmCopy, host, what, effect, remedy))
}

/// Findings for differences seen in both looks, a second apart, and for drops in between. A
/// difference seen only once is being corrected.
fn data_plane(host: &str, before: &PlaneState, now: &PlaneState) -> Vec<Finding> {
    let mut findings = Vec::new();
    let stuck: Vec<_> =
        now.differences.iter().filter(|change| before.differences.contains(change)).collect();
    if let Some(first) = stuck.first() {
        let more = match stuck.len() {
            1 => String::new(),
            count => format!(", and {} more", count - 1),
        };
        let what = format!("the network is out of sync: {first}{more}");
        let effect = "some containers on this node may be unreachable";
        let remedy = "find the cause with journalctl -u swarmnet; list the differences with swarmnet debug verify";
        findings.push(Finding::fault(FindingCode::NetworkOutOfSync, host, what, effect, remedy));
    }
    let grown = now.drops.iter().filter_map(|dropped| {
        let same = |other: &&Dropped| other.cause == dropped.cause;
        let earlier = before.drops.iter().find(same).map_or(0, |earlier| earlier.packets);
        (dropped.packets > earlier).then_some((dropped, dropped.packets - earlier))
    });
    findings.extend(grown.map(|(dropped, packets)| {
        let what = format!("{packets} packets were dropped within a second: {}", dropped.cause);
        let effect = "the senders get no response";
        Finding::warning(FindingCode::PacketsDropped, host, what, effect, dropped.fix)
    }));
    findings
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    fn good() -> NodeObservations<'static> {
        NodeObservations {
            hostname: "node01",
            engine_answers: true,
            is_daemon_checked: true,
            clock_ahead_s: 1,
            disks: vec![DiskSpace {
                path: "/".into(),
                size: 100 << 30,
                used: 0,
                free: 20 << 30,
                files_free: None,
            }],
            old_swarm_age_s: Some(OLD_SWARM_S_MAX),
            silent_name_servers: Vec::new(),
            unreachable_ports: Vec::new(),
            retransmitting: None,
            before: PlaneState::default(),
            now: PlaneState::default(),
        }
    }

    fn texts(seen: &NodeObservations<'_>) -> Vec<String> {
        let text = |finding: &Finding| format!("{:?}: {}", finding.severity, finding.what);
        judge(seen).iter().map(text).collect()
    }

    #[test]
    fn a_node_that_works_says_nothing() {
        let dropped = vec![Dropped { packets: 7, cause: "stale", fix: "" }];
        let state = PlaneState { drops: dropped, ..PlaneState::default() };
        let changing = PlaneState { differences: vec!["set a".into()], ..state.clone() };
        let done = PlaneState { differences: vec!["set b".into()], ..state };
        assert_eq!(texts(&NodeObservations { before: changing, now: done, ..good() }), [""; 0]);
    }

    #[test]
    fn each_fault_is_named() {
        let disk = |path: &str, free, files_free| DiskSpace {
            path: path.into(),
            size: 100 << 30,
            used: 0,
            free,
            files_free,
        };
        let disks = vec![
            disk("/full", 1 << 20, None),
            disk("/low", 900 << 20, None),
            disk("/many", 50 << 30, Some(0)),
        ];
        let before = PlaneState { differences: vec!["set a".into()], ..PlaneState::default() };
        let drops = vec![Dropped { packets: 7, cause: "a table is full", fix: "" }];
        let owned = |port: &str, program: &str, address: Option<Ipv4Addr>| OwnedPort {
            port: port.to_owned(),
            address,
            program: program.to_owned(),
            listens: address.is_none(),
        };
        let ssh = owned("22/tcp", "sshd (pid 7)", None);
        let nginx = owned("80/tcp", "nginx (pid 8)", Some([10, 0, 0, 1].into()));
        let owned_ports = vec![ssh, nginx];
        let now = PlaneState { owned_ports, drops, ..before.clone() };
        let servers = vec![[10, 0, 0, 53].into()];
        let seen = NodeObservations {
            engine_answers: false,
            clock_ahead_s: -7200,
            silent_name_servers: servers,
            disks,
            before,
            now,
            ..good()
        };
        assert_eq!(
            texts(&seen),
            [
                "Fault: the Docker Engine does not answer",
                "Fault: the disk of /full has 1 MB left",
                "Warning: the disk of /low has 900 MB left",
                "Fault: the disk of /many has free space, but inodes for only 0 more files",
                "Fault: the clock is 2 h behind the leader's clock",
                "Fault: the network is out of sync: set a",
                "Warning: 7 packets were dropped within a second: a table is full",
                "Warning: sshd (pid 7) has 22/tcp, a published port of a service",
                "Warning: 80/tcp, a published port of a service, is reserved for nginx (pid 8) at 10.0.0.1",
                "Warning: no name server of this node responds: 10.0.0.53",
            ]
        );
    }
}
