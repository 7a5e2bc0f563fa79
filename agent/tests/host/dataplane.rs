//! The data plane against a real Docker Engine: containers wired by the plugin protocol, reached
//! through overlay, VIP and published port, on a host of their own.

use std::net::Ipv4Addr;
use std::sync::Arc;

use futures::future::join_all;
use serde_json::{Value, json};
use swarmnet_agent::dataplane::{Attach, DataPlane};
use swarmnet_agent::dns::Sockets;
use swarmnet_agent::managers::received_view::{ReceivedView, ViewSource};
use swarmnet_agent::wiring::{TaskNetwork, Wiring};
use swarmnet_ebpf::pin::Pins;
use swarmnet_model::network::endpoint::{EndpointSpec, PortSpec};
use swarmnet_model::view::{Backend, BackendState, NetworkItem, ServiceItem};
use swarmnet_model::{
    EndpointMode, ItemKey, NodeId, NodeView, Protocol, PublishMode, ServiceId, Task, TaskState,
    TaskStatus, Timestamp, Vip, testing,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use crate::test_host::{
    DEADLINE, Host, PLUGIN_SOCKET, beside, on_a_new_host, run, start_data_plane, text, try_run,
    wait_for_state,
};

const NODE: &str = "node1";
const NETWORK: &str = "network1";
const SERVICE: &str = "service1";

fn port() -> PortSpec {
    PortSpec {
        name: String::new(),
        protocol: Protocol::Tcp,
        target_port: 80,
        published_port: 30_000,
        mode: PublishMode::Ingress,
    }
}

fn task(name: &str, last: u8) -> Task {
    Task {
        service_name: "web".to_owned(),
        slot: u64::from(last),
        node_id: Some(NodeId::from_text(NODE)),
        endpoint_spec: EndpointSpec { mode: EndpointMode::Vip, ports: vec![port()] },
        status: TaskStatus::new(Timestamp::UNSET, TaskState::Assigned, ""),
        attachments: vec![testing::attachment(NETWORK, &format!("10.0.1.{last}/24"))],
        ..testing::task(name, SERVICE)
    }
}

fn base_view() -> NodeView {
    let network = NetworkItem { name: "front".to_owned(), ..testing::network(NETWORK, 1) };
    let vip = Vip { network_id: network.id.clone(), address: "10.0.1.2/24".parse().unwrap() };
    let service = ServiceItem {
        name: "web".to_owned(),
        vips: vec![vip],
        ports: vec![port()],
        ..testing::service(SERVICE)
    };
    testing::view([
        testing::settings().into(),
        testing::peer(NODE, 100).into(),
        testing::peer("node2", 110).into(),
        network.into(),
        service.into(),
    ])
}

fn add_task(view: &mut NodeView, task: &Task, state: BackendState) {
    let backend = Backend {
        task_name: task.name(),
        service_id: Some(task.service_id.clone()),
        state,
        attachments: task.attachments.clone(),
        ..testing::backend(task.id.as_str(), NODE)
    };
    view.extend([testing::keyed(backend), testing::keyed(testing::assigned(task.clone()))]);
}

async fn tell(plane: &DataPlane, generation: u64, view: &NodeView) {
    let (node, view) = (NodeId::from_text(NODE), Arc::new(view.clone()));
    plane.set_view(ReceivedView::new(node, ViewSource::Managers { generation }, view));
    let applied = plane.applied();
    wait_for_state("applied generation", || *applied.borrow() == generation).await;
}

/// What the task runner does with the networks of a task, by the docker CLI.
fn create_container(host: &Host, name: &str, networks: &[TaskNetwork], script: &str) {
    for network in networks {
        if host.try_docker(&["network", "inspect", &network.engine_name]).is_err() {
            let option = |(key, value): (&String, &String)| format!("{key}={value}");
            let ipam: Vec<_> = network.create.ipam_options.iter().map(option).collect();
            let options: Vec<_> = network.create.options.iter().map(option).collect();
            let subnet = network.create.subnet.to_string();
            let mut arguments = vec!["network", "create", "-d", &network.create.driver];
            arguments.extend(["--ipam-driver", &network.create.ipam_driver, "--subnet", &subnet]);
            ipam.iter().for_each(|option| arguments.extend(["--ipam-opt", option]));
            options.iter().for_each(|option| arguments.extend(["-o", option]));
            arguments.push(&network.engine_name);
            host.docker(&arguments);
        }
    }
    let first = &networks[0];
    let options: Vec<_> =
        first.driver_options.iter().map(|(k, v)| format!(",driver-opt={k}={v}")).collect();
    let attach = format!("name={},ip={}{}", first.engine_name, first.address, options.concat());
    let command = ["busybox", "/bin/busybox", "sh", "-c", script];
    let mut arguments = vec!["create", "--name", name, "--network", &attach, "--init=false"];
    arguments.extend(command);
    host.docker(&arguments);
    for network in &networks[1..] {
        let address = network.address.to_string();
        let options: Vec<_> =
            network.driver_options.iter().map(|(k, v)| format!("{k}={v}")).collect();
        let mut arguments = vec!["network", "connect", "--ip", &address];
        options.iter().for_each(|option| arguments.extend(["--driver-opt", option]));
        arguments.extend([network.engine_name.as_str(), name]);
        host.docker(&arguments);
    }
}

/// Serves its own name on port 80; tells first what it sees at its first instruction.
fn web_script(name: &str) -> String {
    format!(
        "/bin/busybox ip addr; /bin/busybox ip route; /bin/busybox mkdir /www; \
         /bin/busybox echo {name} > /www/index.html; exec /bin/busybox httpd -f -p 80 -h /www"
    )
}

/// `place` brings curl into a network namespace: `ip netns exec client`, `nsenter …`, or nothing.
fn get(place: &[&str], url: &str) -> Result<String, String> {
    let mut command = place.to_vec();
    command.extend(["curl", "-sS", "-m", "3", url]);
    try_run(command[0], &command[1..]).map(|text| text.trim().to_owned())
}

fn get_from_client(url: &str) -> Result<String, String> {
    get(&["ip", "netns", "exec", "client"], url)
}

fn devices() -> Vec<String> {
    let links = run("ip", &["-o", "link"]);
    let names = links.lines().filter_map(|line| line.split(": ").nth(1));
    let ours = names.map(|name| name.split('@').next().unwrap_or(name).to_owned());
    ours.filter(|name| name.starts_with("sw")).collect()
}

async fn wired_containers_answer(mut host: Host, attach: Attach) {
    host.add_client();
    let resolver = Sockets::open().unwrap();
    let plane = start_data_plane(&host, attach, &resolver).await;
    let host = beside(move || {
        host.start_engine();
        Arc::new(host)
    })
    .await;
    let mut view = base_view();
    let tasks = [task("task1", 5), task("task2", 6)];
    for task in &tasks {
        add_task(&mut view, task, BackendState::Placed);
    }
    tell(&plane, 1, &view).await;
    for task in &tasks {
        let wanted = plane.prepare(task, &view).await.unwrap();
        assert_eq!(
            wanted,
            plane.prepare(task, &view).await.unwrap(),
            "asking again changes nothing"
        );
        let (host, name) = (Arc::clone(&host), task.id.to_string());
        beside(move || {
            create_container(&host, &name, &wanted.networks, &web_script(&name));
            host.docker(&["start", &name]);
        })
        .await;
    }
    for task in &tasks {
        add_task(&mut view, task, BackendState::Active);
    }
    tell(&plane, 2, &view).await;
    let inside = Arc::clone(&host);
    beside(move || check_inside(&inside)).await;
    beside(check_outside).await;
    assert_eq!(plane.pending().await.unwrap(), Vec::<String>::new(), "a right state is left alone");
    damage_is_repaired(&plane).await;
    let before = devices();
    plane.shutdown().await;
    beside(check_outside).await;
    let plane = start_data_plane(&host, attach, &resolver).await;
    tell(&plane, 3, &view).await;
    assert_eq!(devices(), before, "a restart touches no device");
    beside(check_outside).await;
    drain_and_leave(&host, &plane, view, &tasks).await;
}

/// Others change our things: the next check finds it, and the pass after it has nothing to do.
async fn damage_is_repaired(plane: &DataPlane) {
    let name = devices().into_iter().find(|name| name.starts_with("swg")).unwrap();
    let routes = || run("ip", &["route", "show", "table", "all"]);
    let before = routes();
    run("ip", &["route", "del", "172.31.240.1/32", "table", "local"]);
    run("ip", &["route", "del", "throw", "172.31.240.0/20", "tos", "0xfc", "scope", "link"]);
    run("ip", &["link", "set", &name, "down"]);
    let to_resolver = devices().into_iter().find(|name| name.starts_with("swd")).unwrap();
    run("ip", &["link", "del", &to_resolver]);
    run("ip", &["link", "add", "swo0dead000", "type", "veth", "peer", "name", "swp0dead000"]);
    let end = std::time::Instant::now() + DEADLINE;
    // A check may be under way that has seen half of it; asking makes another one follow.
    while !plane.pending().await.unwrap().is_empty() || routes() != before {
        assert!(std::time::Instant::now() < end, "{:?}\n{}", plane.pending().await, routes());
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    assert!(!devices().contains(&"swo0dead000".to_owned()), "strays are removed");
}

fn check_inside(host: &Host) {
    let seen = host.docker(&["logs", "task1"]);
    for part in [
        "10.0.1.5/24",
        "172.31.240.1/32",
        "default via 169.254.1.1 dev gw0",
        "eth0",
        "169.254.77.53 dev eth0",
    ] {
        assert!(seen.contains(part), "{part} is missing at the first instruction:\n{seen}");
    }
    let exec = |command: &str| {
        let mut arguments = vec!["exec", "task1", "/bin/busybox"];
        arguments.extend(command.split(' '));
        host.docker(&arguments)
    };
    exec("ping -c 1 -W 3 10.0.1.6");
    exec("ping -c 1 -W 3 10.0.1.2");
    exec("ping -c 1 -W 3 10.20.20.50");
    for server in ["169.254.77.53", "127.0.0.11"] {
        let answer = exec(&format!("nslookup -type=a web {server}"));
        assert!(answer.contains("10.0.1.2"), "{answer}");
    }
    let pid = host.docker(&["inspect", "-f", "{{.State.Pid}}", "task1"]);
    for _ in 0..4 {
        let answer = get(&["nsenter", "-n", "-t", pid.trim()], "http://10.0.1.2/").unwrap();
        assert!(answer.starts_with("task"), "{answer}");
    }
}

fn check_outside() {
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..30 {
        seen.insert(get_from_client("http://10.20.20.100:30000/").unwrap());
    }
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), ["task1", "task2"]);
    for address in ["127.0.0.1", "10.20.20.100"] {
        let answer = get(&[], &format!("http://{address}:30000/")).unwrap();
        assert!(answer.starts_with("task"), "{address}: {answer}");
    }
}

async fn drain_and_leave(host: &Arc<Host>, plane: &DataPlane, mut view: NodeView, tasks: &[Task]) {
    add_task(&mut view, &tasks[0], BackendState::Draining);
    tell(plane, 4, &view).await;
    let answers =
        beside(|| (0..10).map(|_| get_from_client("http://10.20.20.100:30000/")).collect()).await;
    let answers: Vec<Result<String, String>> = answers;
    assert!(answers.iter().all(|a| a.as_deref() == Ok("task2")), "{answers:?}");
    let gone = Arc::clone(host);
    beside(move || gone.docker(&["rm", "-f", "task1", "task2"])).await;
    let of_node = |name: &String| name.starts_with("swn") || name.starts_with("swd");
    let left: Vec<_> = devices().into_iter().filter(|name| !of_node(name)).collect();
    assert!(left.is_empty(), "{left:?}");
    let journal = text(&host.state().join("agent/plugin.json"));
    assert!(!journal.contains("sandbox"), "endpoints are forgotten:\n{journal}");
    let on_link = run("ip", &["route", "show", "scope", "link"]);
    assert!(on_link.contains("172.31.240.0/20"), "the pool stays reserved:\n{on_link}");
    let gone = Arc::clone(host);
    beside(move || gone.docker(&["network", "rm", "front.network1", "swarmnet_gateway"])).await;
    plane.remove_all().await.unwrap();
    assert!(devices().is_empty(), "{:?}", devices());
    let routes = run("ip", &["route", "show", "table", "all"]);
    assert!(!routes.contains("169.254.") && !routes.contains("172.31.240."), "{routes}");
    assert!(try_run("nft", &["list", "table", "ip", "swarmnet"]).is_err());
    assert!(!host.bpffs().join("swarmnet").read_dir().is_ok_and(|mut d| d.next().is_some()));
    plane.shutdown().await;
}

#[test]
#[ignore = "needs root; run by make test"]
fn containers_wired_by_the_engine_answer_through_overlay_vip_and_mesh() {
    on_a_new_host(|host| wired_containers_answer(host, Attach::Auto));
}

#[test]
#[ignore = "needs root; run by make test"]
fn the_same_holds_with_clsact_where_tcx_is_not_used() {
    on_a_new_host(|host| wired_containers_answer(host, Attach::Clsact));
}

/// Calls the network plugin as the engine does; returns the answer.
async fn call_plugin(call: &str, body: Value) -> String {
    let (mut plugin, body) = (UnixStream::connect(PLUGIN_SOCKET).await.unwrap(), body.to_string());
    let head = format!("POST /NetworkDriver.{call} HTTP/1.0\r\nContent-Length: {}", body.len());
    plugin.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await.unwrap();
    let mut answer = String::new();
    plugin.read_to_string(&mut answer).await.unwrap();
    answer
}

#[test]
#[ignore = "needs root; run by make test"]
fn joins_at_the_same_time_succeed_or_fail_each_by_itself() {
    on_a_new_host(|host| async move {
        host.add_client();
        let plane = start_data_plane(&host, Attach::Auto, &Sockets::open().unwrap()).await;
        let (mut view, numbers) = (base_view(), 10..30);
        for n in numbers.clone() {
            add_task(&mut view, &task(&format!("task{n}"), n), BackendState::Placed);
        }
        tell(&plane, 1, &view).await;
        let is_known = |n: &u8| !n.is_multiple_of(7);
        for n in numbers.clone().filter(is_known) {
            let options =
                json!({ "swarmnet.task": format!("task{n}"), "swarmnet.network": NETWORK });
            let interface = json!({ "Address": format!("10.0.1.{n}/24"), "MacAddress": "" });
            let id = format!("{n:08}");
            let body = json!({ "NetworkID": "n", "EndpointID": id, "Interface": interface, "Options": options });
            assert!(call_plugin("CreateEndpoint", body).await.contains("MacAddress"));
        }
        let join = async |n| {
            let body =
                json!({ "EndpointID": format!("{n:08}"), "SandboxKey": format!("/run/none/{n}") });
            let is_joined = call_plugin("Join", body).await.contains("SrcName");
            (is_joined, devices().contains(&format!("swo{n:08}")))
        };
        let joined = join_all(numbers.clone().map(join)).await;
        assert_eq!(joined, Vec::from_iter(numbers.map(|n| (is_known(&n), is_known(&n)))));
        assert_eq!(plane.pending().await.unwrap(), Vec::<String>::new());
        plane.shutdown().await;
    });
}

fn add_remote_backends(view: &mut NodeView, count: u32, state: BackendState) {
    for number in 0..count {
        let address = Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 1, 5).to_bits() + number);
        let backend = Backend {
            service_id: Some(ServiceId::from_text(SERVICE)),
            state,
            attachments: vec![testing::attachment(NETWORK, &format!("{address}/16"))],
            ..testing::backend(&format!("remote{number}"), "node2")
        };
        view.extend([testing::keyed(backend)]);
    }
}

#[test]
#[ignore = "needs root; run by make test"]
fn many_backends_are_written_and_outlast_their_service_while_they_drain() {
    // Enough for growing tables and parallel writes, but not for a round over the whole maps.
    const BACKENDS: u32 = 9_000;
    on_a_new_host(|host| async move {
        host.add_client();
        let plane = start_data_plane(&host, Attach::Auto, &Sockets::open().unwrap()).await;
        let mut view = base_view();
        add_remote_backends(&mut view, BACKENDS, BackendState::Active);
        tell(&plane, 1, &view).await;
        assert_eq!(plane.pending().await.unwrap().first(), None);

        view.remove(&ItemKey::Service(ServiceId::from_text(SERVICE)));
        add_remote_backends(&mut view, BACKENDS, BackendState::Draining);
        tell(&plane, 2, &view).await;
        assert_eq!(plane.pending().await.unwrap().first(), None);

        tell(&plane, 3, &base_view()).await;
        assert_eq!(plane.pending().await.unwrap().first(), None);
        plane.shutdown().await;
    });
}

#[test]
#[ignore = "needs root; run by make test"]
fn an_upgrade_keeps_the_earlier_programs_until_the_new_maps_are_written() {
    on_a_new_host(|host| async move {
        host.add_client();
        let resolver = Sockets::open().unwrap();
        let plane = start_data_plane(&host, Attach::Auto, &resolver).await;
        let mut view = base_view();
        tell(&plane, 1, &view).await;
        plane.shutdown().await;
        // Pins under another name are those of a version with other layouts.
        let earlier = host.bpffs().join("swarmnet/earlier");
        std::fs::rename(Pins::new(&host.bpffs()).root(), &earlier).unwrap();

        let plane = start_data_plane(&host, Attach::Auto, &resolver).await;
        // No round gets as far as the maps while it cannot store the number of a new backend.
        let obstacle = host.state().join("agent/numbers.log");
        std::fs::create_dir(&obstacle).unwrap();
        add_remote_backends(&mut view, 1, BackendState::Active);
        let source = ViewSource::Managers { generation: 2 };
        plane.set_view(ReceivedView::new(NodeId::from_text(NODE), source, Arc::new(view.clone())));
        // The pass after a failed one writes this file.
        let numbers = host.state().join("agent/numbers.json");
        wait_for_state("a second pass", || text(&numbers).contains("remote0")).await;
        assert!(earlier.exists(), "the programs have been replaced, although the maps are empty");

        std::fs::remove_dir(&obstacle).unwrap();
        tell(&plane, 3, &view).await;
        assert!(!earlier.exists());
        plane.shutdown().await;
    });
}
