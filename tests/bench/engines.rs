//! Cost of a task's networks on each Docker Engine: the start of thirty tasks with a published port,
//! with one overlay and with two, against thirty tasks without any network.

use swarmnet_tests::harness::engine::Engine;
use swarmnet_tests::harness::lab::Lab;

use crate::figures::Samples;
use crate::many::{API_SOCKET, MANY, service_start};
use crate::report::{Row, Unit};

/// Rounds on the newest engine, and on the others.
const ROUNDS: [usize; 2] = [6, 2];
/// Name of a row, with the options of its service.
const NETWORKS: [(&str, &str); 3] = [
    ("a port", "--publish 8082:80 "),
    ("one overlay", "--network first "),
    ("two overlays", "--network first --network second "),
];

pub(crate) fn measure() -> Vec<Row> {
    Engine::ALL.iter().copied().rev().flat_map(on_engine).collect()
}

fn on_engine(engine: Engine) -> Vec<Row> {
    let lab = Lab::on_engine(engine, "bench-engines", &["--swarm"]);
    let version =
        lab.lab_ok(&["engine", "master", "--", "version", "--format", "{{.Server.Version}}"]);
    let version = version.split('.').take(2).collect::<Vec<_>>().join(".");
    for network in ["first", "second"] {
        lab.docker(&format!("network create --driver overlay {network}"));
    }
    let start_ms =
        |count, options| service_start(&lab, API_SOCKET, (count, options)).as_secs_f64() * 1e3;
    // Warms up.
    start_ms(3, NETWORKS[1].1);
    let mut without = Samples::new();
    let mut with = NETWORKS.map(|_| Samples::new());
    for _ in 0..ROUNDS[usize::from(engine != Engine::NEWEST)] {
        without.push(start_ms(MANY, ""));
        for (samples, (_, options)) in with.iter_mut().zip(NETWORKS) {
            samples.push(start_ms(MANY, options));
        }
    }
    lab.stop();
    let row = |(ours, (name, options))| Row {
        name: format!("engine {version}: {MANY} tasks with {name} / without network"),
        unit: Unit::Milliseconds,
        ours,
        peer: without.clone(),
        conditions: vec![format!("docker service create {options}--replicas {MANY} whoami")],
    };
    with.into_iter().zip(NETWORKS).map(row).collect()
}
