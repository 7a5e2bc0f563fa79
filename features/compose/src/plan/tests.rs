use expect_test::expect;
use serde_json::{Value, json};
use swarmnet_docker_client::inventory::{
    Container, ContainerMount, ImageFacts, NodeInventory, Owner, ReplacedKind, VolumeSettings,
};

use super::pulls::{self, Fetch};
use super::{Plan, outcome, plan};
use crate::convert::document::members;
use crate::convert::report::Report;
use crate::convert::{Input, read_stack};
use crate::host::DeployOptions;
use crate::observed::{FileFacts, Observed};

/// A swarm of the managers `here` and `there`, and a project whose services run the image `app`.
struct World {
    project: Value,
    observed: Observed,
    options: DeployOptions,
    listed: outcome::Listed,
}

fn image(version: u8) -> ImageFacts {
    let content = version.to_string().repeat(64);
    ImageFacts {
        repo_digests: vec![format!("app@sha256:{content}")],
        created_at: format!("202{version}-01-01T00:00:00Z"),
        content,
        ..ImageFacts::default()
    }
}

fn container(owner: Owner, source: &str) -> Container {
    let mount = ContainerMount {
        source: source.into(),
        target: "/data".into(),
        is_writable: true,
        is_temporary: false,
    };
    Container {
        id: "c".into(),
        name: "old".into(),
        owner,
        mounts: vec![mount],
        image_name: "app".into(),
        image: Some(image(1)),
        ..Container::default()
    }
}

fn mounting(source: &str) -> Value {
    let kind = if source.starts_with('/') { "bind" } else { "volume" };
    json!({"volumes": [{"type": kind, "source": source, "target": "/data", "bind": {}}]})
}

fn placed_on(node: &str) -> Value {
    json!({"deploy": {"placement": {"constraints": [format!("node.hostname=={node}")]}}})
}

impl World {
    fn new(services: Value) -> Self {
        let mut observed = Observed { name: "shop".into(), ..Observed::default() };
        for name in ["here", "there"] {
            observed.inventory.nodes.push(NodeInventory {
                id: name.into(),
                hostname: name.into(),
                ..NodeInventory::default()
            });
        }
        observed.images.insert("app".into(), image(1));
        let project = json!({
            "name": "shop", "services": services, "volumes": {"data": {"name": "shop_data"}},
            "networks": {"back": {"name": "shop_back", "internal": true}, "edge": {"name": "edge", "external": true}},
        });
        let mut world =
            Self { project, observed, options: DeployOptions::default(), listed: [].into() };
        world.log_in("here");
        world
    }

    fn log_in(&mut self, hostname: &str) {
        self.observed.hostname = hostname.into();
        self.observed.directory = format!("/{hostname}").into();
        for node in &mut self.observed.inventory.nodes {
            node.is_local = node.hostname == hostname;
        }
    }

    fn plan(&mut self) -> Plan {
        for service in self.project["services"].as_object_mut().unwrap().values_mut() {
            service["image"] = json!("app");
        }
        self.observed.declared_services =
            members(&self.project["services"]).map(|(key, _)| key.clone()).collect();
        plan(&Input::read(self.project.clone()).unwrap(), &self.observed, &self.options)
    }

    fn refusals(&mut self) -> String {
        self.plan().report.refusals.join("\n")
    }

    /// Stores the services and the record as a successful deploy would, and returns the services of the stack file.
    fn deploy(&mut self) -> Value {
        let plan = self.plan();
        assert_eq!(plan.report.refusals, [""; 0]);
        let stack = read_stack(&plan.stack, &mut Report::default());
        for (key, service) in stack.services.iter() {
            let mounts = service
                .volumes
                .iter()
                .map(|mount| json!({"Source": stack.source_of(mount), "Target": *mount.target}));
            let mut labels = service.deploy.labels.clone();
            labels.insert("com.docker.stack.namespace".into(), json!("shop"));
            labels.insert("com.docker.stack.image".into(), json!(stack.image_of(key)));
            let mode = if service.is_job() {
                json!({"ReplicatedJob": {}})
            } else {
                json!({"Replicated": {"Replicas": service.deploy.replicas.unwrap_or(1)}})
            };
            let listed = json!({"ID": key, "ServiceStatus": {"RunningTasks": 1}, "Spec": {
                "Name": format!("shop_{key}"),
                "Labels": labels,
                "Mode": mode,
                "TaskTemplate": {
                    "ContainerSpec": {
                        "Image": stack.image_of(key),
                        "Hostname": plan.stack["services"][key]["hostname"],
                        "Mounts": Vec::from_iter(mounts),
                    },
                    "Networks": Vec::from_iter(members(&plan.stack["services"][key]["networks"]).map(|(_, network)| json!({"Aliases": network["aliases"]}))),
                    "Placement": {"Constraints": Vec::from_iter(service.constraints())},
                },
            }});
            self.observed.services.retain(|deployed| deployed.id != *key);
            self.listed.insert(format!("shop_{key}"), listed.clone());
            self.observed.services.push(serde_json::from_value(listed).unwrap());
        }
        self.observed.record = plan.record;
        plan.stack["services"].clone()
    }
}

#[test]
fn a_dry_run_shows_changes_data_ports_and_risks() {
    let ports = json!([
        {"published": "443", "protocol": "tcp"},
        {"published": "81", "protocol": "tcp", "host_ip": "127.0.0.1"},
    ]);
    let mut migrate = mounting("/here/sql");
    migrate["deploy"] = json!({"mode": "replicated-job"});
    let mut world = World::new(json!({
        "db": mounting("data"), "web": {}, "old": {}, "migrate": migrate,
    }));
    world.deploy();
    world.observed.volume_homes.insert("shop_data".into(), ["there".into()].into());
    world.project["services"] =
        json!({"db": mounting("data"), "web": {"ports": ports}, "migrate": migrate, "new": {}});
    expect![[r#"
        db: unchanged
          image swarmnet.invalid/shop/app:1111111111111111
          data /data: volume shop_data on there
          stops with there
        web: restart
          image swarmnet.invalid/shop/app:1111111111111111
          ports open on every node: 443/tcp
          ports open only at 127.0.0.1: 81/tcp
        migrate: run again
          image swarmnet.invalid/shop/app:1111111111111111
          data /data: /here/sql on here
          stops with here
        new: create
          image swarmnet.invalid/shop/app:1111111111111111
        old: orphan, keep"#]]
    .assert_eq(&world.plan().summary.join("\n"));
    let labels = &world.deploy()["web"]["deploy"]["labels"];
    assert_eq!(labels["swarmnet.publish.address.81/tcp"], "127.0.0.1");
    assert!(labels["swarmnet.publish.address"].is_null());
}

#[test]
fn an_unchanged_project_runs_only_jobs_with_bound_files() {
    let job = json!({"mode": "replicated-job"});
    let mut world =
        World::new(json!({"web": {}, "seed": {"deploy": job}, "migrate": mounting("/here/sql")}));
    world.project["services"]["migrate"]["deploy"] = job;
    let first = world.deploy();
    assert_eq!(world.deploy(), json!({"web": first["web"], "migrate": first["migrate"]}));
    world.observed.failed_jobs.insert("shop_seed".into());
    assert_eq!(world.deploy(), first);
}

#[test]
fn an_image_is_pinned_if_a_registry_has_it_and_copied_otherwise() {
    let mut world = World::new(json!({"web": {}}));
    assert_eq!(
        Vec::from_iter(world.plan().copies.keys()),
        ["swarmnet.invalid/shop/app:1111111111111111"]
    );
    world.observed.pullable.extend(image(1).repo_digests);
    assert_eq!(world.deploy()["web"]["image"], image(1).repo_digests[0]);
    world.observed.pullable.clear();
    assert_eq!(world.plan().summary[0], "web: unchanged", "the registry is down");
}

#[test]
fn only_the_manager_that_chose_an_image_can_go_back_to_an_older_one() {
    let mut world = World::new(json!({"web": {}}));
    world.observed.images.insert("app".into(), image(2));
    let image_name = world.deploy()["web"]["image"].as_str().unwrap().to_owned();
    let task = Container {
        image_name,
        image: Some(image(2)),
        ..container(Owner::Stack("web".into()), "")
    };
    world.observed.inventory.nodes[0].containers.push(task);
    for (manager, version, change) in
        [("there", 1, "unchanged"), ("there", 3, "restart"), ("here", 1, "restart")]
    {
        world.log_in(manager);
        world.observed.images.insert("app".into(), image(version));
        assert_eq!(world.plan().summary[0], format!("web: {change}"), "{manager} has {version}");
    }
}

#[test]
fn pull_policies_work_as_in_compose() {
    for (policy, flag, is_present, expected) in [
        ("", None, true, None),
        ("", None, false, Some(Fetch::Pull)),
        ("", Some("always"), true, Some(Fetch::Pull)),
        ("always", None, true, Some(Fetch::Pull)),
        ("always", Some("never"), true, None),
        ("never", None, false, None),
        ("daily", None, true, Some(Fetch::Pull)),
        ("every_1d12h", None, true, None),
    ] {
        let mut world = World::new(json!({"web": {"pull_policy": policy}}));
        world.options.pull = flag.map(str::to_owned);
        world
            .observed
            .images
            .insert("app".into(), ImageFacts { tagged_at: "30h".into(), ..image(1) });
        world.observed.images.retain(|_, _| is_present);
        assert_eq!(world.refusals().is_empty(), policy != "never");
        let fetches = pulls::plan(
            &Input::read(world.project.clone()).unwrap().project,
            &world.observed,
            &world.options,
            &mut Report::default(),
        );
        assert_eq!(fetches.get("web").copied(), expected, "{policy} {flag:?}");
    }
}

#[test]
fn bound_data_is_found_from_another_manager_and_after_a_removal() {
    for is_removed in [false, true] {
        let mut world = World::new(json!({"db": mounting("/here/data")}));
        world.deploy();
        world.observed.services.retain(|_| !is_removed);
        world.log_in("there");
        world.project["services"] =
            json!({"backup": mounting("/there/data/dumps"), "db": mounting("/there/data")});
        assert!(world.plan().directories.is_empty());
        let services = world.deploy();
        for (key, source) in [("db", "/here/data"), ("backup", "/here/data/dumps")] {
            assert_eq!(services[key]["volumes"][0]["source"], source);
            assert_eq!(
                services[key]["deploy"]["placement"]["constraints"],
                json!(["node.hostname==here"])
            );
        }
    }
}

#[test]
fn a_takeover_on_another_node_keeps_the_image_and_the_anonymous_volume() {
    let volume = "a".repeat(64);
    let declaring = |version| ImageFacts { volumes: ["/data".into()].into(), ..image(version) };
    let mut world = World::new(json!({"db": {}}));
    world.observed.images.insert("app".into(), declaring(2));
    world.observed.pullable.extend(image(1).repo_digests);
    let old = Container {
        is_running: true,
        image: Some(declaring(1)),
        ..container(Owner::Compose("db".into()), &volume)
    };
    world.observed.inventory.nodes[1].containers.push(old);
    let takeover = world.plan().takeover;
    assert!(takeover.is_reversible && takeover.obstacles[0].contains("on there"));
    assert_eq!(world.deploy()["db"]["image"], image(1).repo_digests[0]);
    assert_eq!(world.plan().takeover.origin.as_deref(), Some("there"), "after an interruption");

    // The record is all that is left, and the node cannot be asked.
    world.observed.services.clear();
    world.observed.inventory.nodes[1].containers.clear();
    world.observed.inventory.nodes[1].is_down = true;
    assert_eq!(world.plan().summary[2], format!("  data /data: volume {volume} on there"));
}

#[test]
fn the_volume_of_an_image_is_taken_from_the_task_that_would_delete_it() {
    let volume = "a".repeat(64);
    let mut world = World::new(json!({"db": {}}));
    world.deploy();
    world
        .observed
        .images
        .insert("app".into(), ImageFacts { volumes: ["/data".into()].into(), ..image(1) });
    let mut task = container(Owner::Stack("db".into()), &volume);
    task.mounts[0].is_temporary = true;
    world.observed.inventory.nodes[1].containers.push(task);
    let plan = world.plan();
    assert_eq!(plan.summary[1], "  constraints node.hostname==there instead of none");
    assert_eq!(plan.summary[3], format!("  data /data: volume {volume} on there"));
    assert_eq!(plan.takeover.replaced[0].kind, ReplacedKind::TaskContainer);
    world.project["services"]["db"] = mounting("data");
    assert_eq!(
        world.plan().takeover.replaced,
        plan.takeover.replaced,
        "an unused volume stays too"
    );
    world.project["services"]["db"] = json!({"labels": {"swarmnet.volumes.sticky": "false"}});
    assert!(!world.plan().summary.concat().contains("there"), "a cache is not pinned");
    world.options.remove_orphans = true;
    for services in [json!({"renamed": {}}), json!({"db": placed_on("here")})] {
        world.project["services"] = services;
        assert!(world.refusals().contains("--discard-anonymous-volumes"));
    }
    world.project["services"]["db"] = json!({"scale": 2});
    assert!(world.refusals().contains("--discard-anonymous-volumes"));
    world.options.discard_anonymous_volumes = true;
    assert_eq!(world.refusals(), "");
}

#[test]
fn all_refusals_come_at_once() {
    let mut world = World::new(json!({"db": mounting("data"), "seed": {}}));
    world.deploy();
    world.observed.omits_false_bind_option = true;
    world.project["services"] = json!({
        "postgres": mounting("data"),
        "disk": mounting("/mnt/disk"),
        "seed": {"deploy": {"mode": "replicated-job"}},
        "web": {"networks": {"edge": null}},
    });
    world.project["secrets"] =
        json!({"key": {"file": "/here/key"}, "token": {"environment": "TOKEN"}});
    expect![[r#"
        secrets.key.file: the file is missing or empty, and a swarm needs at least one byte
        secrets.token.environment: the variable TOKEN is empty or not set
        services.postgres.volumes: the orphan shop_db still writes shop_data. To remove it first, add --remove-orphans
        services.seed: its mode cannot change from replicated to replicated-job. Run `docker service rm shop_seed` first
        networks.edge: the external network does not exist. Create it: docker network create --driver overlay --attachable edge
        services.disk.volumes: the bind source /mnt/disk does not exist"#]].assert_eq(&world.refusals());
    world.options.remove_orphans = true;
    assert!(!world.refusals().contains("orphan"));
    assert_eq!(world.plan().removed_services, ["shop_db"]);
}

#[test]
fn access_does_not_widen() {
    let db = json!({"networks": {"back": null}, "ports": [{"published": "5432"}], "secrets": [{"source": "key"}]});
    let mut world = World::new(json!({"db": db}));
    world.project["secrets"] = json!({"key": {"file": "/here/key"}});
    let file = FileFacts { is_readable: true, size: Some(1), mode: 0o100_640, uid: 7, gid: 8 };
    world.observed.paths.insert("/here/key".into(), file);
    let db = &world.deploy()["db"];
    assert!(db["ports"].is_null());
    assert_eq!(db["secrets"][0], json!({"source": "key", "mode": 0o440, "uid": "7", "gid": "8"}));
}

#[test]
fn a_service_follows_the_proxy_of_another_project() {
    for mut service in [
        json!({"labels": {"traefik.enable": "true"}}),
        json!({"labels": {"caddy_0": "shop.example"}}),
        json!({"environment": {"VIRTUAL_HOST": "shop.example"}}),
    ] {
        service["networks"] = json!({"edge": null});
        let mut world = World::new(json!({"web": service}));
        let networks = ["edge".into()].into();
        let proxy = Container {
            is_running: true,
            networks,
            ..container(Owner::Other, "/var/run/docker.sock")
        };
        world.observed.inventory.nodes[1].containers.push(proxy);
        assert_eq!(world.plan().summary[2], "  stops with there");
    }
}

#[test]
fn a_new_service_shares_the_deployed_image_that_the_manager_lacks() {
    let mut world = World::new(json!({"db": {}}));
    let first = world.deploy();
    world.observed.images.clear();
    world.project["services"]["backup"] = json!({});
    assert_eq!(world.deploy()["backup"]["image"], first["db"]["image"]);
}

#[test]
fn a_placed_service_does_not_attract_others_with_its_paths() {
    for (placed, free) in [
        ("/", "/here/data"),
        ("/run/docker.sock", "/run/docker.sock"),
        ("/here/conf", "/here/conf"),
    ] {
        let mut world = World::new(json!({"agent": mounting(placed), "web": mounting(free)}));
        world.project["services"]["agent"]["deploy"] = placed_on("there")["deploy"].clone();
        let first = world.deploy();
        assert_eq!(world.deploy(), first);
    }
}

#[test]
fn a_port_is_released_before_another_service_takes_it() {
    let mut world = World::new(json!({"web": {}}));
    world.deploy();
    let endpoint = json!({"Ports": [{"PublishedPort": 80, "Protocol": "tcp"}]});
    world.observed.services[0].endpoint = serde_json::from_value(endpoint).unwrap();
    world.project["services"]["proxy"] = json!({"ports": [{"published": "80", "protocol": "tcp"}]});
    assert_eq!(json!(world.plan().groups), json!([["web"], ["proxy"]]));
}

#[test]
fn a_service_is_deployed_after_its_dependencies() {
    let after = |name: &str| json!({"depends_on": {name: {"condition": "service_started"}}});
    let mut world =
        World::new(json!({"app": after("migrate"), "cache": {}, "db": {}, "migrate": after("db")}));
    assert_eq!(json!(world.plan().groups), json!([["cache", "db"], ["migrate"], ["app"]]));
}

#[test]
fn an_older_image_does_not_start_on_the_data_of_a_removed_stack() {
    let mut world = World::new(json!({"db": mounting("data")}));
    world.observed.images.insert("app".into(), image(2));
    world.deploy();
    world.observed.services.clear();
    world.log_in("there");
    assert_eq!(world.refusals(), "");
    world.observed.images.insert("app".into(), image(1));
    assert!(world.refusals().contains("app on there may be older"));
}

#[test]
fn a_network_cannot_change_while_it_exists() {
    for (subnet, internal, refusal) in [
        ("10.9.0.1/24", true, ""),
        ("10.8.0.0/24", true, "networks.back: the subnet"),
        ("10.9.0.0/24", false, "networks.back: `internal`"),
    ] {
        let mut world = World::new(json!({"db": {"networks": {"back": null}}}));
        world.project["networks"]["back"]["ipam"] =
            json!({"config": [{"subnet": subnet}, {"subnet": "fd00:0::/64"}, {}]});
        let existing = json!({
            "Name": "shop_back", "Scope": "swarm", "Internal": internal,
            "Labels": {"com.docker.stack.namespace": "shop"}, "IPAM": {"Config": [{"Subnet": "10.9.0.0/24"}, {"Subnet": "fd00::/64"}]},
        });
        world.observed.networks.push(serde_json::from_value(existing).unwrap());
        assert_eq!(world.refusals().split(" cannot change").next(), Some(refusal));
    }
}

#[test]
fn an_edited_bind_source_is_not_replaced_by_the_old_one() {
    for (old, new) in [
        ("/mnt/old/data", "/mnt/new/data"),
        ("/mnt/old/data", "/here/data"),
        ("/here/old/data", "/here/data"),
    ] {
        let mut world = World::new(json!({"db": mounting(old)}));
        world.project["services"]["db"]["deploy"] = placed_on("there")["deploy"].clone();
        world.deploy();
        world.project["services"]["db"]["volumes"][0]["source"] = json!(new);
        assert_eq!(world.deploy()["db"]["volumes"][0]["source"], new);
    }
}

#[test]
fn data_beside_the_project_is_found_from_another_copy() {
    for is_removed in [false, true] {
        let mut world = World::new(json!({"db": mounting("/srv/data")}));
        world.observed.directory = "/srv/shop".into();
        world.deploy();
        world.observed.services.retain(|_| !is_removed);
        world.log_in("there");
        world.observed.directory = "/home/user/shop".into();
        world.project["services"]["db"] = mounting("/home/user/data");
        assert_eq!(world.deploy()["db"]["volumes"][0]["source"], "/srv/data");
        world.project["services"]["db"] = mounting("/mnt/data");
        assert!(world.refusals().contains("/mnt/data is on there, but the service runs on here"));
    }
}

#[test]
fn a_job_runs_again_if_a_secret_or_config_is_newer_than_its_last_run() {
    for section in ["secrets", "configs"] {
        let job = json!({"deploy": {"mode": "replicated-job"}, section: [{"source": "schema"}]});
        let mut world = World::new(json!({"migrate": job}));
        world.project[section] = json!({"schema": {"name": "shop_schema", "content": "first"}});
        let first = world.deploy();
        world.observed.services[0].job_status.last_execution = "2024-01-01T00:00:00.5Z".into();
        world.project[section]["schema"]["content"] = json!("second");
        let plan = world.plan();
        assert_eq!(plan.summary[0], "migrate: run again if a secret or config has new data");
        let job = &plan.skipped_jobs[0];
        assert_eq!(job.service, first["migrate"], "no label depends on the data");
        assert_eq!(job.files, [(section, "shop_schema".to_owned())]);
        for (updated_at, is_due) in
            [("2024-01-01T00:00:00.4Z", false), ("2024-01-01T00:00:00.6Z", true), ("", true)]
        {
            assert_eq!(job.is_due(&[updated_at.to_owned()], world.observed.now), is_due);
        }
    }
}

#[test]
fn a_fixed_address_must_be_in_the_subnet() {
    for (network, address, reason) in [
        ("back", "10.9.0.5", None),
        ("back", "10.8.0.5", Some("10.8.0.5 is outside the subnet 10.9.0.0/24")),
        ("edge", "10.7.0.5", None),
        ("edge", "10.9.0.5", Some("10.9.0.5 is outside the subnet 10.7.0.0/24")),
        ("plain", "10.9.0.5", Some("a fixed address needs a subnet in the network's ipam.config")),
    ] {
        let mut world =
            World::new(json!({"db": {"networks": {network: {"ipv4_address": address}}}}));
        world.project["networks"]["back"]["ipam"] = json!({"config": [{"subnet": "10.9.0.0/24"}]});
        world.project["networks"]["plain"] = json!({"name": "shop_plain"});
        let edge = json!({"Name": "edge", "Scope": "swarm", "IPAM": {"Config": [{"Subnet": "10.7.0.0/24"}]}});
        world.observed.networks.push(serde_json::from_value(edge).unwrap());
        let refusal =
            reason.map(|reason| format!("services.db.networks.{network}.ipv4_address: {reason}"));
        assert_eq!(world.refusals(), refusal.unwrap_or_default());
    }
}

#[test]
fn a_secret_or_config_must_be_readable_and_fit_into_the_swarm() {
    let mut world = World::new(json!({"web": {}}));
    for (path, is_readable, size) in [("/private", false, 1), ("/large", true, 512_000)] {
        let file = FileFacts { is_readable, size: Some(size), ..FileFacts::default() };
        world.observed.paths.insert(path.into(), file);
    }
    world.project["secrets"] =
        json!({"private": {"file": "/private"}, "large": {"file": "/large"}});
    world.project["configs"] =
        json!({"large": {"file": "/large"}, "inline": {"content": "x".repeat(1_024_000)}});
    expect![[r#"
        secrets.private.file: this user cannot read it as a file
        secrets.large.file: the data must be smaller than 512000 bytes. Use a bind mount
        configs.inline.content: the data must be smaller than 1024000 bytes. Use a bind mount"#]]
    .assert_eq(&world.refusals());
}

#[test]
fn a_leftover_container_does_not_bring_back_its_image() {
    let mut world = World::new(json!({"db": mounting("data")}));
    let leftover = container(Owner::Compose("db".into()), "shop_data");
    world.observed.inventory.nodes[0].containers.push(leftover);
    world.observed.images.insert("app".into(), image(2));
    assert_eq!(world.refusals(), "", "a first takeover");

    world.observed.volume_homes.insert("shop_data".into(), ["here".into()].into());
    assert!(world.refusals().contains("a stack has used the project's volumes"));
    world.options.dry_run = true;
    world.options.pull = Some("always".into());
    assert_eq!(world.refusals(), "", "a dry run of the remedy");
    world.options.pull = None;

    world.observed.record.unfinished_takeover = Some("here".into());
    assert_eq!(world.refusals(), "", "after a failed takeover");
    world.observed.record.unfinished_takeover = None;
    world.observed.images.insert("app".into(), image(1));
    assert_eq!(world.refusals(), "", "the tag has the same image");
}

#[test]
fn another_manager_replaces_no_image_of_the_same_or_an_unknown_age() {
    for created_at in ["1970-01-01T00:00:00Z", ""] {
        let build = |version| ImageFacts { created_at: created_at.into(), ..image(version) };
        let mut world = World::new(json!({"db": mounting("data")}));
        world.observed.images.insert("app".into(), build(2));
        let first = world.deploy();
        world.log_in("there");
        world.observed.images.insert("app".into(), build(1));
        assert!(world.plan().report.notes.concat().contains("keeps the deployed image"));
        assert_eq!(world.deploy(), first);

        world.observed.services.clear();
        assert!(world.refusals().contains("app on there may be older"));
        world.observed.images.insert("app".into(), build(2));
        assert_eq!(world.refusals(), "");
    }
}

#[test]
fn a_new_bind_source_on_another_node_gets_a_note() {
    let mut world = World::new(json!({"db": mounting("/mnt/my data")}));
    world.project["services"]["db"]["deploy"] = placed_on("there")["deploy"].clone();
    let has_note = |world: &mut World| {
        world.plan().report.notes.concat().contains("run `mkdir -p '/mnt/my data'` on there")
    };
    assert!(has_note(&mut world));
    world.observed.paths.insert("/mnt/my data".into(), FileFacts::default());
    assert!(has_note(&mut world), "only this node has the directory");
    let task = container(Owner::Stack("db".into()), "/mnt/my data");
    world.observed.inventory.nodes[1].containers.push(task);
    assert!(!has_note(&mut world));
}

#[test]
fn a_dry_run_shows_new_replicas_and_constraints() {
    let mut world = World::new(json!({"web": {}, "worker": {}}));
    world.deploy();
    world.project["services"] = json!({"web": {"scale": 3}, "worker": placed_on("there")});
    expect![[r#"
        web: reschedule
          replicas 3 instead of 1
          image swarmnet.invalid/shop/app:1111111111111111
        worker: reschedule
          constraints node.hostname==there instead of none
          image swarmnet.invalid/shop/app:1111111111111111
          stops with there"#]]
    .assert_eq(&world.plan().summary.join("\n"));
    world.deploy();
    assert!(!world.plan().summary.concat().contains("reschedule"));
}

#[test]
fn a_takeover_on_another_node_needs_remote_access() {
    let mut world = World::new(json!({"db": mounting("data")}));
    world.observed.inventory.lacks_remote_access = true;
    let old = container(Owner::Compose("db".into()), "shop_data");
    world.observed.inventory.nodes[1].containers.push(old);
    assert!(world.refusals().contains("remote-containers"));
    world.log_in("there");
    assert_eq!(world.refusals(), "");
}

#[test]
fn an_orphan_blocks_a_writer_inside_or_around_its_directory() {
    for (old, new, is_refused) in [
        ("/here/data", "/here/data/db", true),
        ("/here/data/db", "/here/data", true),
        ("/here/data", "/here/database", false),
        ("/here/data", "/", false),
        ("/", "/here/data", false),
    ] {
        let mut world = World::new(json!({"old": mounting(old)}));
        world.deploy();
        world.project["services"] = json!({"new": mounting(new)});
        assert_eq!(world.refusals().contains("the orphan shop_old"), is_refused, "{old} {new}");
    }
}

#[test]
fn a_constraint_must_admit_the_node_with_the_data() {
    const FAST: &str = "node.labels.disk == fast";
    let mut world = World::new(json!({"db": mounting("data")}));
    world.observed.inventory.nodes[0].volumes.insert("shop_data".into());
    world.project["services"]["db"]["deploy"] = placed_on("there")["deploy"].clone();
    assert!(world.refusals().contains("shop_data is on here, and would be empty"));

    world.project["services"]["db"]["deploy"]["placement"]["constraints"] = json!([FAST]);
    world.observed.matching_nodes.insert(FAST.into(), ["there".to_owned()].into());
    assert!(world.refusals().contains("shop_data is on here, and would be empty"));
    world.project["services"]["db"]["deploy"]["labels"] =
        json!({"swarmnet.volumes.sticky": "false"});
    assert_eq!(world.refusals(), "");

    world.project["services"]["db"]["volumes"] = mounting("/here/data")["volumes"].clone();
    assert!(world.refusals().contains("must run on here, but its constraints"));
    world.observed.matching_nodes.insert(FAST.into(), ["here".to_owned()].into());
    assert_eq!(world.refusals(), "");
}

#[test]
fn each_new_setting_of_a_network_is_refused_or_noted() {
    for (key, value, refusal, note) in [
        ("attachable", json!(true), "`attachable` cannot change", ""),
        ("driver_opts", json!({"encrypted": ""}), "the option encrypted cannot change", ""),
        (
            "labels",
            json!({"swarmnet.policy.isolate": "services"}),
            "policy set shop_back isolate=services",
            "",
        ),
        ("labels", json!({"team": "red"}), "", "the label team is not applied"),
        ("labels", json!({}), "", "does not have: the label swarmnet.policy.mode"),
    ] {
        let mut world = World::new(json!({"db": {"networks": {"back": null}}}));
        world.project["networks"]["back"][key] = value;
        let existing = json!({
            "Name": "shop_back", "Scope": "swarm", "Internal": true,
            "Labels": {"com.docker.stack.namespace": "shop", "swarmnet.policy.mode": "audit"},
        });
        world.observed.networks.push(serde_json::from_value(existing).unwrap());
        let report = world.plan().report;
        assert_eq!(report.refusals.is_empty(), refusal.is_empty(), "{report:?}");
        assert!(report.refusals.concat().contains(refusal), "{report:?}");
        assert!(report.notes.concat().contains(note), "{report:?}");
    }
}

#[test]
fn a_volume_cannot_get_another_device() {
    let mut world = World::new(json!({"db": mounting("data")}));
    let options = [("device".to_owned(), "/old".to_owned())].into();
    let existing = VolumeSettings { driver: "local".into(), options, ..VolumeSettings::default() };
    world.observed.inventory.nodes[0].volume_settings.insert("shop_data".into(), existing);
    assert!(world.plan().report.notes.concat().contains("does not have: the option device"));
    world.project["volumes"]["data"]["driver_opts"] = json!({"device": "/old"});
    assert_eq!(world.refusals(), "");
    world.project["volumes"]["data"]["driver_opts"] = json!({"device": "/new"});
    assert!(
        world.refusals().contains("the option device cannot change while shop_data exists on here")
    );
}

#[test]
fn two_copies_of_a_volume_need_a_choice() {
    let mut world = World::new(json!({"db": mounting("data")}));
    for node in &mut world.observed.inventory.nodes {
        node.volumes.insert("shop_data".into());
        node.volumes_with_data.insert("shop_data".into());
    }
    assert!(world.refusals().contains("shop_data has data on here, there"));
    world.observed.volume_homes.insert("shop_data".into(), ["here".into()].into());
    assert_eq!(world.refusals(), "");
}

#[test]
fn a_takeover_refuses_an_unknown_image_and_a_failing_health_check() {
    let mut world = World::new(json!({"db": {"healthcheck": {"test": ["CMD", "curl"]}}}));
    let failing_health_test = Some(vec!["CMD".into(), "curl".into()]);
    let old = Container {
        image: None,
        failing_health_test,
        ..container(Owner::Compose("db".into()), "")
    };
    world.observed.inventory.nodes[0].containers.push(old);
    assert!(world.refusals().contains("has run an image that no longer exists"));
    assert!(world.refusals().contains("old on here fails its health check"));
    world.project["services"]["db"]["healthcheck"]["test"][1] = json!("wget");
    world.observed.inventory.nodes[0].containers[0].image = Some(image(1));
    assert_eq!(world.refusals(), "");
}

#[test]
fn the_image_of_an_updater_stays_until_the_manager_has_a_newer_one() {
    let mut world = World::new(json!({"web": {}}));
    world
        .observed
        .pullable
        .extend([1, 3].into_iter().flat_map(|version| image(version).repo_digests));
    world.deploy();
    let updated = image(2).repo_digests[0].clone();
    world.observed.services[0].spec.task_template.container_spec.image.clone_from(&updated);
    let task = Container {
        image_name: updated.clone(),
        image: Some(image(2)),
        ..container(Owner::Stack("web".into()), "")
    };
    world.observed.inventory.nodes[0].containers.push(task);
    for _ in 0..2 {
        assert_eq!(world.deploy()["web"]["image"], updated);
    }
    world.observed.images.insert("app".into(), image(3));
    assert_eq!(world.deploy()["web"]["image"], image(3).repo_digests[0]);
}

#[test]
fn an_image_is_copied_once_and_only_where_it_can_run() {
    let mut world =
        World::new(json!({"web": mounting("/here/site"), "worker": mounting("/here/site")}));
    world.project["services"]["worker"]["build"] = json!({});
    let copies = world.plan().copies;
    assert_eq!(Vec::from_iter(copies.keys()), ["swarmnet.invalid/shop/worker:1111111111111111"]);
    assert!(copies.values().all(|copy| Vec::from_iter(&copy.nodes) == ["here"]));
    world.project["services"]["web"] = json!({});
    assert!(world.plan().copies.values().all(|copy| copy.nodes.len() == 2));
}

#[test]
fn the_name_of_the_old_container_stays_but_restarts_no_earlier_service() {
    let aliases = |services: Value| services["db"]["networks"]["back"]["aliases"].clone();
    let mut world = World::new(json!({"db": {"networks": {"back": null}}}));
    let old = Container { name: "shop_db_2".into(), ..container(Owner::Compose("db".into()), "") };
    world.observed.inventory.nodes[0].containers.push(old);
    assert_eq!(aliases(world.deploy()), json!(["shop_db_2"]));
    world.observed.inventory.nodes[0].containers.clear();
    world.observed.record.container_names.clear();
    assert_eq!(aliases(world.deploy()), json!(["shop_db_2"]), "the spec has it");
    world.observed.services.clear();
    assert_eq!(aliases(world.deploy()), json!(["shop_db_2"]), "the record has it");
    world.observed.services[0].spec.task_template.networks.clear();
    assert_eq!(aliases(world.deploy()), Value::Null, "it was deployed without the alias");
    world.observed.services.clear();
    assert_eq!(aliases(world.deploy()), json!(["shop-db-1"]));
    assert!(world.observed.record.container_names.is_empty(), "this name needs no record");
}

#[test]
fn only_a_single_replica_gets_a_host_name() {
    let mut world = World::new(json!({
        "queue": {}, "named": {"hostname": "own"}, "many": {"scale": 2}, "host": {"network_mode": "host"},
    }));
    let services = world.deploy();
    let names = ["queue", "named", "many", "host"].map(|key| services[key]["hostname"].as_str());
    assert_eq!(names, [Some("shop-queue-replica-{{.Task.Slot}}"), Some("own"), None, None]);
    world.project["services"]["queue"] = json!({"healthcheck": {"test": ["CMD", "true"]}});
    world.project["services"]["named"] = json!({});
    let edited = world.deploy();
    assert_eq!(edited["queue"]["hostname"], services["queue"]["hostname"]);
    assert_eq!(edited["named"]["hostname"], "shop-named-replica-{{.Task.Slot}}");
}

#[test]
fn the_host_name_of_the_old_container_stays() {
    let hostname = "0123456789ab";
    let mut world = World::new(json!({"db": mounting("data")}));
    world.project["services"]["db"]["healthcheck"] = json!({"test": ["CMD", "true"]});
    let old = container(Owner::Compose("db".into()), "shop_data");
    let old = Container { hostname: hostname.into(), ..old };
    world.observed.inventory.nodes[0].containers.push(old);
    let first = world.deploy();
    assert_eq!(first["db"]["hostname"], hostname);
    assert_eq!(first["db"]["labels"]["compose.swarmnet.own-name"], "db");
    world.observed.inventory.nodes[0].containers.clear();
    world.observed.record.hostnames.clear();
    assert_eq!(world.deploy()["db"]["hostname"], hostname, "the spec has it");
    world.observed.services.clear();
    assert_eq!(world.deploy()["db"]["hostname"], hostname, "the record has it");
}

#[test]
fn a_service_without_a_host_name_keeps_that_of_its_task_from_the_next_restart() {
    let mut world = World::new(json!({"db": mounting("data")}));
    world.deploy();
    world.observed.services[0].spec.task_template.container_spec.hostname.clear();
    let task = container(Owner::Stack("db".into()), "shop_data");
    let task = Container { id: "0123456789abcdef".into(), is_running: true, ..task };
    world.observed.inventory.nodes[0].containers.push(task);
    assert_eq!(world.deploy()["db"]["hostname"], Value::Null);
    world.project["services"]["db"]["user"] = json!("other");
    assert_eq!(world.deploy()["db"]["hostname"], "0123456789ab");
}

#[test]
fn only_a_new_server_without_a_health_check_must_run_longer() {
    let mut world = World::new(json!({"web": {"healthcheck": {"test": ["CMD", "true"]}}}));
    let short = world.plan().stable_time;
    world.project["services"]["worker"] = json!({});
    assert!(world.plan().stable_time > short);
    world.deploy();
    assert_eq!(world.plan().stable_time, short);
}

#[test]
fn the_result_of_another_deploy_is_no_success() {
    let mut world = World::new(json!({"web": {}}));
    let plan = world.plan();
    world.deploy();
    let submitted = world.listed.clone();
    let differences =
        |world: &World| outcome::differences(&plan, &submitted, &world.listed).concat();
    let spec = &mut world.listed.get_mut("shop_web").unwrap()["Spec"];
    spec["TaskTemplate"]["ContainerSpec"]["Labels"]["swarmnet.secret.key"] = json!("2");
    assert_eq!(differences(&world), "");
    world.listed.get_mut("shop_web").unwrap()["Spec"]["EndpointSpec"] = json!({"Ports": [{}]});
    assert_eq!(differences(&world), "shop_web has other settings");
    for (service, expected) in [
        (json!({"scale": 2}), "shop_web has other replicas or constraints"),
        (json!({"user": "other"}), "shop_web has other settings"),
    ] {
        world.project["services"]["web"] = service;
        world.deploy();
        assert_eq!(differences(&world), expected);
    }
    world.listed.clear();
    assert_eq!(differences(&world), "shop_web was removed");
}
