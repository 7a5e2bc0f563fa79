//! Specs that are wrong: Docker's status, a message that names the field, and nothing has changed.

use http::Method;
use serde_json::{Value, json};

use super::agents::SERVER;
use super::{Swarm, service};

/// Path of the field, its value, the status, a part of the message.
type Row = (&'static str, Value, u16, &'static str);

const CREATE: &str = "/services/create";

/// Fields of the container, below `TaskTemplate/ContainerSpec`.
fn container_rows() -> Vec<Row> {
    let mounts = |mount: Value| json!([mount]);
    let cycle = "{{define \"a\"}}{{template \"a\"}}{{end}}{{template \"a\"}}";
    vec![
        ("Image", json!(""), 400, "ContainerSpec: image reference must be provided"),
        ("Image", json!("!!"), 400, "ContainerSpec: \"!!\" is not a valid repository/tag"),
        ("Image", json!(7), 400, "invalid JSON: TaskTemplate.ContainerSpec.Image: invalid type"),
        ("Env", json!("A=1"), 400, "invalid JSON: TaskTemplate.ContainerSpec.Env: invalid type"),
        ("Env", json!(["=x"]), 400, "ContainerSpec: invalid environment variable in Env"),
        ("Env", json!(["A={{range .Service.Labels}}"]), 400, "expanding env failed: A: template: "),
        ("Hostname", json!("{{.Nope}}"), 400, "expanding hostname failed: template: expansion:1: "),
        ("Hostname", json!(cycle), 400, "expanding hostname failed: template: expansion:1: "),
        ("StopGracePeriod", json!(-1), 400, "StopGracePeriod cannot be negative"),
        (
            "Healthcheck",
            json!({"Interval": 5}),
            400,
            "Interval in HealthConfig cannot be less than",
        ),
        ("Healthcheck", json!({"Retries": -1}), 400, "Retries in HealthConfig cannot be negative"),
        ("DNSConfig", json!({"Nameservers": ["zz"]}), 400, "DNSConfig.Nameservers"),
        ("Ulimits", json!([{"Name": "core", "Soft": 2, "Hard": 1}]), 400, "Ulimits: \"core\""),
        ("Privileges", json!({"Seccomp": {"Mode": "x"}}), 400, "Privileges.Seccomp.Mode: \"x\""),
        ("Mounts", mounts(json!({"Type": "zz"})), 400, "invalid MountType: \"zz\""),
        ("Mounts", mounts(json!({"Type": "volume", "BindOptions": {}})), 400, "field BindOptions"),
        (
            "Mounts",
            mounts(json!({"BindOptions": {"Propagation": "x"}})),
            400,
            "invalid MountPropagation: \"x\"",
        ),
        (
            "Mounts",
            json!([{"Type": "tmpfs", "Target": "/x"}, {"Type": "volume", "Target": "/x"}]),
            400,
            "ContainerSpec: duplicate mount point: /x",
        ),
    ]
}

/// The other fields of a task.
fn task_rows() -> Vec<Row> {
    let limits = |limits: Value| json!({"Limits": limits});
    let restart = |key: &str, value: Value| json!({key: value});
    let constraint = |text: &str| json!({"Constraints": [text]});
    vec![
        (
            "Resources",
            limits(json!({"NanoCPUs": 10})),
            400,
            "invalid cpu value 1e-08: Must be at least 0.001",
        ),
        ("Resources", limits(json!({"MemoryBytes": 10})), 400, "invalid memory value 10: Must be"),
        ("Resources", limits(json!({"Pids": "1"})), 400, "TaskTemplate.Resources.Limits.Pids"),
        (
            "Resources",
            json!({"Reservations": {"GenericResources": [{}]}}),
            400,
            "invalid GenericResources[0]",
        ),
        (
            "Placement",
            constraint("node.role=x"),
            400,
            "constraint expected one operator from ==, !=",
        ),
        ("Placement", constraint("a b==x"), 400, "key 'a b' is invalid"),
        ("Placement", constraint("1x==worker"), 400, "key '1x' is invalid"),
        ("RestartPolicy", restart("Condition", json!("x")), 400, "invalid RestartCondition: \"x\""),
        ("RestartPolicy", restart("Delay", json!(-1)), 400, "restart-delay cannot be negative"),
        ("RestartPolicy", restart("Window", json!(-1)), 400, "restart-window cannot be negative"),
        ("RestartPolicy", restart("MaxAttempts", json!(-1)), 400, "RestartPolicy.MaxAttempts"),
        ("Networks", json!([{"Target": "nosuch"}]), 404, "network nosuch not found"),
        ("Networks", json!([{"Target": "ingress"}]), 400, "cannot be explicitly attached to the"),
        ("ForceUpdate", json!(-1), 400, "invalid JSON: TaskTemplate.ForceUpdate"),
        ("Runtime", json!("x"), 400, "unsupported runtime"),
        ("Runtime", json!("attachment"), 400, "mismatched Runtime and *Spec fields"),
        ("Runtime", json!("plugin"), 501, "plugin services are not supported"),
    ]
}

/// The fields beside the task.
fn service_rows() -> Vec<Row> {
    let update = |key: &str, value: Value| json!({key: value});
    let ports = |ports: Value| json!({"Ports": ports});
    let replicas = |count: Value| json!({"Replicated": {"Replicas": count}});
    vec![
        ("Labels", json!([]), 400, "invalid JSON: Labels: invalid type: sequence"),
        (
            "Mode",
            json!({"Global": {}, "Replicated": {}}),
            400,
            "must specify only one service mode",
        ),
        ("Mode", replicas(json!(-1)), 400, "invalid JSON: Mode.Replicated.Replicas: invalid value"),
        ("Mode", replicas(json!(1_u64 << 63)), 400, "Number of replicas must be non-negative"),
        ("UpdateConfig", update("Parallelism", json!(-1)), 400, "UpdateConfig.Parallelism"),
        ("UpdateConfig", update("Delay", json!(-1)), 400, "update-delay cannot be negative"),
        ("UpdateConfig", update("Monitor", json!(-1)), 400, "update-monitor cannot be negative"),
        ("UpdateConfig", update("MaxFailureRatio", json!(2)), 400, "update-maxfailureratio cannot"),
        ("UpdateConfig", update("FailureAction", json!("x")), 400, "update failure action x"),
        ("UpdateConfig", update("Order", json!("x")), 400, "unrecognized update order x"),
        ("RollbackConfig", update("Order", json!("x")), 400, "unrecognized update order x"),
        ("EndpointSpec", json!({"Mode": "x"}), 400, "invalid resolution mode: \"x\""),
        ("EndpointSpec", ports(json!([{"Protocol": "icmp"}])), 400, "invalid protocol: \"icmp\""),
        (
            "EndpointSpec",
            ports(json!([{"TargetPort": 0}])),
            400,
            "EndpointSpec: target port must be",
        ),
        (
            "EndpointSpec",
            ports(json!([{"TargetPort": 65_536}])),
            400,
            "EndpointSpec.Ports[0].Target",
        ),
        (
            "EndpointSpec",
            ports(json!([
                {"TargetPort": 80, "PublishedPort": 8087}, {"TargetPort": 81, "PublishedPort": 8087},
            ])),
            400,
            "EndpointSpec: duplicate published ports provided",
        ),
        (
            "EndpointSpec",
            json!({"Mode": "dnsrr", "Ports": [{"TargetPort": 80}]}),
            400,
            "EndpointSpec: port published with ingress mode can't be used with dnsrr mode",
        ),
    ]
}

fn named(name: &str) -> Value {
    service(name, SERVER, &json!({}))
}

/// Returns a swarm with the service `kept`, and its list of services.
async fn swarm_with_a_service() -> (Swarm, Value) {
    let mut swarm = Swarm::start();
    swarm.post(CREATE, &named("kept")).await;
    let services = swarm.get("/services").await;
    (swarm, services)
}

#[tokio::test]
async fn every_wrong_field_is_named_by_create_and_update() {
    let (swarm, before) = swarm_with_a_service().await;
    let update = swarm.update_path("/services/kept").await;
    for (prefix, rows) in [
        ("TaskTemplate/ContainerSpec/", container_rows()),
        ("TaskTemplate/", task_rows()),
        ("", service_rows()),
    ] {
        for (path, value, status, text) in rows {
            let fields = json!({format!("{prefix}{path}"): value});
            swarm.assert_refused(CREATE, &service("bad", SERVER, &fields), status, text).await;
            swarm.assert_refused(&update, &service("kept", SERVER, &fields), status, text).await;
        }
    }
    assert_eq!(swarm.get("/services").await, before);
    swarm.stop().await;
}

#[tokio::test]
async fn wrong_updates_change_nothing() {
    let (swarm, before) = swarm_with_a_service().await;
    let update = swarm.update_path("/services/kept").await;
    let sequence = "rpc error: code = Unknown desc = update out of sequence";
    for (path, status, text) in [
        ("/services/kept/update?version=1", 409, sequence),
        ("/services/kept/update?version=99999999", 409, sequence),
        ("/services/kept/update?version=zz", 400, "invalid service version 'zz'"),
        ("/services/kept/update", 400, "invalid service version ''"),
        ("/services/nosuch/update?version=1", 404, "service nosuch not found"),
        (&format!("{update}&rollback=zz"), 400, "unrecognized rollback option zz"),
        (&format!("{update}&registryAuthFrom=zz"), 400, "invalid registryAuthFrom 'zz'"),
        (&format!("{update}&rollback=previous"), 400, "does not have a previous spec"),
    ] {
        swarm.assert_refused(path, &named("kept"), status, text).await;
    }
    swarm.assert_refused(&update, &named("other"), 501, "renaming services is not supported").await;
    let global = json!({"Name": "kept", "Mode": {"Global": {}}});
    swarm.assert_refused(&update, &global, 501, "service mode change is not allowed").await;
    assert_eq!(swarm.get("/services").await, before);
    swarm.stop().await;
}

#[tokio::test]
async fn wrong_names_and_bodies_create_nothing() {
    let (swarm, before) = swarm_with_a_service().await;
    let dns_name = "name must be valid as a DNS name component";
    let other_case = json!({"nAME": "a.b", "TASKTEMPLATE": {"containerspec": {"image": "a"}}});
    for (body, status, text) in [
        (named("a.b"), 400, dns_name),
        (named("-a"), 400, dns_name),
        (named("a b"), 400, dns_name),
        (named("{{.Task.ID}}"), 400, dns_name),
        (other_case, 400, dns_name),
        (named(&"a".repeat(64)), 400, "name must be 63 characters or fewer"),
        (named("kept"), 409, "name conflicts with an existing object: service kept already"),
        (json!({"name": "ok", "NAME": 7}), 400, "invalid JSON: Name: invalid type"),
        (json!({}), 400, "image reference must be provided"),
    ] {
        swarm.assert_refused(CREATE, &body, status, text).await;
    }
    let deep = format!("{{\"Name\": {}{}}}", "[".repeat(10_000), "]".repeat(10_000));
    let headers = [("content-type", "application/json")];
    for (body, text) in [(deep.as_str(), "recursion limit exceeded"), ("{", "got EOF")] {
        let answer = swarm.bed.client.send(Method::POST, CREATE, &headers, body).await;
        let (status, message) = answer.refusal();
        assert_eq!(status, 400, "{message}");
        assert!(message.starts_with(&format!("invalid JSON: {text}")), "{message}");
    }
    assert_eq!(swarm.get("/services").await, before);
    swarm.stop().await;
}

#[tokio::test]
async fn the_ports_of_the_swarm_cannot_be_published() {
    let swarm = Swarm::start();
    for (number, protocol) in [(2377, "tcp"), (4789, "udp")] {
        let port = json!({"PublishedPort": number, "TargetPort": 80, "Protocol": protocol});
        let spec = service("web", SERVER, &json!({"EndpointSpec/Ports": [port]}));
        swarm.assert_refused(CREATE, &spec, 400, "the swarm needs it").await;
    }
    swarm.stop().await;
}
