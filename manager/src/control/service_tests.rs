//! Tests of the changes and refusals of service calls.

use swarmnet_model::JobStatus;
use swarmnet_model::labels::compose;
use swarmnet_model::task::container::{Mount, MountKind};

use super::*;
use crate::world::{START, World, port, show, spec};

const GIVEN: &str = "
    network ingress 10.0.0.0/24
    network net 10.0.1.0/24
    service web replicas=2 publish=80:80 net=net endpoint
    service old removed publish=81:80";

/// Returns the refusal, or the changes, as text.
fn text(outcome: Result<CallDecision, CallError>) -> String {
    match outcome {
        Ok(decision) => show(&decision.changes),
        Err(error) => error.to_string(),
    }
}

fn created(given: &str, edit: impl FnOnce(&mut ServiceSpec)) -> Result<CallDecision, CallError> {
    let mut wanted = spec("new");
    edit(&mut wanted);
    create(&World::given(given).tables, &wanted, None, START, &mut || 1)
}

fn updated(
    world: &World,
    version: u64,
    edit: impl FnOnce(&mut ServiceSpec),
) -> Result<CallDecision, CallError> {
    let id = ServiceId::from_text("web");
    let mut wanted = world.tables.services[&id].spec.clone();
    edit(&mut wanted);
    update(&world.tables, &id, Version(version), &wanted, &RegistryAuth::OfSpec, START)
}

/// Returns the service as an update would leave it.
fn written(decision: CallDecision) -> Service {
    match decision.changes.as_slice() {
        [Change::UpdateService { service, .. }] => Service::clone(service),
        other => panic!("not one service: {other:?}"),
    }
}

#[test]
fn a_created_service_has_no_endpoint_and_no_update_status() {
    let decision = created(GIVEN, |_| {}).unwrap();
    let [Change::CreateService(service)] = decision.changes.as_slice() else {
        panic!("one service is expected");
    };
    assert_eq!((&service.endpoint, &service.update_status), (&None, &None));
    assert_eq!(decision.reply, swarmnet_model::Reply::Created(service.id.to_string()));
}

#[test]
fn a_name_is_taken_until_its_service_is_removed() {
    assert_eq!(
        text(created(GIVEN, |spec| "web".clone_into(&mut spec.name))),
        "rpc error: code = AlreadyExists desc = name conflicts with an existing object: \
         service web already exists"
    );
    assert!(created(GIVEN, |spec| "old".clone_into(&mut spec.name)).is_ok());
}

#[test]
fn a_port_is_taken_until_its_service_is_removed() {
    assert_eq!(
        text(created(GIVEN, |spec| spec.endpoint.ports.push(port("80:8080")))),
        "rpc error: code = InvalidArgument desc = port '80' is already in use by service 'web' \
         (web) as an ingress port"
    );
    assert!(created(GIVEN, |spec| spec.endpoint.ports.push(port("81:8080"))).is_ok());
}

#[test]
fn networks_must_exist_and_not_be_the_ingress_network() {
    let attach = |id: &str| {
        let network = swarmnet_model::task::NetworkAttachmentSpec {
            network_id: swarmnet_model::NetworkId::from_text(id),
            aliases: Vec::new(),
            driver_options: Default::default(),
        };
        text(created(GIVEN, |spec| spec.task.networks.push(network)))
    };
    assert_eq!(attach("nosuch"), "network nosuch not found");
    assert_eq!(
        attach("ingress"),
        "rpc error: code = InvalidArgument desc = Service cannot be explicitly attached to the \
         ingress network \"ingress\""
    );
    assert!(attach("net").contains("CreateService"));
}

#[test]
fn published_ports_need_the_ingress_network() {
    assert_eq!(
        text(created("", |spec| spec.endpoint.ports.push(port("80")))),
        "rpc error: code = FailedPrecondition desc = service needs ingress network, but no \
         ingress network is present"
    );
    assert!(created("", |spec| spec.endpoint.ports.push(port("80:80@host"))).is_ok());
}

#[test]
fn the_ports_of_the_swarm_itself_are_refused_but_no_update_fails_by_them() {
    let refused = text(created(GIVEN, |spec| spec.endpoint.ports.push(port("2377:80"))));
    let why = "port 2377/tcp cannot be published: the swarm needs it for its managers";
    assert!(refused.ends_with(why), "{refused}");
    assert!(created(GIVEN, |spec| spec.endpoint.ports.push(port("2377:80/udp"))).is_ok());
    let mut world = World::given(GIVEN);
    world.edit("web", |service| service.spec.endpoint.ports.push(port("2377:80")));
    let version = world.tables.services[&ServiceId::from_text("web")].version.0;
    let image = |spec: &mut ServiceSpec| spec.task.container.image = "nginx:2".to_owned();
    assert!(updated(&world, version, image).is_ok(), "the stored spec has it");
}

#[test]
fn the_port_of_the_encrypted_tunnel_is_refused_only_where_nodes_use_it() {
    let publish = |spec: &mut ServiceSpec| spec.endpoint.ports.push(port("7946:80/udp"));
    let created = |nodes: &str, publish| created(&format!("{nodes}{GIVEN}"), publish);
    let refused = text(created("node a manager key=1\nnode b key=2", publish));
    assert!(refused.contains("the swarm needs it for encryption between its nodes"), "{refused}");
    assert!(created("node a manager\nnode b", publish).is_ok());
    assert!(created("node a manager key=1", publish).is_ok());
}

#[test]
fn an_update_keeps_the_spec_before_and_resets_the_status() {
    let mut world = World::given(GIVEN);
    world.edit("web", |service| {
        service.update_status = Some(UpdateStatus {
            state: UpdateState::Completed,
            started_at: START,
            completed_at: Some(START),
            message: String::new(),
        });
    });
    let decision = updated(&world, 1, |spec| "nginx:2".clone_into(&mut spec.task.container.image));
    let service = written(decision.unwrap());
    assert_eq!(service.spec.task.container.image, "nginx:2");
    assert_eq!(service.previous_spec.unwrap().task.container.image, "nginx");
    assert_eq!(service.update_status, None);
}

#[test]
fn stored_labels_block_no_update_and_no_rollback() {
    let stored = [
        ("swarmnet.gpu", "all"),
        ("swarmnet.rebalance", "yes"),
        ("swarmnet.policy.alow", "api"),
        ("swarmnet.publish.deny", "198.51.100.0/2"),
    ];
    let stored = stored.map(|(name, text)| (name.to_owned(), text.to_owned()));
    let mut world = World::given(GIVEN);
    world.edit("web", |service| {
        service.previous_spec = Some(service.spec.clone());
        service.spec.labels.extend(stored.clone());
        service.spec.task.container.labels.extend(stored.clone());
    });
    let id = ServiceId::from_text("web");
    let decide = |world: &World, spec| {
        let version = world.tables.services[&id].version;
        let registry_auth = RegistryAuth::OfSpec;
        let call =
            swarmnet_model::Call::UpdateService { id: id.clone(), version, spec, registry_auth };
        crate::control::changes_of(&world.tables, &call, START, &mut || 1).map(drop)
    };
    let mut next = world.tables.services[&id].spec.clone();
    next.task.force_update += 1;
    assert_eq!(decide(&world, Some(Box::new(next))), Ok(()));

    world.edit("web", |service| {
        service.spec = service.previous_spec.replace(service.spec.clone()).unwrap()
    });
    assert_eq!(decide(&world, None), Ok(()));
}

#[test]
fn an_update_to_the_same_spec_keeps_the_one_to_go_back_to() {
    let mut world = World::given(GIVEN);
    world.edit("web", |service| service.previous_spec = Some(spec("before")));
    let service = written(updated(&world, 1, |_| {}).unwrap());
    assert_eq!(service.previous_spec, Some(spec("before")));
}

#[test]
fn clients_see_the_spec_before_the_last_update_and_a_rollback_skips_repetitions() {
    let mut world = World::given(GIVEN);
    let id = ServiceId::from_text("web");
    // Updates the image, or rolls back; returns the previous and the present image as clients see them.
    let mut call = |image: Option<&str>| {
        let version = world.tables.services[&id].version;
        let decision = match image {
            Some(image) => {
                updated(&world, version.0, |spec| image.clone_into(&mut spec.task.container.image))
            }
            None => roll_back(&world.tables, &id, version, START),
        };
        world.write(decision.unwrap().changes);
        let service = &world.tables.services[&id];
        let (previous, _) = service.spec_before_update().unwrap();
        [previous, &service.spec].map(|spec| spec.task.container.image.clone())
    };
    assert_eq!(call(Some("nginx")), ["nginx", "nginx"]);
    assert_eq!(call(None), ["nginx", "nginx"]);
    assert_eq!(call(Some("two")), ["nginx", "two"]);
    assert_eq!(call(Some("two")), ["two", "two"]);
    assert_eq!(call(Some("three")), ["two", "three"]);
    assert_eq!(call(Some("three")), ["three", "three"]);
    assert_eq!(call(None), ["three", "two"]);
}

#[test]
fn a_repeated_deploy_does_not_make_a_rollback_skip_deployed_data() {
    let mut world = World::given("config app\nservice web config=app");
    let id = ServiceId::from_text("web");
    world.change_config("app");
    let completed = UpdateStatus {
        state: UpdateState::Completed,
        started_at: START,
        completed_at: Some(START),
        message: String::new(),
    };
    world.edit("web", |web| web.update_status = Some(completed));
    let deployed = world.tables.services[&id].clone();

    world.write(updated(&world, deployed.version.0, |_| {}).unwrap().changes);
    assert_eq!(world.tables.services[&id].status_of_last_update(), None);

    world.change_config("app");
    assert_eq!(world.tables.services[&id].revisions.previous, deployed.revisions.current);
}

#[test]
fn only_a_newer_spec_makes_a_version_stale() {
    let mut world = World::given(GIVEN);
    world.edit("web", |service| {
        (service.spec_version, service.version) = (Version(5), Version(9));
    });
    for (version, fits) in [(4, false), (5, true), (7, true), (9, true), (10, false)] {
        let outcome = updated(&world, version, |_| {});
        assert_eq!(outcome.is_ok(), fits, "version {version}");
        if let Err(error) = outcome {
            assert_eq!(error, CallError::out_of_sequence());
        }
    }
}

#[test]
fn renaming_and_another_mode_are_refused() {
    let world = World::given(GIVEN);
    assert_eq!(
        text(updated(&world, 1, |spec| "other".clone_into(&mut spec.name))),
        "rpc error: code = Unimplemented desc = renaming services is not supported"
    );
    assert_eq!(
        text(updated(&world, 1, |spec| spec.mode = ServiceMode::Global)),
        "rpc error: code = Unimplemented desc = service mode change is not allowed"
    );
    let scaled = updated(&world, 1, |spec| spec.mode = ServiceMode::Replicated { replicas: 9 });
    assert!(scaled.is_ok());
}

#[test]
fn a_service_may_keep_its_own_port() {
    let world = World::given(GIVEN);
    assert!(updated(&world, 1, |spec| spec.endpoint.ports.push(port("8443:443"))).is_ok());
}

#[test]
fn a_rollback_swaps_the_specs() {
    let mut world = World::given(GIVEN);
    let id = ServiceId::from_text("web");
    assert_eq!(
        text(roll_back(&world.tables, &id, Version(1), START)),
        "rpc error: code = FailedPrecondition desc = service web does not have a previous spec"
    );
    let mut before = spec("web");
    "nginx:1".clone_into(&mut before.task.container.image);
    world.edit("web", |service| service.previous_spec = Some(before));
    let service = written(roll_back(&world.tables, &id, Version(1), START).unwrap());
    assert_eq!(service.spec.task.container.image, "nginx:1");
    assert_eq!(service.previous_spec.unwrap().task.container.image, "nginx");
    let status = service.update_status.unwrap();
    assert_eq!(status.message, "manually requested rollback");
    assert_eq!(status.state, UpdateState::RollbackStarted);
}

#[test]
fn a_removed_service_is_not_found() {
    let tables = World::given(GIVEN).tables;
    assert_eq!(text(remove(&tables, &ServiceId::from_text("old"))), "service old not found");
    assert_eq!(text(remove(&tables, &ServiceId::from_text("none"))), "service none not found");
    assert!(remove(&tables, &ServiceId::from_text("web")).is_ok());
}

#[test]
fn credentials_go_with_the_spec_and_change_no_task() {
    let mut world = World::given(GIVEN);
    let id = ServiceId::from_text("web");
    let secret = |text: &str| Some(SecretText::new(text).into());
    let wanted = world.tables.services[&id].spec.clone();
    let mut other = wanted.clone();
    "other".clone_into(&mut other.task.container.image);
    let put = |world: &World, spec: &ServiceSpec, auth: RegistryAuth| {
        let version = world.tables.services[&id].version;
        update(&world.tables, &id, version, spec, &auth, START)
    };
    let none = put(&world, &wanted, RegistryAuth::OfPreviousSpec).unwrap_err();
    assert_eq!(none.to_string(), "service does not have a previous spec");
    let given = written(put(&world, &wanted, RegistryAuth::Given(SecretText::new("a"))).unwrap());
    assert_eq!(given.registry, RegistryAccess { current: secret("a"), previous: None });
    assert_eq!(given.previous_spec, None, "credentials alone are no new spec");
    world.edit("web", |service| service.registry.current = secret("a"));
    let next = RegistryAuth::Given(SecretText::new("b"));
    let next = written(put(&world, &other, next).unwrap());
    assert_eq!(next.registry, RegistryAccess { current: secret("b"), previous: secret("a") });
    world.edit("web", |service| {
        service.previous_spec = Some(wanted.clone());
        service.registry = next.registry.clone();
    });
    let kept = written(put(&world, &wanted, RegistryAuth::OfSpec).unwrap());
    assert_eq!(kept.registry.current, secret("b"));
    let previous = written(put(&world, &other, RegistryAuth::OfPreviousSpec).unwrap());
    assert_eq!(previous.registry.current, secret("a"));
    let version = world.tables.services[&id].version;
    let back = written(roll_back(&world.tables, &id, version, START).unwrap());
    assert_eq!(back.registry, RegistryAccess { current: secret("a"), previous: secret("b") });
    assert!(!format!("{back:?}").contains("\"a\""), "never in a log");
}

#[test]
fn scaling_after_a_rollback_does_not_bring_the_newer_data_again() {
    let mut world = World::given("config app\nservice web replicas=2 config=app");
    world.change_config("app");
    let object = swarmnet_model::FileObjectId::from_text("app");
    world.edit("web", |web| web.revisions.current = [(object.clone(), 1)].into());
    let version = world.tables.services[&ServiceId::from_text("web")].version.0;
    let scaled = updated(&world, version, |spec| {
        spec.mode = ServiceMode::Replicated { replicas: 5 };
    });
    assert_eq!(written(scaled.unwrap()).revisions.current, [(object, 1)].into());
    // The write itself fills in the newest revisions.
    let other = updated(&world, version, |spec| spec.task.container.image.push('2'));
    assert!(written(other.unwrap()).revisions.current.is_empty());
    let again = updated(&world, version, |_| {});
    assert!(written(again.unwrap()).revisions.current.is_empty());
}

#[test]
fn an_update_without_a_change_clears_the_update_status() {
    let mut world = World::given("service web replicas=2");
    let status = |state| UpdateStatus {
        state,
        started_at: START,
        completed_at: None,
        message: String::new(),
    };
    for state in [UpdateState::Completed, UpdateState::Paused] {
        world.edit("web", |web| web.update_status = Some(status(state)));
        let version = world.tables.services[&ServiceId::from_text("web")].version.0;
        let again = written(updated(&world, version, |_| {}).unwrap());
        assert_eq!(again.update_status, None, "{state:?}");
    }
}

#[test]
fn an_update_runs_a_scheduled_job_only_by_force() {
    let mut world = World::given("service web job=1/1 swarmnet.schedule=@daily");
    let earlier = Timestamp(1);
    world.edit("web", |service| {
        service.spec.update = None;
        service.job = Some(JobStatus { iteration: 4, last_execution: earlier });
    });
    let job = |edit: fn(&mut ServiceSpec)| {
        let job = written(updated(&world, 1, edit).unwrap()).job.unwrap();
        (job.iteration, job.last_execution)
    };
    assert_eq!(job(|spec| "other".clone_into(&mut spec.task.container.image)), (4, earlier));
    assert_eq!(job(|spec| spec.task.force_update += 1), (5, START));
    let hourly = |spec: &mut ServiceSpec| {
        spec.labels.extend([("swarmnet.schedule".into(), "@hourly".into())])
    };
    assert_eq!(job(hourly), (4, START), "past times of the new schedule were not missed");
}

#[test]
fn the_bookkeeping_of_a_compose_deploy_is_no_version() {
    let mut world = World::given("service web compose.swarmnet.image-from=n1");
    world.update_image("web", "two");
    let version = world.tables.version.0;
    let previous_image = |edit: fn(&mut ServiceSpec)| {
        let service = written(updated(&world, version, edit).unwrap());
        service.previous_spec.unwrap().task.container.image
    };
    let notes: [fn(&mut ServiceSpec); 3] = [
        |spec| spec.labels.extend([("compose.swarmnet.image-from".into(), "n2".into())]),
        |spec| spec.task.placement.platforms.push(Default::default()),
        |spec| spec.task.container.labels.extend([(compose::START.into(), "1".into())]),
    ];
    assert_eq!(notes.map(previous_image), ["nginx"; 3]);
    assert_eq!(previous_image(|spec| spec.labels.extend([("team".into(), "a".into())])), "two");
}

/// Updates the replicas of `web`, and stores the result. Returns the refusal, or an empty text.
fn scale(world: &mut World, replicas: u64) -> String {
    let version = world.tables.services[&ServiceId::from_text("web")].version.0;
    match updated(world, version, |spec| spec.mode = ServiceMode::Replicated { replicas }) {
        Ok(decision) => {
            world.write(decision.changes);
            String::new()
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn a_single_database_gets_no_second_replica() {
    let mut world = World::given("service web image=redis:7 volume=rows");
    let refusal = scale(&mut world, 2);
    for part in ["mount rows at /data", "swarmnet.volumes.sticky=true", "rows-{{.Task.Slot}}"] {
        assert!(refusal.contains(part), "{refusal}");
    }
    assert_eq!(scale(&mut world, 0), "");
    assert_eq!(scale(&mut world, 2), refusal);
    for words in [
        "image=nginx volume=rows",
        "image=redis:7 volume=rows-{{.Task.Slot}}",
        "image=redis:7 volume=rows swarmnet.volumes.sticky=true",
        "image=redis:7 volume=rows swarmnet.volumes.sticky=false",
    ] {
        assert_eq!(scale(&mut World::given(&format!("service web {words}")), 2), "", "{words}");
    }
}

#[test]
fn only_a_writable_directory_for_all_replicas_prevents_a_scale_up() {
    let bind = MountKind::Bind {
        propagation: None,
        non_recursive: false,
        create_mountpoint: false,
        read_only_non_recursive: false,
        read_only_force_recursive: false,
    };
    for (source, read_only, is_refused) in
        [("/srv/db", false, true), ("/srv/db", true, false), ("/srv/{{.Task.Slot}}", false, false)]
    {
        let mut world = World::given("service web");
        let data = Mount {
            kind: bind.clone(),
            source: source.to_owned(),
            read_only,
            ..crate::world::mount("/var/lib/mysql")
        };
        world.edit("web", |service| service.spec.task.container.mounts.push(data.clone()));
        assert_eq!(scale(&mut world, 2).contains("several replicas"), is_refused, "{source}");
    }
}

#[test]
fn a_database_that_has_had_several_replicas_gets_them_again() {
    let mut world = World::given("service web image=redis:7 volume=rows replicas=3");
    for replicas in [1, 0, 1, 3] {
        assert_eq!(scale(&mut world, replicas), "", "{replicas}");
    }
}

#[test]
fn the_previous_spec_shows_the_replicas_of_a_service_without_a_record() {
    let mut world = World::given("service web image=redis:7 volume=rows");
    world.edit("web", |service| {
        let mode = ServiceMode::Replicated { replicas: 3 };
        service.previous_spec = Some(ServiceSpec { mode, ..service.spec.clone() });
    });
    for replicas in [0, 1, 2] {
        assert_eq!(scale(&mut world, replicas), "", "{replicas}");
    }
}
