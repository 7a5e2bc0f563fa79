//! One client opens connection after connection, each through the next node: none is refused, and none
//! waits. `ROUNDS=50` tries for longer than `make test-full` does.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs as _};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use swarmnet_tests::harness::probe::Probe;

use crate::lab::{Lab, wait_for};
use crate::mesh::client_port::{repeated_syns, served_everywhere};

/// Connections of one round in which nothing changes.
const ROUND: u64 = 20_000;
/// And of one second. A client port comes again sooner than its last connection is forgotten; with much
/// more, nodes forget which tasks still refuse it.
const RATE: u32 = 4_000;
/// Open at the same time.
const CLIENTS: usize = 16;
/// Faults that each of them tells of.
const TOLD_MAX: u64 = 10;
const PATIENCE: Duration = Duration::from_secs(10);

fn rounds() -> u64 {
    std::env::var("ROUNDS").map_or(1, |text| text.parse().unwrap())
}

/// Starts the client once every node serves the port.
fn start(lab: &Lab, count: u64) -> Probe {
    let entries = served_everywhere(lab, "--replicas 6 --update-monitor 1s");
    let count = count.to_string();
    let words = ["connections", &count].into_iter().chain(entries.iter().map(String::as_str));
    let mut probe = Probe::start(lab, "client", &words.collect::<Vec<_>>());
    probe.go();
    probe
}

fn assert_served(probe: Probe) {
    let (finding, _) = probe.finding();
    println!("  {finding}");
    assert!(finding.ends_with(" 0 failed, 0 SYNs repeated"), "{finding}");
}

pub(crate) fn through_all_nodes_are_served_at_once(lab: &Lab) {
    assert_served(start(lab, ROUND * rounds()));
}

pub(crate) fn are_served_while_tasks_come_and_go(lab: &Lab) {
    let mut probe = start(lab, u64::MAX);
    for _ in 0..rounds() {
        for options in ["--replicas 3", "--replicas 6", "--force --update-parallelism 2"] {
            lab.docker(&format!("service update --quiet {options} who"));
        }
        lab.docker("node update --availability drain node02");
        let empty = || lab.containers("node02").is_empty();
        wait_for("no task on the drained node", empty);
        lab.docker("node update --availability active node02");
    }
    probe.stop();
    assert_served(probe);
}

/// Opens so many connections, or until the input ends; is the probe.
pub(crate) fn open(words: &[&str]) -> Result<String, String> {
    let (count, entries) = words.split_first().ok_or("no count")?;
    let count: u64 = count.parse().map_err(|_| "no number")?;
    let address = |entry: &&str| entry.to_socket_addrs().ok()?.find(SocketAddr::is_ipv4);
    let entries: Vec<SocketAddr> = entries.iter().filter_map(address).collect();
    let (stopped, begun) = (AtomicBool::new(false), AtomicU64::new(0));
    let start = Instant::now();
    let client = |first: usize| {
        let mut entries = entries.iter().cycle().skip(first);
        let (mut failed, mut slowest) = (0_u64, Duration::ZERO);
        while !stopped.load(Ordering::Relaxed) {
            let number = begun.fetch_add(1, Ordering::Relaxed);
            if number >= count {
                break;
            }
            let turn = Duration::from_secs(number) / RATE;
            std::thread::sleep(turn.saturating_sub(start.elapsed()));
            let (entry, began) = (entries.next().expect("there are nodes"), Instant::now());
            if let Err(error) = call(entry) {
                failed += 1;
                if failed <= TOLD_MAX {
                    eprintln!("{entry} after {:?}: {error}", began.elapsed());
                }
            }
            slowest = slowest.max(began.elapsed());
        }
        (failed, slowest)
    };
    let repeated = repeated_syns()?;
    let (failed, slowest) = std::thread::scope(|scope| {
        let clients: Vec<_> =
            (0..CLIENTS).map(|first| scope.spawn(move || client(first))).collect();
        if count == u64::MAX {
            let _ended = std::io::stdin().read_to_end(&mut Vec::new());
            stopped.store(true, Ordering::Relaxed);
        }
        let found = clients.into_iter().map(|client| client.join().expect("no client panics"));
        found.fold((0, Duration::ZERO), |all, one| (all.0 + one.0, all.1.max(one.1)))
    });
    let made = begun.into_inner().min(count);
    let (took, repeated) = (start.elapsed(), repeated_syns()? - repeated);
    Ok(format!(
        "{made} connections in {took:.0?}, the slowest in {slowest:.0?}: \
         {failed} failed, {repeated} SYNs repeated"
    ))
}

fn call(entry: &SocketAddr) -> std::io::Result<()> {
    let mut stream = TcpStream::connect_timeout(entry, PATIENCE)?;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    match answer.contains("Hostname") {
        true => Ok(()),
        false => Err(std::io::Error::other(format!("answered {answer:?}"))),
    }
}
