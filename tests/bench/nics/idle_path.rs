//! One short transfer on a path that has been idle, so that it includes the first probe of direct routing.

use std::io::{self, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

use nix::sched::{CpuSet, sched_setaffinity};
use nix::unistd::Pid;

use super::namespace::spawn_in;
use crate::figures::Samples;
use crate::path::Path;
use crate::report::{Row, Unit};

const BYTES: usize = 20_000_000;
const CHUNK_BYTES: usize = 125_000;
const ROUNDS: usize = 16;
/// Longer than both nodes keep a direct path and expect its frames.
const IDLE_TIME: Duration = Duration::from_millis(3_500);
/// Both ends share a CPU, as in the other rows.
const CPU: usize = 0;

/// Returns a row for each pair of indexes: ours, peer. The last pair is the control. `warm_up` is a path that is not
/// compared.
pub(super) fn compare(
    paths: &[Path<'_>],
    pairs: &[(usize, usize)],
    warm_up: &Path<'_>,
) -> Vec<Row> {
    let mut rates = vec![Samples::new(); paths.len()];
    for round in 0..ROUNDS {
        thread::sleep(IDLE_TIME);
        // The first transfer after a pause finds the caches cold.
        transfer(warm_up);
        for turn in 0..paths.len() {
            let index = (round + turn) % paths.len();
            rates[index].push(transfer(&paths[index]));
        }
    }
    let row = |&(ours, peer): &(usize, usize)| {
        let name = format!("20 MB on an idle path, {} / {}", paths[ours].name, paths[peer].name);
        Row::new(name, Unit::GigabitPerSecond, rates[ours].clone(), rates[peer].clone())
    };
    let mut rows: Vec<_> = pairs.iter().map(row).collect();
    let control = rows.pop().map(Row::into_control);
    rows.extend(control);
    rows
}

/// Returns the rate from the start of the connection to its last byte, in gigabits per second.
fn transfer(path: &Path<'_>) -> f64 {
    let target = SocketAddr::new(path.address, path.port);
    let listen = move || TcpListener::bind((Ipv4Addr::UNSPECIFIED, target.port())).unwrap();
    let listener = spawn_in(&path.server, listen).join().unwrap();
    let receiver = thread::spawn(move || {
        stay_on_cpu();
        let (stream, _) = listener.accept().unwrap();
        let mut reader = BufReader::with_capacity(CHUNK_BYTES, stream);
        let received = io::copy(&mut reader, &mut io::sink()).unwrap();
        assert_eq!(received, BYTES as u64);
        Instant::now()
    });
    let sender = spawn_in(&path.client, move || {
        stay_on_cpu();
        let chunk = vec![1; CHUNK_BYTES];
        let began = Instant::now();
        let mut stream = TcpStream::connect(target).unwrap();
        for _ in 0..BYTES / CHUNK_BYTES {
            stream.write_all(&chunk).unwrap();
        }
        began
    });
    let began = sender.join().unwrap();
    let ended = receiver.join().unwrap();
    BYTES as f64 * 8e-9 / (ended - began).as_secs_f64()
}

fn stay_on_cpu() {
    let mut cpus = CpuSet::new();
    cpus.set(CPU).unwrap();
    sched_setaffinity(Pid::from_raw(0), &cpus).unwrap();
}
