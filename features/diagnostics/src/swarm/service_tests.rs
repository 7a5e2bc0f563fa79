//! Findings about services: their evidence, their codes and their acknowledgement.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use swarmnet_manager::world::{World, port};
use swarmnet_model::ServiceSpec;
use swarmnet_model::diagnostics::applications::{
    ApplicationFacts, ClosedPort, Refusal, TaskOutput,
};
use swarmnet_model::diagnostics::failed_update::FailedUpdate;
use swarmnet_model::diagnostics::health::{InProgress, Severity};
use swarmnet_model::network::private_ports::PrivatePort;
use swarmnet_model::testing::edit_task;
use swarmnet_model::{Connectivity, ProbeReport, ServiceId, TaskId, UpdateState, UpdateStatus};

use super::*;

const LATER: Duration = Duration::from_secs(600);

fn health_for(reader: Role, world: &World, age: Duration, facts: ApplicationFacts) -> Health {
    let node = NodeId::from_text("n1");
    let report = ProbeReport { applications: facts, ..ProbeReport::default() };
    let inputs = HealthInputs {
        lost_sessions: &BTreeMap::new(),
        late_nodes: &BTreeSet::new(),
        clones: &[],
        tables: &world.tables,
        now: world.now.plus(age),
        leader: &node,
        lost_managers: &BTreeSet::new(),
        connectivity: &Connectivity { nodes: Vec::new(), paths: Vec::new() },
        found: &[(node.clone(), report)].into(),
    };
    judge(&inputs, reader)
}

pub(super) fn health(world: &World, facts: ApplicationFacts) -> Health {
    health_for(Role::Manager, world, LATER, facts)
}

/// Returns the marks and codes of all findings.
pub(super) fn codes(health: &Health) -> String {
    let text = |finding: &Finding| {
        format!("{}{}", if finding.severity == Severity::Fault { '✗' } else { '!' }, finding.code)
    };
    health.findings.iter().map(text).collect::<Vec<_>>().join(" ")
}

fn codes_of(world: &World) -> String {
    codes(&health(world, ApplicationFacts::default()))
}

fn refusal(called: Option<Ipv4Addr>, count: u32) -> Refusal {
    Refusal { task: TaskId::from_text("t1"), called, count }
}

fn closed_port(refusals: Vec<Refusal>) -> ApplicationFacts {
    let closed = ClosedPort {
        task: TaskId::from_text("t1"),
        port: 80,
        caller: None,
        listeners: vec![SocketAddr::from(([0, 0, 0, 0], 9010))],
    };
    ApplicationFacts { closed_ports: vec![closed], refusals, ..ApplicationFacts::default() }
}

fn published(options: &str) -> World {
    World::given(&format!(
        "node n1 manager\nservice web publish=8080:80 endpoint {options}\ntask web.1 t1 n1 running"
    ))
}

#[test]
fn a_closed_port_is_a_fault_only_after_a_refused_client() {
    let world = published("");
    let unused = health(&world, closed_port(Vec::new()));
    assert_eq!(codes(&unused), "!port-closed");
    assert!(unused.in_progress.is_empty());
    let called = health(&world, closed_port(vec![refusal(None, 1)]));
    assert_eq!(codes(&called), "✗clients-refused");
    assert!(!called.findings[0].remedy.contains("9010"), "the open port may be private");

    let starting = health_for(Role::Manager, &world, Duration::ZERO, closed_port(Vec::new()));
    assert!(starting.is_good() && starting.in_progress.len() == 1, "{starting:?}");
}

#[test]
fn a_label_acknowledges_only_its_codes() {
    let world = published("swarmnet.status.ignore=port-closed");
    let quiet = health_for(Role::Manager, &world, Duration::ZERO, closed_port(Vec::new()));
    assert!(quiet.findings.is_empty() && quiet.in_progress.is_empty(), "{quiet:?}");
    assert_eq!(quiet.acknowledged_text().unwrap(), "acknowledged findings: 1 (port-closed)");
    assert_eq!(codes(&health(&world, closed_port(vec![refusal(None, 1)]))), "✗clients-refused");

    let on_worker = health_for(Role::Worker, &world, LATER, closed_port(Vec::new()));
    assert!(on_worker.findings.is_empty());
    assert_eq!(
        on_worker.acknowledged,
        [Acknowledged { code: FindingCode::PortClosed, service: None }]
    );
}

#[test]
fn a_label_does_not_acknowledge_the_findings_of_another_service() {
    let mut world = published("");
    world.line("service other replicas=0 swarmnet.status.ignore=port-closed");
    assert_eq!(codes(&health(&world, closed_port(Vec::new()))), "!port-closed");
}

#[test]
fn a_global_service_without_a_node_is_reported() {
    let world = World::given("node n1 manager\nservice agent global constraint=node.labels.a==b");
    let found = health(&world, ApplicationFacts::default());
    assert_eq!(codes(&found), "!no-eligible-node");
    assert!(found.findings[0].what.ends_with("no node meets node.labels.a==b"));
    assert_eq!(codes_of(&World::given("node n1 manager\nservice agent global")), "");
}

#[test]
fn an_exit_with_0_is_reported_only_for_a_server() {
    let exited = |options: &str| {
        codes_of(&World::given(&format!(
            "node n1 manager\nservice web {options}\ntask web.1 t1 n1 complete desired=shutdown"
        )))
    };
    assert_eq!(exited("restart=on-failure"), "");
    assert_eq!(exited("restart=on-failure publish=8080:80"), "✗service-exited");
    assert_eq!(exited("restart=none publish=8080:80"), "!service-exited");
}

#[test]
fn the_end_of_restarts_is_reported() {
    let mut world = World::given(
        "node n1 manager\nservice web attempts=3\ntask web.1 t1 n1 failed desired=shutdown",
    );
    edit_task(&mut world.tables, "t1", |task| task.status.err = Some("exit 1".to_owned()));
    let found = health(&world, ApplicationFacts::default());
    assert_eq!(codes(&found), "✗restarts-ended");
    assert!(found.findings[0].what.ends_with("its limit of restart attempts (3) is reached"));
}

#[test]
fn a_worker_that_exits_immediately_is_a_warning() {
    let exiting = |options: &str| {
        let world = World::given(&format!(
            "node n1 manager
             service web {options}
             task web.1 t0 n1 complete desired=shutdown
             task web.1 t1 n1 ready desired=ready at=1"
        ));
        let found = health_for(Role::Manager, &world, Duration::ZERO, ApplicationFacts::default());
        assert_eq!(found.in_progress, []);
        codes(&found)
    };
    assert_eq!(exiting(""), "!exits-immediately");
    assert_eq!(exiting("publish=8080:80"), "✗exits-immediately");
}

#[test]
fn a_periodic_service_at_rest_is_not_in_progress() {
    let world = World::given(
        "node n1 manager
         service report restart-delay=3600
         task report.1 t0 n1 complete desired=shutdown
         task report.1 t1 n1 ready desired=ready at=1",
    );
    let found = health(&world, ApplicationFacts::default());
    assert!(found.findings.is_empty() && found.in_progress.is_empty(), "{found:?}");
}

#[test]
fn a_scheduled_job_is_overdue_when_it_misses_runs() {
    let running = |schedule: &str| {
        let mut world = World::given(&format!(
            "node n1 manager
             service backup job=1/1 swarmnet.schedule=@every~{schedule}
             task backup.0 t1 n1 running"
        ));
        let now = world.now;
        world.edit("backup", |job| job.job.as_mut().unwrap().last_execution = now);
        health(&world, ApplicationFacts::default())
    };
    assert_eq!(codes(&running("24h")), "");
    let overdue = running("1m");
    assert_eq!(codes(&overdue), "!job-overdue");
    assert!(overdue.findings[0].what.ends_with("has missed 10 runs"), "{overdue:?}");
}

#[test]
fn repeated_calls_to_an_unused_address_are_reported() {
    let world = World::given(
        "node n1 manager
         network net 10.0.1.0/24
         service proxy replicas=2 net=net
         task proxy.1 t1 n1 running address=10.0.1.3
         task proxy.2 t2 n1 running address=10.0.1.4",
    );
    let calling = |host: u8, count| {
        let refusals = vec![refusal(Some(Ipv4Addr::new(10, 0, 1, host)), count)];
        codes(&health(&world, ApplicationFacts { refusals, ..ApplicationFacts::default() }))
    };
    assert_eq!(calling(99, 2), "!stale-address");
    assert_eq!(calling(99, 1), "");
    assert_eq!(calling(4, 2), "");
}

#[test]
fn a_full_list_still_names_the_services_that_do_not_run() {
    let mut world = World::given("node n1 manager");
    for index in 0..=FINDINGS_MAX {
        world.line(&format!("service s{index:03}"));
        world.line(&format!("task s{index:03}.1 t{index} n1 starting"));
    }
    let found = health_for(Role::Manager, &world, Duration::ZERO, ApplicationFacts::default());
    assert_eq!(found.in_progress.len(), FINDINGS_MAX);
    assert_eq!(found.omitted_services, ["s100".to_owned()].into());
}

#[test]
fn a_service_does_not_count_as_running_while_the_engine_of_its_task_is_down() {
    let world = World::given("node n1 manager\nnode n2\nservice web\ntask web.1 t1 n2 running");
    let services = world.tables.kept_services().map(|service| (&service.spec.name, service));
    let services = services.collect();
    let kept = |host: &str, code: FindingCode| {
        let mut found = health(&world, ApplicationFacts::default());
        found.findings.push(Finding::fault(code, host, "", "", ""));
        found.keep_services(&services, &world.tables);
        codes(&found)
    };
    assert_eq!(kept("n2", FindingCode::EngineDown), "✗engine-down");
    assert_eq!(kept("n1, n2", FindingCode::EngineDown), "✗engine-down");
    assert_eq!(kept("n1", FindingCode::EngineDown), "");
    assert_eq!(kept("n2", FindingCode::FloatingHook), "");
}

#[test]
fn a_lost_node_delays_the_wait_for_its_tasks_only_until_it_is_down() {
    let operations = |state: &str| {
        let world = World::given(&format!(
            "node n1 manager\nnode n2 {state}\nservice agent global\ntask agent.0 t1 n1 running\ntask agent.0 t2 n2 running"
        ));
        let services = world.tables.kept_services().map(|service| (&service.spec.name, service));
        let mut found = health(&world, ApplicationFacts::default());
        found.keep_services(&services.collect(), &world.tables);
        Vec::from_iter(found.in_progress.into_iter().map(|operation| operation.what))
    };
    let lost = "node n2 is not connected, so the state of its tasks is unknown".to_owned();
    assert!(operations("unknown").contains(&lost));
    assert!(operations("overdue").contains(&lost));
    assert!(!operations("down").contains(&lost));
    assert!(!operations("").contains(&lost));
}

#[test]
fn a_lost_node_delays_the_wait_although_another_node_has_its_name() {
    for (first, second) in [("unknown", ""), ("", "unknown")] {
        let world = World::given(&format!(
            "node n1 manager
             node n2 hostname=twin {first}
             node n3 hostname=twin {second}
             service web replicas=2
             task web.1 t1 n2 running
             task web.2 t2 n3 running"
        ));
        let services = world.tables.kept_services().map(|service| (&service.spec.name, service));
        let mut found = Health::default();
        found.keep_services(&services.collect(), &world.tables);
        let lost = "node twin is not connected, so the state of its tasks is unknown";
        assert_eq!(found.in_progress, [InProgress::new(lost.to_owned())]);
    }
}

#[test]
fn a_rollback_has_the_error_of_the_failed_version() {
    let mut world = World::given(
        "node n1 manager
         service web
         task web.1 t1 n1 failed desired=shutdown image=broken
         task web.1 t2 n1 running at=5",
    );
    edit_task(&mut world.tables, "t1", |task| task.status.err = Some("exit 1".to_owned()));
    let status = UpdateStatus {
        state: UpdateState::RollbackCompleted,
        started_at: world.now,
        completed_at: Some(world.now),
        message: String::new(),
    };
    world.edit("web", |service| service.update_status = Some(status));
    let service = &world.tables.services[&ServiceId::from_text("web")];
    assert_eq!(
        FailedUpdate::of(service, &world.tables).unwrap().to_string(),
        "the update of service web has failed (rollback_completed): task web.1: exit 1"
    );
    world.line("task web.1 t3 n1 shutdown desired=shutdown image=healthy at=3");
    let service = &world.tables.services[&ServiceId::from_text("web")];
    let rollback = FailedUpdate::of(service, &world.tables).unwrap();
    assert_eq!(rollback.cause, None, "a healthy version was rolled back on request");
}

const ROUTER: &str = "traefik.http.routers.app.rule=Host(`app`)";
const PORT: &str = "traefik.http.services.app.loadbalancer.server.Port=80";

fn pairs(labels: &[&str]) -> BTreeMap<String, String> {
    let split = labels.iter().map(|label| label.split_once('=').unwrap());
    split.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Returns the codes for an application behind Traefik, which is on the network `front`.
fn behind_traefik(args: &[&str], networks: &str, edit: impl FnOnce(&mut ServiceSpec)) -> String {
    let mut world = World::given(&format!(
        "node n1 manager
         network front 10.0.1.0/24
         network back 10.0.2.0/24
         service proxy replicas=0 image=traefik:v3 net=front
         service app replicas=0 net={networks}"
    ));
    world.edit("proxy", |proxy| {
        proxy.spec.task.container.args = args.iter().map(ToString::to_string).collect();
    });
    world.edit("app", |app| edit(&mut app.spec));
    codes_of(&world)
}

#[test]
fn traefik_labels_on_a_container_need_the_docker_provider() {
    let misplaced = |spec: &mut ServiceSpec| spec.task.container.labels = pairs(&[ROUTER, PORT]);
    for (args, expected) in [
        (&["--providers.swarm"][..], "!traefik-labels-misplaced"),
        (&["--providers.docker.swarmMode=true"], "!traefik-labels-misplaced"),
        (&["--providers.docker"], ""),
        (&["--providers.docker", "--providers.swarm"], ""),
        (&["--configFile=/traefik.yml"], ""),
    ] {
        assert_eq!(behind_traefik(args, "front", misplaced), expected, "{args:?}");
    }
}

#[test]
fn traefik_needs_a_port_and_a_shared_network() {
    let swarm = &["--providers.swarm"][..];
    for (args, networks, labels, expected) in [
        (swarm, "front", &[ROUTER, PORT][..], ""),
        (swarm, "front", &[ROUTER], "!traefik-port-missing"),
        (swarm, "front", &[ROUTER, "traefik.enable=false"], ""),
        (swarm, "back", &[ROUTER, PORT], "!traefik-network"),
        (swarm, "front,back", &[ROUTER, PORT], "!traefik-network"),
        (swarm, "front,back", &[ROUTER, PORT, "traefik.swarm.network=frnt"], "!traefik-network"),
        (swarm, "front,back", &[ROUTER, PORT, "traefik.docker.network=front"], ""),
        (&["--providers.swarm.network", "front"], "front,back", &[ROUTER, PORT], ""),
        (&[], "front,back", &[ROUTER, PORT], ""),
    ] {
        let label = |spec: &mut ServiceSpec| spec.labels = pairs(labels).into();
        assert_eq!(behind_traefik(args, networks, label), expected, "{args:?} {labels:?}");
    }
}

#[test]
fn a_service_with_an_acknowledged_fault_can_still_be_updating() {
    let mut world = published("swarmnet.status.ignore=clients-refused");
    let status = UpdateStatus {
        state: UpdateState::Updating,
        started_at: world.now,
        completed_at: None,
        message: String::new(),
    };
    world.edit("web", |service| service.update_status = Some(status));
    let found = health(&world, closed_port(vec![refusal(None, 1)]));
    assert!(found.findings.is_empty() && found.in_progress.len() == 1, "{found:?}");
}

#[test]
fn a_restart_delay_hides_neither_a_crash_nor_a_server_that_exits() {
    let after = |options: &str, end: &str, age| {
        let world = World::given(&format!(
            "node n1 manager
             service web {options}
             task web.1 t0 n1 {end} desired=shutdown
             task web.1 t1 n1 ready desired=ready at=1"
        ));
        codes(&health_for(Role::Manager, &world, age, ApplicationFacts::default()))
    };
    let server = "restart-delay=10 publish=8080:80";
    assert_eq!(after(server, "complete", Duration::ZERO), "✗exits-immediately");
    assert_eq!(after("restart-delay=3600", "failed", LATER), "✗tasks-failing");
}

#[test]
fn a_label_acknowledges_a_finding_about_the_policy_of_its_service() {
    assert_eq!(codes_of(&published("swarmnet.policy.allow=none")), "!policy-open-port");
    let options = "swarmnet.policy.allow=none swarmnet.status.ignore=policy-open-port";
    assert_eq!(codes_of(&published(options)), "");
}

#[test]
fn an_acknowledged_failure_does_not_count_as_running() {
    let mut world = World::given(
        "node n1 manager
         service web restart=none swarmnet.status.ignore=restarts-ended
         task web.1 t1 n1 failed desired=shutdown",
    );
    edit_task(&mut world.tables, "t1", |task| task.status.err = Some("exit 1".to_owned()));
    let found = health(&world, ApplicationFacts::default());
    assert!(found.findings.is_empty(), "{found:?}");
    assert_eq!(found.omitted_services, ["web".to_owned()].into());
    let on_worker = health_for(Role::Worker, &world, LATER, ApplicationFacts::default());
    assert!(on_worker.omitted_services.is_empty());
}

/// Returns the finding about a service whose tasks t0 and t1 have failed with these errors.
fn crash_loop_finding(given: &str, errors: [&str; 2], outputs: Vec<TaskOutput>) -> Finding {
    let mut world = World::given(given);
    for (id, error) in ["t0", "t1"].into_iter().zip(errors) {
        edit_task(&mut world.tables, id, |task| task.status.err = Some(error.to_owned()));
    }
    let facts = ApplicationFacts { outputs, ..ApplicationFacts::default() };
    let mut found = health_for(Role::Manager, &world, Duration::from_secs(3), facts);
    assert_eq!(codes(&found), "✗tasks-failing");
    found.findings.remove(0)
}

const FAILURES_IN_ONE_SLOT: &str = "
    node n1 manager
    service web
    task web.1 t0 n1 failed desired=shutdown
    task web.1 t1 n1 failed desired=shutdown at=1
    task web.1 t2 n1 ready desired=ready at=2";

const FAILURES_IN_TWO_SLOTS: &str = "
    node n1 manager
    service web replicas=2
    task web.1 t0 n1 failed desired=shutdown
    task web.2 t1 n1 failed desired=shutdown at=1
    task web.1 t2 n1 ready desired=ready at=2
    task web.2 t3 n1 ready desired=ready at=2";

fn task_output(id: &str, last_log_line: Option<&str>) -> TaskOutput {
    TaskOutput {
        task: TaskId::from_text(id),
        is_oom_killed: false,
        health_check: None,
        last_log_line: last_log_line.map(str::to_owned),
    }
}

#[test]
fn a_task_that_fails_during_the_check_does_not_hide_the_evidence_of_its_predecessor() {
    let output_after = |last_error: &str, is_last_read: bool| {
        let mut outputs = vec![task_output("t0", Some("no config"))];
        if is_last_read {
            // The node has read t1 while it was still starting.
            outputs.push(task_output("t1", None));
        }
        crash_loop_finding(FAILURES_IN_ONE_SLOT, ["exit 3", last_error], outputs).output
    };
    for is_last_read in [false, true] {
        assert_eq!(
            output_after("exit 3", is_last_read).as_deref(),
            Some("last log line: no config")
        );
        assert_eq!(output_after("exit 4", is_last_read), None, "another error has another cause");
    }
}

#[test]
fn the_log_line_of_a_starting_task_does_not_hide_an_oom_kill() {
    for given in [FAILURES_IN_ONE_SLOT, FAILURES_IN_TWO_SLOTS] {
        let killed = TaskOutput { is_oom_killed: true, ..task_output("t0", Some("loading")) };
        // The node has read t1 while it was still starting.
        let starting = task_output("t1", Some("loading"));
        let finding = crash_loop_finding(given, ["exit 137", "exit 137"], vec![killed, starting]);
        assert!(finding.what.contains("memory"), "{given}\n{}", finding.what);
    }
}

#[test]
fn an_oom_kill_does_not_hide_the_output_of_a_newer_failure_with_another_error() {
    for given in [FAILURES_IN_ONE_SLOT, FAILURES_IN_TWO_SLOTS] {
        let killed = TaskOutput { is_oom_killed: true, ..task_output("t0", Some("loading")) };
        let exited = task_output("t1", Some("no config"));
        let finding = crash_loop_finding(given, ["exit 137", "exit 3"], vec![killed, exited]);
        assert!(finding.what.contains("exit 3"), "{given}\n{}", finding.what);
        assert_eq!(finding.output.as_deref(), Some("last log line: no config"), "{given}");
    }
}

#[test]
fn a_private_port_that_refuses_clients_is_named_with_the_label() {
    let refusing = |name: &str| ApplicationFacts {
        refusing_ports: [name.parse().unwrap()].into(),
        ..ApplicationFacts::default()
    };
    let mut world = published("");
    world.edit("web", |service| service.private_ports = [PrivatePort::of(&port("8080:80"))].into());
    assert_eq!(codes(&health(&world, refusing("8081"))), "");
    let found = health(&world, refusing("8080"));
    assert_eq!(codes(&found), "!private-port-refuses");
    assert_eq!(found.findings[0].what, "port 8080/tcp of service web has refused clients");
    assert!(found.findings[0].remedy.contains("swarmnet.publish.allow"));
}
