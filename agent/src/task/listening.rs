//! Reads a container's process in `/proc`: whether it runs, and whether a published port is open.

use std::cell::LazyCell;
use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::time::Duration;

use swarmnet_ebpf::netns::inside;
use swarmnet_model::{Backoff, ContainerStatus, Protocol, PublishedPort};
use tokio::time::{Instant, sleep};

use crate::host_ports::socket_programs::ports_beside;
use crate::netlink::sock_diag::SockDiag;

/// Longest wait for an open port: the program may never open the port, or start slowly.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Longest wait for the engine to report an exit. After that, the process counts as hidden from this daemon.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);
/// First and longest pause between two checks.
const PAUSE_MIN: Duration = Duration::from_millis(5);
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(200);

/// End of the wait for an open port.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    /// The program listens, or the time limit is over: readiness is then the program's own matter.
    Serves,
    /// The process is gone. The engine may report its container as running for another moment.
    Ended,
}

/// Waits until a container's program listens on a published port or has ended, at most until
/// `TIMEOUT` after `began_at`.
///
/// A single port is enough: many images are published with ports that their configuration does not
/// use.
pub(super) async fn wait(pid: i64, ports: &[PublishedPort], began_at: Instant) -> Readiness {
    let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
    while is_awaited(pid, ports) {
        let exists = Path::new("/proc").join(pid.to_string()).exists();
        if !exists && began_at.elapsed() < EXIT_TIMEOUT {
            return Readiness::Ended;
        }
        if began_at.elapsed() >= TIMEOUT {
            break;
        }
        sleep(backoff.next_wait()).await;
    }
    Readiness::Serves
}

fn is_awaited(pid: i64, ports: &[PublishedPort]) -> bool {
    let process = pid.to_string();
    let tcp = LazyCell::new(|| match tcp_ports(&process) {
        Ok(ports) => ports.into_iter().collect(),
        Err(_) => ports_beside(&process, Protocol::Tcp),
    });
    let udp = LazyCell::new(|| ports_beside(&process, Protocol::Udp));
    let serves = |port: &PublishedPort| match port.protocol {
        // `/proc` has no such table for SCTP.
        Protocol::Sctp => true,
        Protocol::Tcp => tcp.contains(&port.target_port),
        Protocol::Udp => udp.contains(&port.target_port),
    };
    !ports.is_empty() && !ports.iter().any(serves)
}

/// Asks the kernel for the listening TCP ports beside a process. Reading `/proc/PID/net/tcp` instead walks
/// over the machine's whole table of connections, for milliseconds.
fn tcp_ports(process: &str) -> io::Result<Vec<u16>> {
    let namespace = File::open(format!("/proc/{process}/ns/net"))?;
    inside(&namespace, || SockDiag::open()?.tcp_ports())
}

/// Returns whether the container's first process runs, without asking the engine.
///
/// Process ids are reused. So the process must be in the container's control group, whose path
/// contains the container's id, or be about as old as the task's current state: `age` is the time
/// since then.
pub fn lives(container: &ContainerStatus, age: Duration) -> bool {
    let process = Path::new("/proc").join(container.pid.to_string());
    let read = |name| fs::read_to_string(process.join(name)).unwrap_or_default();
    let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let Some(process_age) = process_age(&read("stat"), &uptime) else { return false };
    read("cgroup").contains(&container.container_id) || process_age + START_MAX >= age
}

/// Longest time from the state `Starting` to the container's first process.
const START_MAX: Duration = Duration::from_secs(120);
/// Clock ticks per second in `/proc`, on every platform that Docker supports.
const TICKS_PER_SECOND: u64 = 100;

/// Returns the age of a process; `None` if the process does not exist or is a zombie.
fn process_age(stat: &str, uptime: &str) -> Option<Duration> {
    // The process name in brackets may contain spaces and brackets.
    let (_, fields) = stat.rsplit_once(')')?;
    let mut fields = fields.split_whitespace();
    if matches!(fields.next()?, "Z" | "X") {
        return None;
    }
    let started: u64 = fields.nth(18)?.parse().ok()?;
    let uptime: f64 = uptime.split_whitespace().next()?.parse().ok()?;
    let started = Duration::from_millis(started * 1_000 / TICKS_PER_SECOND);
    Some(Duration::from_secs_f64(uptime).saturating_sub(started))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, UdpSocket};

    use swarmnet_model::PublishMode;

    use super::*;

    fn port(protocol: Protocol, target_port: u16) -> PublishedPort {
        let (name, mode) = (String::new(), PublishMode::Ingress);
        PublishedPort { name, protocol, target_port, published_port: 0, mode }
    }

    #[test]
    fn a_program_is_awaited_until_it_serves_a_port() {
        let own = i64::from(std::process::id());
        let (tcp, udp) =
            (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("[::1]:0").unwrap());
        let served = port(Protocol::Tcp, tcp.local_addr().unwrap().port());
        // No program gets port 0.
        let unserved = [port(Protocol::Tcp, 0)];
        assert!(is_awaited(own, &unserved));
        assert!(!is_awaited(own, &[unserved[0].clone(), served]));
        assert!(!is_awaited(own, &[port(Protocol::Udp, udp.local_addr().unwrap().port())]));
        let only6 = TcpListener::bind("[::1]:0").unwrap();
        assert!(!is_awaited(own, &[port(Protocol::Tcp, only6.local_addr().unwrap().port())]));
        assert!(!is_awaited(own, &[port(Protocol::Sctp, 1)]));
        assert!(!is_awaited(own, &[]));
    }

    #[tokio::test(start_paused = true)]
    async fn a_program_that_has_ended_does_not_serve() {
        let ports = [port(Protocol::Tcp, 0)];
        let began_at = Instant::now();
        assert_eq!(wait(i64::MAX, &ports, began_at).await, Readiness::Ended);
        let own = i64::from(std::process::id());
        assert_eq!(wait(own, &ports, began_at).await, Readiness::Serves);
        assert!(began_at.elapsed() >= TIMEOUT);
        assert_eq!(wait(i64::MAX, &ports, began_at).await, Readiness::Ended);
        sleep(EXIT_TIMEOUT).await;
        assert_eq!(wait(i64::MAX, &ports, began_at).await, Readiness::Serves);
    }

    #[test]
    fn a_process_with_a_used_id_is_not_the_container() {
        let of = |pid: i64| ContainerStatus { container_id: "c".repeat(64), pid, exit_code: 0 };
        let (own, gone) = (of(i64::from(std::process::id())), of(i64::MAX));
        assert!(lives(&own, Duration::ZERO));
        assert!(!lives(&own, Duration::from_secs(1_000_000)));
        assert!(!lives(&gone, Duration::ZERO));
    }

    #[test]
    fn a_process_that_has_ended_is_gone_before_its_parent_knows() {
        let stat = |state| format!("7 (a) b) {state} 1 {} 4200 0", "0 ".repeat(17));
        let age = |state| process_age(&stat(state), "52.50 99.0\n");
        assert_eq!(age("S"), Some(Duration::from_millis(10_500)));
        assert_eq!((age("Z"), process_age("", "")), (None, None));
    }
}
