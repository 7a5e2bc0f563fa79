//! `swarmnet debug capture`, read by people and by Debian's tshark.

use std::collections::BTreeSet;
use std::net::UdpSocket;

use swarmnet_tests::harness::clients::Client;

use super::{Background, ON_NODE02, swarmnet};
use crate::lab::{Lab, assert_contains, wait_for};
use crate::network::policy::caller_of;

const FILE: &str = "/run/capture.pcapng";

/// Returns the different rows of some fields, with names only from the file.
fn tshark(lab: &Lab, options: &str) -> BTreeSet<String> {
    let line = format!("tshark -r {FILE} -N n -T fields -E separator=/s {options}");
    lab.ok("master", &["sh", "-c", &line]).lines().map(str::to_owned).collect()
}

fn has_capture_threads(lab: &Lab, host: &str) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{}/task", lab.daemon_pid(host))).unwrap();
    threads
        .flatten()
        .any(|it| std::fs::read(it.path().join("comm")).is_ok_and(|name| name == b"capture\n"))
}

pub(crate) fn shows_both_directions(lab: &Lab) {
    lab.docker("network create --driver overlay --ipv6 captured");
    lab.create("--name web --network captured --replicas 3 -p 8080:80 whoami --ipv6");
    lab.create(&format!(
        "--name app --network captured {ON_NODE02} {}",
        caller_of(&lab.vip("web"))
    ));
    lab.await_page("client", "http://node01:8080/");
    let load = Client::outside(lab, "10.20.20.110:8080").load();

    let lines = swarmnet(lab, "debug capture web.2 --peer app --port 80 --count 30").stdout;
    assert_eq!([" web.2 ", "app.1:"].map(|it| lines.matches(it).count()), [30; 2], "{lines}");
    assert_contains(&lines, "> web.2:80: TCP [S], seq");
    assert_contains(&lines, "web.2 Out web.2:80 > app.1:");
    let outside = swarmnet(lab, "debug capture web.1 --peer 10.20.20.48/29 --count 10").stdout;
    assert_contains(&outside, "Out web.1:80 > 10.20.20.50:");
    assert_contains(
        &swarmnet(lab, "debug capture web --port 81 --duration 1s").stderr,
        "0 packets captured, 0 dropped",
    );

    let written = swarmnet(lab, &format!("debug capture web --peer app --count 1000 -w - >{FILE}"));
    assert_contains(&written.stderr, "1000 packets captured, 0 dropped");
    let both = |task| [format!("{task} app.1 {task} "), format!("{task} {task} app.1 200")];
    let fields =
        "-Y http -e frame.interface_name -e ip.src_host -e ip.dst_host -e http.response.code";
    assert_eq!(
        tshark(lab, fields),
        ["web.1", "web.2", "web.3"].into_iter().flat_map(both).collect()
    );
    load.assert_no_failure("captures");

    let capture = Background::start(lab, "debug capture app --port 7");
    capture.await_text("capturing app.1 on node02", 1);
    let own = "ip -o -6 address show eth0 scope global | tr / ' ' | while read _ _ _ it _; do curl -g http://[$it]:7; done";
    lab.beside("node02", "app", &["sh", "-c", own]);
    capture.await_text("app.1 In  app.1:7 > app.1:", 1);
    assert!(has_capture_threads(lab, "node02") && !capture.output().contains("Out"));
    drop(capture);
    wait_for("the end of the capture", || !has_capture_threads(lab, "node02"));
    assert_eq!(lab.beside("node02", "app", &["cat", "/proc/net/packet"]).stdout.lines().count(), 1);
    lab.ok("master", &["rm", FILE]);
}

pub(crate) fn follows_tasks_and_daemons(lab: &Lab) {
    lab.create(&format!("--name web {ON_NODE02} -p 8080:80 whoami"));
    let capture = Background::start(lab, &format!("debug capture web -w {FILE}"));
    let sees = |host: &str, times, path: &str| {
        capture.await_text(&format!("capturing web.1 on {host}"), times);
        lab.await_page("client", &format!("http://master:8080/{path}"));
    };
    sees("node02", 1, "first");
    lab.converge("service update --force web");
    sees("node02", 2, "updated");
    lab.converge("service update --constraint-rm node.hostname==node02 --constraint-add node.hostname==node01 web");
    sees("node01", 1, "moved");
    wait_for("no socket in ended tasks", || !has_capture_threads(lab, "node02"));
    lab.restart_daemon("node01");
    capture.await_text("packets on node01 are missing", 1);
    sees("node01", 2, "restarted");
    capture.signal("INT");
    capture.await_text("packets captured, 0 dropped", 1);
    let requests = tshark(lab, "-Y http.request -e frame.interface_id -e http.request.uri");
    assert_eq!(Vec::from_iter(requests), ["0 /first", "1 /updated", "2 /moved", "2 /restarted"]);
    assert_contains(&lab.ok("master", &["stat", "-c", "%a", FILE]), "600");
}

pub(crate) fn counts_what_a_slow_reader_loses(lab: &Lab) {
    const SENT: usize = 50_000;
    lab.create(&format!("--name web {ON_NODE02} -p 8080:80 whoami"));
    let capture = Background::start(lab, &format!("debug capture web --port 9 -w {FILE}"));
    capture.await_text("capturing web.1", 1);
    capture.signal("STOP");
    // Each datagram arrives, although nobody reads the capture.
    let talking = Client::in_task(lab, "node02", "web", "127.0.0.1:9").spawn(|at| {
        let socket = UdpSocket::bind(at).unwrap();
        socket.set_read_timeout(Some(crate::lab::DEADLINE)).unwrap();
        (0..SENT)
            .try_for_each(|_| socket.send_to(&[0; 1000], at).and(socket.recv(&mut [0])).map(drop))
    });
    talking.join().unwrap().unwrap();
    lab.docker("exec web.1 true");
    ["CONT", "TERM"].iter().for_each(|it| capture.signal(it));
    capture.await_text("packets captured", 1);
    let kept = tshark(lab, "-e frame.number").len();
    assert!(kept > 0 && kept < SENT / 2, "{kept}");
    assert_contains(
        &capture.output(),
        &format!("{kept} packets captured, {} dropped", SENT - kept),
    );
    let counts = tshark(
        lab,
        "-X 'read_format:MIME Files Format' -E occurrence=l -e pcapng.options.option.data.interface.dropped",
    );
    assert_eq!(Vec::from_iter(counts), [(SENT - kept).to_string()]);
    lab.ok("master", &["rm", FILE]);
}
