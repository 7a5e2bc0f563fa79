//! Tests of the content that tasks run, through calls, the store and the leader's loops.

use std::sync::Arc;

use swarmnet_model::rules::service_images::{fetchable, has_pushes, of_next_task, pushed_tag};
use swarmnet_model::service::image_name::canonical;
use swarmnet_model::service::image_push::PushedContent;
use swarmnet_model::service::served::ServedVersions;
use swarmnet_model::task::image_content::{PushedTag, ServiceImages};
use swarmnet_model::{
    Call, CallError, DesiredState, Node, NodeId, RegistryAuth, Service, ServiceId, ServiceMode,
    ServiceSpec, Task, TaskState, TaskStatus, UpdateState,
};

use super::call::decide;
use crate::orchestrator::reaper;
use crate::orchestrator::tests::simulation::step;
use crate::store::Change;
use crate::world::{Planner, World, at};
use crate::{allocator, orchestrator, scheduler};

const GIVEN: &str = "node n1 manager\nservice web";
/// Content whose containers fail to start.
const BROKEN: &str = "broken";
/// Content that no node can pull.
const ABSENT: &str = "absent";

/// Swarm without a task history. Its service `web` has the image `nginx`.
struct Swarm {
    world: World,
}

fn pushed(image: &str, architecture: &str, content: &str) -> PushedContent {
    PushedContent {
        image: canonical(image),
        architecture: architecture.into(),
        content: content.into(),
    }
}

impl Swarm {
    fn given(text: &str) -> Self {
        let mut swarm = Self { world: World::given(text) };
        swarm.keep_history(0);
        swarm
    }

    /// Returns a swarm that has run `old`, and then `new` after a forced update.
    fn updated(text: &str, history: i64) -> Self {
        let mut swarm = Self::given(text);
        swarm.keep_history(history);
        assert_eq!(swarm.run("old"), "n1:old");
        swarm.force();
        assert_eq!(swarm.run("new"), "n1:new");
        swarm
    }

    fn keep_history(&mut self, limit: i64) {
        Arc::make_mut(self.world.tables.cluster.as_mut().unwrap()).spec.task_history_limit = limit;
    }

    fn web(&self) -> &Service {
        &self.world.tables.services[&ServiceId::from_text("web")]
    }

    fn tasks(&self) -> Vec<Task> {
        self.world.tables.tasks.of(&self.web().id).cloned().collect()
    }

    fn reported_digests(&self) -> Vec<String> {
        self.tasks().into_iter().filter_map(|task| task.status.image_digest).collect()
    }

    fn call(&mut self, call: Call) -> Result<(), CallError> {
        let decision = decide(&self.world.tables, &call, self.world.now, &mut || 1)?;
        self.world.write(decision.changes);
        Ok(())
    }

    fn push(&mut self, image: &str, content: &str) -> Result<(), CallError> {
        self.call(Call::RecordPush(pushed(image, "amd64", content)))
    }

    fn update(&mut self, spec: Option<Box<ServiceSpec>>) {
        let id = self.web().id.clone();
        let version = self.web().version;
        self.call(Call::UpdateService { id, version, spec, registry_auth: RegistryAuth::OfSpec })
            .unwrap();
    }

    fn roll_back(&mut self) {
        self.update(None);
    }

    fn force(&mut self) {
        let mut spec = Box::new(self.web().spec.clone());
        spec.task.force_update += 1;
        self.update(Some(spec));
    }

    fn scale(&mut self, replicas: u64) {
        let mut spec = Box::new(self.web().spec.clone());
        spec.mode = ServiceMode::Replicated { replicas };
        self.update(Some(spec));
    }

    fn report(&mut self, task: &Task, state: TaskState, image_digest: Option<String>) {
        let status =
            Box::new(TaskStatus { image_digest, ..TaskStatus::new(self.world.now, state, "") });
        let node_id = task.node_id.clone().unwrap();
        self.world.write(vec![Change::ReportTask { id: task.id.clone(), node_id, status }]);
    }

    fn crash(&mut self) {
        for task in self.tasks().iter().filter(|task| task.is_live()) {
            self.report(task, TaskState::Failed, task.status.image_digest.clone());
        }
    }

    /// Returns the content of a placed task, as its agent chooses it.
    fn content(&self, task: &Task, in_registry: &str) -> String {
        let node = &self.world.tables.nodes[task.node_id.as_ref().unwrap()];
        let images = &task.slot_facts.images;
        if let Some(contents) = images.pushed.get("nginx") {
            return contents[node.architecture()].clone();
        }
        let earlier =
            images.report_for(&node.id, node.architecture()).map(|report| report.digest.as_str());
        task.status.image_digest.as_deref().or(earlier).unwrap_or(in_registry).to_owned()
    }

    fn advance(&mut self, task: &Task, in_registry: &str) {
        let Some(next) = step(task, self.world.now) else { return };
        let content = self.content(task, in_registry);
        let state = match (next, content.as_str()) {
            (TaskState::Ready, ABSENT) => TaskState::Rejected,
            (TaskState::Running, BROKEN) => TaskState::Failed,
            _ => next,
        };
        let has_pulled = state == TaskState::Ready && task.slot_facts.images.pushed.is_empty();
        let digest = if has_pulled { Some(content) } else { task.status.image_digest.clone() };
        self.report(task, state, digest);
    }

    /// Runs for three minutes with this content behind the registry's tag. Returns what runs on which node.
    fn run(&mut self, in_registry: &str) -> String {
        let planners: [Planner; 4] =
            [orchestrator::plan, allocator::plan, scheduler::plan, reaper::plan];
        for _ in 0..180 {
            self.world.wait(1);
            for planner in planners.repeat(3) {
                self.world.step(planner);
            }
            for task in self.tasks() {
                self.advance(&task, in_registry);
            }
        }
        let mut running = Vec::new();
        for task in self.tasks().iter().filter(|task| task.status.state == TaskState::Running) {
            let node = task.node_id.as_ref().unwrap();
            running.push(format!("{node}:{}", self.content(task, in_registry)));
        }
        running.sort();
        running.join(" ")
    }
}

#[test]
fn a_forced_update_replaces_the_tasks_that_a_paused_rollback_has_left() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.force();
    swarm.push("nginx", "abandoned").unwrap();
    swarm.run("any");
    swarm.world.edit("web", |web| {
        web.images.previous.pushed.insert("nginx".into(), [("amd64".into(), ABSENT.into())].into());
    });
    swarm.roll_back();
    assert_eq!(swarm.run("any"), "n1:abandoned");
    swarm.push("nginx", "fixed").unwrap();
    swarm.force();
    assert_eq!(swarm.run("any"), "n1:fixed");
}

#[test]
fn a_late_rollback_needs_no_old_task() {
    let mut swarm = Swarm::updated(GIVEN, 0);
    swarm.roll_back();
    assert_eq!(swarm.run("newest"), "n1:old");
    swarm.crash();
    assert_eq!(swarm.run("newest"), "n1:old");
    swarm.roll_back();
    assert_eq!(swarm.run("newest"), "n1:new");
}

#[test]
fn scaling_keeps_restored_content_and_a_forced_update_ends_it() {
    let mut swarm = Swarm::updated(GIVEN, 0);
    swarm.roll_back();
    swarm.run("new");
    for (replicas, expected) in [(2, "n1:old n1:old"), (0, ""), (1, "n1:old")] {
        swarm.scale(replicas);
        assert_eq!(swarm.run("new"), expected);
    }
    swarm.force();
    assert_eq!(swarm.run("new"), "n1:new");
}

#[test]
fn an_automatic_rollback_restores_the_content() {
    let mut swarm = Swarm::given("node n1\nservice web action=rollback");
    swarm.run("old");
    swarm.force();
    assert_eq!(swarm.run(BROKEN), "n1:old");
    assert_eq!(swarm.web().update_status.as_ref().unwrap().state, UpdateState::RollbackCompleted);
}

#[test]
fn the_rollback_of_a_changed_config_restores_the_content() {
    let mut swarm = Swarm::given("node n1\nconfig app\nservice web config=app");
    swarm.run("old");
    swarm.world.change_config("app");
    assert_eq!(swarm.run("new"), "n1:new");
    swarm.roll_back();
    assert_eq!(swarm.run("new"), "n1:old");
}

#[test]
fn the_image_is_known_after_its_last_task_is_deleted() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.run("old");
    swarm.crash();
    assert_eq!(swarm.run(ABSENT), "");
    assert_eq!(swarm.reported_digests(), [""; 0]);
    swarm.force();
    assert_eq!(swarm.run("new"), "n1:new");
    assert_eq!(swarm.reported_digests(), ["new"]);
    swarm.roll_back();
    assert_eq!(swarm.run("new"), "n1:old");
}

#[test]
fn each_node_returns_to_its_own_report_and_a_new_node_follows_a_manager() {
    let mut swarm = Swarm::given("node n1\nnode n2\nservice web global");
    swarm.run("a");
    swarm.world.line("node n3 manager");
    assert_eq!(swarm.run("b"), "n1:a n2:a n3:b");
    swarm.force();
    assert_eq!(swarm.run("c"), "n1:c n2:c n3:c");
    swarm.roll_back();
    swarm.world.line("node n4");
    assert_eq!(swarm.run("c"), "n1:a n2:a n3:b n4:b");
}

#[test]
fn a_rollback_returns_to_the_earlier_push() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.push("nginx", "first").unwrap();
    assert_eq!(swarm.run("registry"), "n1:first");
    swarm.push("nginx", "second").unwrap();
    assert_eq!(swarm.run("registry"), "n1:first");
    swarm.force();
    assert_eq!(swarm.run("registry"), "n1:second");
    swarm.roll_back();
    assert_eq!(swarm.run("registry"), "n1:first");
}

#[test]
fn new_tasks_pull_a_released_tag() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.push("nginx", "pushed").unwrap();
    swarm.run("registry");
    let release = || Call::ReleaseTag { image: "nginx:latest".into() };
    swarm.call(release()).unwrap();
    swarm.scale(2);
    assert_eq!(swarm.run("registry"), "n1:pushed n1:registry");
    assert!(swarm.call(release()).is_err());
}

#[test]
fn beyond_a_thousand_tags_the_oldest_unused_one_is_released() {
    let mut swarm = Swarm::given("service web image=app:0");
    swarm.world.update_image("web", "app:1");
    let cluster = Arc::make_mut(swarm.world.tables.cluster.as_mut().unwrap());
    for number in 0..1_000 {
        let tag = PushedTag { pushed_at: at(number), ..PushedTag::default() };
        cluster.pushed_tags.insert(canonical(&format!("app:{number}")), tag);
    }
    swarm.world.wait(1_000);
    swarm.push("app:2", "again").unwrap();
    swarm.push("app:1000", "new").unwrap();
    let released: Vec<u64> = (0..=1_000)
        .filter(|number| pushed_tag(&swarm.world.tables, &format!("app:{number}")).is_none())
        .collect();
    assert_eq!(released, [3]);

    for number in 2..=1_000 {
        swarm.world.line(&format!("service s{number} image=app:{number}"));
    }
    let message = swarm.push("app:1001", "new").unwrap_err().message;
    assert!(message.contains("already use 1000 pushed tags"), "{message}");
}

#[test]
fn tasks_run_only_on_the_architectures_that_were_pushed() {
    let mut swarm = Swarm::given("node n1\nnode n2\nservice web replicas=2");
    let mut node = Node::clone(&swarm.world.tables.nodes[&NodeId::from_text("n2")]);
    node.description.as_mut().unwrap().architecture = "aarch64".into();
    swarm.world.tables.nodes.insert(node.id.clone(), Arc::new(node));
    swarm.push("nginx", "intel").unwrap();
    assert_eq!(swarm.run("registry"), "n1:intel n1:intel");
    swarm.call(Call::RecordPush(pushed("nginx", "arm64", "arm"))).unwrap();
    swarm.scale(3);
    assert_eq!(swarm.run("registry"), "n1:intel n1:intel n2:arm");
}

#[test]
fn a_node_can_fetch_only_the_image_of_its_own_live_task() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.push("nginx", "own").unwrap();
    swarm.push("other", "foreign").unwrap();
    swarm.run("registry");
    swarm.world.line("node n2");
    let fetch = |node: &str, task: &Task, image: &str| {
        fetchable(&swarm.world.tables, &NodeId::from_text(node), task, image)
    };
    let mut task = swarm.tasks().remove(0);
    assert_eq!(fetch("n1", &task, "nginx"), Some(pushed("nginx", "amd64", "own")));
    assert_eq!(fetch("n2", &task, "nginx"), None);
    assert_eq!(fetch("n1", &task, "other"), None);
    for (desired, state) in [
        (DesiredState::Running, TaskState::Pending),
        (DesiredState::Running, TaskState::Failed),
        (DesiredState::Shutdown, TaskState::Running),
    ] {
        task.desired_state = desired;
        task.status.state = state;
        assert_eq!(fetch("n1", &task, "nginx"), None, "{desired:?} {state:?}");
    }
}

#[test]
fn a_service_without_records_keeps_its_tasks_and_rolls_back_by_its_history() {
    for (history, expected) in [(5, "n1:old"), (0, "n1:newest")] {
        let mut swarm = Swarm::updated(GIVEN, history);
        swarm.world.edit("web", |service| {
            service.images = ServiceImages::default();
            service.served = ServedVersions::default();
        });
        swarm.world.migrate();
        assert_eq!(swarm.run("newest"), "n1:new");
        swarm.roll_back();
        assert_eq!(swarm.run("newest"), expected);
    }
}

#[test]
fn a_rollback_without_records_keeps_its_content() {
    let mut swarm = Swarm::updated(GIVEN, 5);
    swarm.roll_back();
    assert_eq!(swarm.run("new"), "n1:old");
    swarm.world.edit("web", |service| service.images = ServiceImages::default());
    assert!(of_next_task(&swarm.world.tables, swarm.web()).is_empty());
    swarm.world.migrate();
    assert_eq!(of_next_task(&swarm.world.tables, swarm.web()).reported[0].digest, "old");
}

#[test]
fn a_report_about_an_immutable_image_does_not_reach_a_rollback() {
    let digest = format!("sha256:{}", "a".repeat(64));
    let pinned = format!("app@{digest}");
    for image in [pinned.as_str(), digest.as_str(), "swarmnet.invalid/shop/web:ab"] {
        let mut swarm = Swarm::updated(&format!("{GIVEN} image={image}"), 5);
        swarm.roll_back();
        assert_eq!(swarm.run("named"), "n1:named", "{image}");
    }
}

#[test]
fn the_rollback_of_a_scale_starts_the_recorded_content() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.run("old");
    swarm.scale(0);
    assert_eq!(swarm.run("new"), "");
    swarm.roll_back();
    assert_eq!(swarm.run("new"), "n1:old");
}

#[test]
fn a_scheduled_job_keeps_restored_content_until_a_forced_update() {
    let mut swarm = Swarm::given("node n1\nservice web job=1/1 swarmnet.schedule=*~*~*~*~*");
    swarm.run("old");
    swarm.force();
    swarm.run("new");
    swarm.roll_back();
    swarm.run("new");
    assert_eq!(of_next_task(&swarm.world.tables, swarm.web()).reported[0].digest, "old");
    swarm.force();
    assert!(of_next_task(&swarm.world.tables, swarm.web()).is_empty());
}

#[test]
fn a_version_that_never_ran_follows_pushes_after_a_rollback() {
    let mut swarm = Swarm::given(GIVEN);
    swarm.push("nginx", "first").unwrap();
    swarm.force();
    swarm.run("registry");
    swarm.roll_back();
    assert_eq!(swarm.run("registry"), "n1:first");
    swarm.push("nginx", "second").unwrap();
    swarm.crash();
    assert_eq!(swarm.run("registry"), "n1:second");
}

#[test]
fn a_forced_update_also_replaces_what_a_rollback_without_a_record_has_left() {
    let mut swarm = Swarm::given("node n1\nservice web replicas=2");
    swarm.force();
    swarm.push("nginx", "abandoned").unwrap();
    swarm.run("any");
    swarm.push("nginx", BROKEN).unwrap();
    swarm.roll_back();
    assert_eq!(swarm.run("any"), "n1:abandoned");
    swarm.push("nginx", "fixed").unwrap();
    swarm.force();
    assert_eq!(swarm.run("any"), "n1:fixed n1:fixed");
}

#[test]
fn a_waiting_task_follows_a_push_and_a_release() {
    for (call, expected) in [
        (Call::RecordPush(pushed("nginx", "amd64", "second")), "n1:second"),
        (Call::ReleaseTag { image: "nginx".into() }, "n1:registry"),
    ] {
        let mut swarm = Swarm::given("service web");
        swarm.push("nginx", "first").unwrap();
        assert_eq!(swarm.run("registry"), "");
        let waiting = swarm.tasks().remove(0);
        swarm.call(call).unwrap();
        swarm.run("registry");
        let successor = swarm.tasks().into_iter().find(Task::is_live).unwrap();
        assert_eq!(successor.slot, waiting.slot);
        swarm.world.line("node n1");
        assert_eq!(swarm.run("registry"), expected);
        assert_eq!(swarm.tasks().into_iter().find(Task::is_live).unwrap().id, successor.id);
    }
}

#[test]
fn a_released_push_counts_while_a_rollback_needs_it() {
    let mut swarm = Swarm::updated(GIVEN, 0);
    assert!(!has_pushes(&swarm.world.tables));
    swarm.push("nginx", "pushed").unwrap();
    assert!(has_pushes(&swarm.world.tables));
    swarm.force();
    swarm.run("registry");
    swarm.call(Call::ReleaseTag { image: "nginx".into() }).unwrap();
    for expected in [true, false] {
        swarm.force();
        swarm.run("registry");
        assert_eq!(has_pushes(&swarm.world.tables), expected);
    }
}
