//! A fault needs evidence of harm, and each warning about a healthy service can be acknowledged.

use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Severity;

use super::{CREATE, finding, health, run};
use crate::lab::{Lab, assert_contains, wait_for};

/// Healthy services that look like a mistake: name, options and the code of the warning.
#[rustfmt::skip]
const SUSPECTS: [(&str, &str, FindingCode); 5] = [
    ("management", "-p 8080:80 busybox httpd -f -p 9010", FindingCode::PortClosed),
    ("queue", "busybox sleep 2", FindingCode::ExitsImmediately),
    ("optional", "--network net busybox sh -c 'while sleep 2; do nc statsd 80; done'", FindingCode::UnknownName),
    ("offline", "--network net --label swarmnet.policy.egress=none busybox sh -c 'while sleep 2; do nc -w 1 10.20.20.100 8999; done'", FindingCode::CallsDenied),
    ("on-demand", "-p 8081:80 busybox sh -c 'timeout 5 httpd -f; sleep 9999'", FindingCode::PortClosed),
];

pub(crate) fn are_warnings_and_can_be_acknowledged(lab: &Lab) {
    lab.form();
    lab.docker("network create --driver overlay net");
    for (name, options, _) in SUSPECTS {
        run(lab, &format!("{CREATE} --name {name} {options}"));
    }
    // Each of these checks probes the published ports from every node.
    for (name, _, code) in SUSPECTS {
        let finding = finding(lab, code, &format!("service {name} "));
        assert_eq!(finding.severity, Severity::Warning, "{finding:?}");
        assert!(
            !finding.remedy.contains("9010") && !finding.remedy.contains("egress="),
            "{finding:?}"
        );
        lab.docker(&format!(
            "service update --detach --label-add swarmnet.status.ignore={code} {name}"
        ));
    }
    let refusal = lab.sh("master", "swarmnet settings set status.ignore name-server-down").text();
    assert_contains(&refusal, "did you mean name-servers-down?");
    // Each of several simultaneous changes succeeds.
    run(
        lab,
        "for i in 1 2 3 4; do echo clock-drift; echo disk-low; done \
         | xargs -P 8 -n 1 swarmnet settings set status.ignore",
    );
    run(lab, "swarmnet settings set status.ignore name-servers-down");
    for host in ["master", "node01"] {
        wait_for("only acknowledged findings", || {
            let said = lab.sh(host, "swarmnet status").stdout;
            said.starts_with("acknowledged findings: 6 (") && said.contains("✓ nothing found")
        });
    }
    let metrics = "curl -s --unix-socket ${DOCKER_HOST#unix://} http://d/metrics";
    let series =
        r#"swarmnet_findings{code="port-closed",service="management",severity="acknowledged"} 1"#;
    wait_for("the findings in the metrics", || run(lab, metrics).contains(series));
    assert!(!run(lab, metrics).contains("swarmnet_service_alerts{"));

    assert!(!lab.sh("client", "curl -s http://node01:8080").ok());
    let refused = finding(lab, FindingCode::ClientsRefused, "service management ");
    assert_eq!(refused.severity, Severity::Fault);
}

pub(crate) fn a_dead_node_is_one_finding(lab: &Lab) {
    lab.form();
    lab.create("--name db --constraint node.hostname==node02 -p 5432:80 --mount source=db,target=/data whoami");
    lab.lab_ok(&["kill", "node02", "host"]);
    wait_for("the waiting task", || {
        let codes: Vec<_> =
            health(lab, "master").findings.iter().map(|finding| finding.code).collect();
        assert!(!codes.contains(&FindingCode::PortBlockedLocally), "{codes:?}");
        codes == [FindingCode::NodeDown, FindingCode::VolumeUnavailable]
    });
    assert!(!run(lab, "swarmnet volume ls").contains("db.1"), "a dead node has no writer");
}
