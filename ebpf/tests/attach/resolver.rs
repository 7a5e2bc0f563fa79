//! Path `dns` over real stacks: one socket in a namespace of its own serves the tasks of its node.

use std::path::Path;

use swarmnet_ebpf::abi::*;
use swarmnet_ebpf::map::{Conf, DnsClients, Netns};
use swarmnet_ebpf::netns;
use swarmnet_ebpf::program::Hook;

use crate::lab::{Lab, TASKS, attach, must};

const RESOLVER_ADDR: &str = "169.254.77.53:53";
/// Where programs ask that were written for Docker.
const DOCKERS: &str = "127.0.0.11:53";

/// Sets up the resolver of the first host, like the agent.
pub(crate) fn prepare(lab: &Lab) {
    let (h1, dns) = (lab.ns("h1"), lab.ns("dns"));
    let mac = |bytes: [u8; 6]| bytes.map(|byte| format!("{byte:02x}")).join(":");
    must(&format!("ip netns add {dns}"));
    must(&format!(
        "ip -n {h1} link add swd1 type veth peer name tasks address {} netns {dns}",
        mac(task_mac(RESOLVER))
    ));
    must(&format!("ip -n {dns} addr add 169.254.77.53/32 dev tasks"));
    must(&format!("ip -n {dns} link set tasks up"));
    must(&format!("ip -n {dns} route add 169.254.192.0/19 via 169.254.1.1 dev tasks onlink"));
    must(&format!("ip -n {dns} neigh add 169.254.1.1 lladdr {} dev tasks", mac(VMAC)));
    must(&format!("ip -n {h1} link set swd1 up"));
    attach(&lab.hosts[0], Hook::Resolver, "swd1");
    let maps = lab.hosts[0].maps();
    let mut conf = maps.get::<Conf>(&0).unwrap().unwrap();
    conf.resolver_if = lab.hosts[0].ifindex("swd1");
    maps.set::<Conf>(&0, &conf).unwrap();
    for task in TASKS.iter().filter(|task| task.host == 0) {
        must(&format!("ip -n {} route add 169.254.77.53/32 dev eth0", lab.ns(task.name)));
        for (device, addr, endpoint_index) in [
            ("swo", task.overlay, task.endpoint_index),
            ("swg", task.gateway, task.endpoint_index + 1),
        ] {
            let ifindex = lab.hosts[0].ifindex(&format!("{device}-{}", task.name));
            let dns_client =
                DnsClient { ifindex, addr: Be32::new(addr), mac: task_mac(addr), pad: 0 };
            maps.set::<DnsClients>(&endpoint_index, &dns_client).unwrap();
        }
    }
    lab.serve("dns", RESOLVER_ADDR);
}

pub(crate) fn works(lab: &Lab) {
    prepare(lab);
    let on_host = TASKS.iter().filter(|task| task.host == 0);
    for task in on_host.clone() {
        asks(lab, task.name, task.endpoint_index);
    }
    assert!(!lab.ping("t1", "169.254.77.53"));
    assert!(lab.udp("h1", RESOLVER_ADDR, 1).is_err(), "nobody else is served");
    for task in on_host {
        // A task without overlays asks by its gateway.
        must(&format!("ip -n {} route del 169.254.77.53/32", lab.ns(task.name)));
        asks(lab, task.name, task.endpoint_index + 1);
    }
}

fn asks(lab: &Lab, name: &str, endpoint_index: u32) {
    let known = dns_client(endpoint_index).to_string();
    // 1400 bytes fill the task's MTU
    for len in [1, 1400] {
        assert_eq!(lab.udp(name, RESOLVER_ADDR, len).unwrap().0, known);
    }
    let (client, server) = lab.tcp(name, RESOLVER_ADDR, 3_000_000).unwrap();
    assert_eq!((client.as_str(), server.as_str()), (known.as_str(), RESOLVER_ADDR));
}

/// With the socket programs attached: Docker's address is the resolver's, in tasks and nowhere else.
pub(crate) fn has_dockers_address(lab: &Lab) {
    prepare(lab);
    let cookie = netns::cookie_of_path(&Path::new("/var/run/netns").join(lab.ns("t2"))).unwrap();
    lab.hosts[0].maps().set::<Netns>(&cookie, &NetnsValue::default()).unwrap();
    let known = dns_client(TASKS[1].endpoint_index).to_string();
    for to in [DOCKERS, "[::ffff:127.0.0.11]:53"] {
        assert_eq!(lab.tcp("t2", to, 10).unwrap(), (known.clone(), to.to_owned()));
    }
    // The answer must come from the address that the client has asked, or the client would refuse
    // it.
    assert_eq!(lab.udp("t2", DOCKERS, 1400).unwrap().0, known);
    assert!(lab.tcp("t2", "127.0.0.11:54", 10).is_err());
    assert!(lab.tcp("t3", DOCKERS, 10).is_err(), "another namespace is not ours");
}
