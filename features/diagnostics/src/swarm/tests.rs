use swarmnet_manager::world::World;
use swarmnet_model::diagnostics::connectivity::NodeTested;
use swarmnet_model::testing::edit_task;
use swarmnet_model::{Connectivity, ProbeReport};

use super::*;

/// Returns `severity host: what` of all findings, in their order.
fn judged(text: &str, lost: &[&str], found: &[(&str, Vec<Finding>)]) -> Vec<String> {
    let world = World::given(text);
    let found = found.iter().map(|(node, findings)| {
        (
            NodeId::from_text(*node),
            ProbeReport { findings: findings.clone(), ..ProbeReport::default() },
        )
    });
    let health = judge(
        &HealthInputs {
            lost_sessions: &BTreeMap::new(),
            late_nodes: &BTreeSet::new(),
            clones: &[],
            tables: &world.tables,
            now: world.now,
            leader: &NodeId::from_text("n1"),
            lost_managers: &lost.iter().map(|node| NodeId::from_text(*node)).collect(),
            connectivity: &Connectivity { nodes: Vec::new(), paths: Vec::new() },
            found: &found.collect(),
        },
        Role::Manager,
    );
    assert!(
        health
            .findings
            .iter()
            .all(|finding| !finding.effect.is_empty() && !finding.remedy.is_empty())
    );
    let text =
        |finding: &Finding| format!("{:?} {}: {}", finding.severity, finding.host, finding.what);
    health.findings.iter().map(text).collect()
}

#[test]
fn missing_devices_and_failed_runs_are_named() {
    let mut world = World::given(
        "node n1 no-device=/dev/dri
         service render global swarmnet.devices=/dev/dri
         service backup job=1/1 swarmnet.schedule=@daily
         task backup.0 t1 n1 failed",
    );
    edit_task(&mut world.tables, "t1", |task| task.status.err = Some("exit 1".to_owned()));
    let named = |world: &World| {
        let findings =
            services::findings(&Evidence::new(&world.tables, world.now, &BTreeMap::new()));
        findings.into_iter().map(|finding| finding.what).collect::<Vec<_>>()
    };
    let no_device = "no node has the devices of service render: /dev/dri";
    assert_eq!(named(&world), ["the last run of job backup has not completed: exit 1", no_device]);
    world.line("task backup.0 t2 n1 complete");
    assert_eq!(named(&world), [no_device]);
}

#[test]
fn a_stored_schedule_that_is_wrong_is_named() {
    let findings = judged("node n1\nservice backup job=1/1 swarmnet.schedule=nightly", &[], &[]);
    assert!(
        findings[0].starts_with("Fault swarm: job backup has no valid schedule"),
        "{findings:?}"
    );
}

#[test]
fn a_swarm_that_works_gives_no_finding() {
    let text = "
        node n1 manager
        node n2
        service web replicas=2
        task web.1 t1 n1 running
        task web.2 t0 n2 failed
        task web.2 t2 n2 running
        service new replicas=1
        task new.1 t3 n1 starting";
    assert_eq!(judged(text, &[], &[]), [""; 0]);
}

#[test]
fn the_worst_comes_first() {
    let engine =
        Finding::fault(FindingCode::EngineDown, "other", "its engine hangs", "effect", "remedy");
    let text = "
        node n1 manager
        node n2 manager
        node n3 down
        service web replicas=1
        task web.1 t1 n2 pending";
    assert_eq!(
        judged(text, &[], &[("n2", vec![engine])]),
        [
            "Fault n3: the managers have lost contact with this node",
            "Fault n2: its engine hangs",
            "Warning swarm: 2 managers are no safer than one",
        ]
    );
}

#[test]
fn a_finding_on_several_nodes_is_reported_once() {
    let silent = || {
        vec![Finding::warning(
            FindingCode::NameServersDown,
            "",
            "no name server answers",
            "effect",
            "remedy",
        )]
    };
    let found = [("n1", silent()), ("n2", silent())];
    let text = "node n1 manager\nnode n2";
    assert_eq!(judged(text, &[], &found), ["Warning n1, n2: no name server answers"]);
}

#[test]
fn lost_managers_count_by_what_is_left() {
    let managers = |count: usize| {
        (1..=count).map(|number| format!("node n{number} manager\n")).collect::<String>()
    };
    assert_eq!(judged(&managers(3), &["n3"], &[]), ["Fault n3: 1 of 3 managers are unreachable"]);
    assert_eq!(judged(&managers(5), &["n3"], &[]), ["Warning n3: 1 of 5 managers are unreachable"]);
}

#[test]
fn services_say_why_containers_are_missing() {
    let of = |service: &str, tasks: &str| {
        let mut world =
            World::given(&format!("node n1 manager\nnode n2\nservice web {service}\n{tasks}"));
        for task in world.tables.tasks.iter().map(|(_, task)| task.clone()).collect::<Vec<_>>() {
            if task.status.state == TaskState::Failed {
                let mut failed = (*task).clone();
                failed.status.err = Some("it died".to_owned());
                world.tables.tasks.insert(failed);
            }
        }
        let findings = services::findings(&Evidence::new(
            &world.tables,
            world.now.plus(std::time::Duration::from_secs(600)),
            &BTreeMap::new(),
        ));
        findings.into_iter().map(|finding| finding.what).collect::<Vec<_>>()
    };
    let given_up = ["service web runs 0 of 1 tasks: it died"];
    assert_eq!(of("replicas=1", "task web.1 t1 n1 failed"), given_up, "also long after");
    assert_eq!(of("replicas=0", "task web.1 t1 n1 failed"), [""; 0], "scaled down");
    assert_eq!(of("replicas=1", "task web.1 t1 n1 failed\ntask web.1 t2 n1 running at=5"), [""; 0]);
    let lost = "node n3 down\ntask web.1 t1 n3 running\ntask web.1 t2 n1 failed at=5";
    assert_eq!(of("replicas=1", lost), given_up, "nobody reaches the one on n3");
    let global = "task web.0 t1 n1 running\ntask web.0 t2 n2 failed";
    assert_eq!(of("global", global), ["service web runs 1 of 2 tasks: it died"]);
}

#[test]
fn a_public_server_that_cannot_encrypt_is_a_fault_only_with_a_peer() {
    let alone = "node n1 manager key=unable data-path=203.0.113.1\n";
    assert_eq!(judged(alone, &[], &[]), [""; 0]);
    let fault = "Fault n1: this node cannot encrypt: its kernel has no WireGuard";
    assert_eq!(judged(&format!("{alone}node n2 key=2"), &[], &[]), [fault]);
}

#[test]
fn a_server_that_cannot_encrypt_is_named_only_in_a_swarm_that_encrypts() {
    let nodes = "node n1 manager key=1\nnode n2 key=unable\n";
    assert_eq!(judged(nodes, &[], &[]), [""; 0]);
    let unable = "n2: this node cannot encrypt: its kernel has no WireGuard";
    let network = format!("{nodes}network net 10.0.1.0/24 encrypted\n");
    assert_eq!(judged(&network, &[], &[]), [format!("Warning {unable}")]);
    let published = format!("{network}service web net=net publish=80:80\ntask web.1 t1 n1 running");
    assert_eq!(judged(&published, &[], &[]), [format!("Fault {unable}")]);
}

#[test]
fn a_worker_learns_nothing_of_specs_task_errors_and_hooks() {
    for state in ["pending", "preparing", "rejected", "failed", "orphaned"] {
        let mut world = World::given(&format!(
            "node n1 no-device=/dev/MARKER
             service MARKER image=MARKER volume=MARKER constraint=node.labels.a==MARKER swarmnet.after=MARKER2
             service render global swarmnet.devices=/dev/MARKER swarmnet.policy.MARKER=MARKER
             service backup job=1/1 swarmnet.schedule=@daily
             task MARKER.1 t1 n1 {state}
             task backup.0 t2 n1 {state}"
        ));
        for task in ["t1", "t2"] {
            edit_task(&mut world.tables, task, |task| task.status.err = Some("MARKER".to_owned()));
        }
        let node = NodeId::from_text("n1");
        let hook = Finding::warning(
            FindingCode::FloatingHook,
            "",
            "the floating-hook fails for fd00::7: MARKER",
            "none",
            "none",
        );
        let inputs = HealthInputs {
            lost_sessions: &BTreeMap::new(),
            late_nodes: &BTreeSet::new(),
            clones: &[],
            tables: &world.tables,
            now: world.now,
            leader: &node,
            lost_managers: &BTreeSet::new(),
            connectivity: &Connectivity { nodes: Vec::new(), paths: Vec::new() },
            found: &[(
                node.clone(),
                ProbeReport { findings: vec![hook], ..ProbeReport::default() },
            )]
            .into(),
        };
        assert!(format!("{:?}", judge(&inputs, Role::Manager)).contains("tasks: MARKER"));
        let health = judge(&inputs, Role::Worker);
        assert!(!health.is_good());
        let shown = format!("{health:?}");
        assert!(!shown.contains("MARKER") && shown.contains("fd00::7"), "{shown}");
    }
}

#[test]
fn a_node_that_has_connected_after_the_question_is_in_progress() {
    let world = World::given("node n1 manager\nnode n2");
    let id = NodeId::from_text("n2");
    let problem = Problem { hop: "n2".into(), what: "no session".into(), fix: "wait".into() };
    let unasked = NodeTested {
        id: id.clone(),
        hostname: "n2".into(),
        addr: world.tables.nodes[&id].data_path_addr(),
        problem: Some(problem),
    };
    let health = |late_nodes: &BTreeSet<NodeId>| {
        let inputs = HealthInputs {
            lost_sessions: &BTreeMap::new(),
            late_nodes,
            clones: &[],
            tables: &world.tables,
            now: world.now,
            leader: &NodeId::from_text("n1"),
            lost_managers: &BTreeSet::new(),
            connectivity: &Connectivity { nodes: vec![unasked.clone()], paths: Vec::new() },
            found: &BTreeMap::new(),
        };
        judge(&inputs, Role::Manager)
    };
    assert_eq!(health(&BTreeSet::new()).findings[0].code, FindingCode::NodeUnresponsive);
    let late = health(&[id].into());
    assert!(late.is_good(), "{late:?}");
    assert_eq!(late.in_progress[0].what, "node n2 is connecting to the leader");
}
