//! Ports in host mode at a floating address, and one port number at several addresses.

use swarmnet_tests::harness::floating::holder;

use super::{ADDRESS, LABEL, answer, await_answer};
use crate::lab::{HOSTS, Lab, assert_contains, wait_for};

pub(crate) fn may_be_in_host_mode_and_share_a_number(lab: &Lab) {
    share_a_number(lab, [ADDRESS, "10.20.20.201"]);
    in_host_mode(lab, "10.20.20.202");
}

/// An inner and an outer proxy have the same port, and a third service has it at the nodes' addresses.
pub(super) fn share_a_number(lab: &Lab, [inner, outer]: [&str; 2]) {
    let at = |name: &str, address: &str| {
        format!("--name {name} --hostname {name} -p 8088:80 --label {LABEL}={address}")
    };
    lab.create("--name nodes --hostname nodes -p 8088:80 whoami");
    let refusal = lab.refused("master", &format!("service create {} whoami", at("inner", inner)));
    assert_contains(
        &refusal,
        "swarmnet.publish.address restricts them to different floating addresses",
    );
    for (name, address) in [("inner", inner), ("outer", outer)] {
        lab.create(&format!(
            "{} --label swarmnet.publish.address={address} whoami",
            at(name, address)
        ));
    }
    for (name, address) in [("inner", inner), ("outer", outer)] {
        await_answer(lab, &format!("{address}:8088"), name);
    }
    for host in HOSTS {
        let answers = [inner, outer, "127.0.0.1", "node02"]
            .map(|it| answer(lab, host, &format!("{it}:8088")));
        assert_eq!(
            answers.each_ref().map(Option::as_deref),
            ["inner", "outer", "nodes", "nodes"].map(Some),
            "{host}"
        );
    }
    for change in [
        format!("--label-add {LABEL}={inner},{outer}"),
        "--label-rm swarmnet.publish.address".to_owned(),
    ] {
        assert_contains(
            &lab.refused("master", &format!("service update {change} outer")),
            "already in use",
        );
    }
    lab.docker("service rm inner nodes");
    wait_for("the end of the inner port", || {
        answer(lab, "client", &format!("{inner}:8088")).is_none()
    });
    assert_eq!(answer(lab, "client", &format!("{outer}:8088")).as_deref(), Some("outer"));
    lab.docker("service rm outer");
}

/// The address follows the only task.
pub(super) fn in_host_mode(lab: &Lab, address: &str) {
    let (port, name) = ("-p mode=host,published=8089,target=80", "--hostname {{.Node.Hostname}}");
    lab.create(&format!("--name edge {name} {port} --constraint node.hostname==node01 --label {LABEL}={address} whoami"));
    for host in ["node01", "node02"] {
        if host == "node02" {
            lab.converge("service update --constraint-rm node.hostname==node01 --constraint-add node.hostname==node02 edge");
        }
        await_answer(lab, &format!("{address}:8089"), host);
        assert_eq!(holder(lab, &HOSTS, address), host);
        assert_eq!(answer(lab, "master", &format!("{address}:8089")).as_deref(), Some(host));
    }
    lab.docker("service rm edge");
}
