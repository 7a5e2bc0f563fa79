//! Traffic of the hosts themselves, which passes our program on the network card: between two servers
//! of a swarm with a published port, against two servers with a Docker Engine alone.

use swarmnet_tests::harness::lab::Lab;

use crate::path::{Load, Path, interleave};
use crate::report::Row;

const ROUNDS: usize = 7;

pub(crate) fn measure(lab: &Lab) -> Vec<Row> {
    lab.create("--name beside --publish 8080:80 whoami");
    let bare = Lab::start("bench-bare", &["--no-daemon", "--hosts", "node01,node02"]);
    let mut paths =
        [Path::between_hosts("hosts with swarmnet", lab), Path::between_hosts("without", &bare)];
    let rows = [Load::Requests, Load::Connections, Load::Bulk].map(|load| {
        interleave(&mut paths, load, ROUNDS);
        paths[0].row(load, &paths[1])
    });
    bare.stop();
    rows.into()
}
