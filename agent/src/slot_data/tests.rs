use std::path::Path;

use serde_json::json;
use swarmnet_docker_client::objects::Image;
use swarmnet_model::labels::STICKY_VOLUMES;
use swarmnet_model::task::container::{LogDriver, Mount, MountKind};
use swarmnet_model::{DesiredState, NodeId, TaskState, testing};

use super::*;
use crate::engine::fake::FakeEngine;
use crate::engine::{ContainerState, WritableMount};

const DATABASE: &str = "/var/lib/mysql";
const CODE: &str = "/srv/app";

/// Node whose image declares a volume for a database and one for code.
struct Host {
    root: tempfile::TempDir,
    engine: Arc<FakeEngine>,
    data: SlotData,
    tasks: Vec<Task>,
}

impl Host {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let engine = Arc::new(FakeEngine::new());
        let config = json!({"Volumes": {DATABASE: {}, format!("{CODE}/"): {}, "relative": {}}});
        engine.put_image("app", Image { config, ..Image::default() });
        let data = SlotData::open(engine.clone(), root.path().join(RECORDS_FILE));
        Self { root, engine, data, tasks: Vec::new() }
    }

    /// Ends the earlier tasks.
    fn next_task(&mut self, version: u64) -> Task {
        self.tasks.iter_mut().for_each(|task| task.desired_state = DesiredState::Shutdown);
        let mut task = testing::task(&format!("t{}", self.tasks.len()), "web");
        task.slot = 1;
        task.created_at = Timestamp(i64::try_from(self.tasks.len()).unwrap() + 1);
        task.spec.force_update = version;
        task.status.state = TaskState::Running;
        task
    }

    /// Returns the volumes for the code and for the database.
    async fn start(&mut self, task: Task) -> [PathBuf; 2] {
        self.tasks.push(task.clone());
        let view =
            testing::view(self.tasks.iter().map(|task| testing::assigned(task.clone()).into()));
        let mut request = request_for("app");
        self.data.name_volumes(&task, &mut request, &view).await.unwrap();
        let mut mounts = Vec::new();
        for mount in request.body.host_config.unwrap().mounts.unwrap() {
            let path = self.root.path().join(mount.source.as_ref().unwrap());
            std::fs::create_dir_all(&path).unwrap();
            mounts.push(WritableMount {
                target: mount.target.unwrap(),
                path,
                volume: mount.source,
            });
        }
        mounts.sort_by(|first, second| first.target.cmp(&second.target));
        self.data.note_start(&task, &container(mounts.clone())).await;
        std::fs::write(mounts[1].path.join("table"), "").unwrap();
        Vec::from_iter(mounts.into_iter().map(|mount| mount.path)).try_into().unwrap()
    }

    async fn start_version(&mut self, version: u64) -> [PathBuf; 2] {
        let task = self.next_task(version);
        self.start(task).await
    }

    /// Forgets tasks, and returns the volumes that the engine has been told to remove.
    async fn forget(&self, is_gone: impl Fn(&TaskId) -> bool) -> Vec<PathBuf> {
        self.data.forget(is_gone).await;
        let log = self.engine.take_log();
        let calls = log.split("remove volume ").skip(1);
        calls.map(|call| self.root.path().join(&call[..64])).collect()
    }
}

fn request_for(image: &str) -> ContainerRequest {
    let body = serde_json::from_value(json!({"Image": image})).unwrap();
    ContainerRequest { name: String::new(), body, further: Vec::new() }
}

fn container(mounts: Vec<WritableMount>) -> ContainerFacts {
    ContainerFacts {
        id: "c1".to_owned(),
        task_id: None,
        state: ContainerState::Created,
        networks: Vec::new(),
        mounts,
        is_oom_killed: false,
        failed_check: None,
    }
}

fn write_sqlite(directory: &Path) {
    std::fs::write(directory.join("rows"), b"SQLite format 3\0").unwrap();
}

#[tokio::test]
async fn a_restart_keeps_all_volumes_and_an_update_only_the_database() {
    let mut host = Host::new();
    let first = host.start_version(1).await;
    assert_eq!(host.start_version(1).await, first);
    let updated = host.start_version(2).await;
    assert!(updated[0] != first[0] && updated[1] == first[1]);
    let rolled_back = host.start_version(1).await;
    assert!(rolled_back[0] != first[0] && rolled_back[1] == first[1]);
}

#[tokio::test]
async fn an_update_keeps_a_new_sqlite_file_unless_the_label_gives_it_up() {
    let mut host = Host::new();
    let first = host.start_version(1).await;
    write_sqlite(&first[0]);
    assert_eq!(host.start_version(2).await, first);

    let mut task = host.next_task(3);
    task.service_labels.insert(STICKY_VOLUMES.name.to_owned(), "false".to_owned());
    let renewed = host.start(task).await;
    assert!(renewed[0] != first[0] && renewed[1] != first[1]);
}

#[tokio::test]
async fn files_of_a_running_task_or_from_before_a_failover_are_not_taken_over() {
    let mut host = Host::new();
    let first = host.start_version(1).await;
    let beside = host.next_task(1);
    host.tasks[0].desired_state = DesiredState::Running;
    let second = host.start(beside).await;
    assert_ne!(second[0], first[0]);

    let mut returned = host.next_task(1);
    returned.slot_facts.last_node = Some(NodeId::from_text("other"));
    assert_ne!(host.start(returned).await[0], second[0]);
}

#[tokio::test]
async fn an_empty_volume_is_no_database() {
    let mut host = Host::new();
    let first = host.start_version(1).await;
    std::fs::remove_file(first[1].join("table")).unwrap();
    std::fs::create_dir(first[1].join("mount-point")).unwrap();
    assert_eq!(host.forget(|_| true).await.len(), 2);
}

#[tokio::test]
async fn a_task_without_the_volume_of_a_database_needs_other_files_there() {
    let mut host = Host::new();
    host.start_version(1).await;
    let task = host.next_task(2);
    let mut request = request_for("nginx");
    let refusal = host.data.name_volumes(&task, &mut request, &NodeView::new()).await.unwrap_err();
    assert!(refusal.to_string().contains(DATABASE), "{refusal}");

    let directory = host.root.path().join("copy");
    let mount = json!({"Type": "bind", "Source": directory, "Target": DATABASE});
    request.body.host_config = serde_json::from_value(json!({"Mounts": [mount]})).unwrap();
    std::fs::create_dir(&directory).unwrap();
    assert!(host.data.name_volumes(&task, &mut request, &NodeView::new()).await.is_err());
    std::fs::write(directory.join("table"), "").unwrap();
    host.data.name_volumes(&task, &mut request, &NodeView::new()).await.unwrap();
}

#[tokio::test]
async fn other_files_in_a_mount_above_a_database_do_not_replace_it() {
    let mut host = Host::new();
    host.start_version(1).await;
    let task = host.next_task(2);
    let directory = host.root.path().join("lib");
    std::fs::create_dir_all(directory.join("mysql")).unwrap();
    std::fs::write(directory.join("notes"), "").unwrap();
    let mut request = request_for("nginx");
    let mount = json!({"Type": "bind", "Source": directory, "Target": "/var/lib"});
    request.body.host_config = serde_json::from_value(json!({"Mounts": [mount]})).unwrap();
    assert!(host.data.name_volumes(&task, &mut request, &NodeView::new()).await.is_err());
    std::fs::write(directory.join("mysql/table"), "").unwrap();
    host.data.name_volumes(&task, &mut request, &NodeView::new()).await.unwrap();
}

#[tokio::test]
async fn a_volume_that_is_released_during_a_search_is_not_removed_without_its_own() {
    let mut host = Host::new();
    let first = host.start_version(1).await;
    let updated = host.start_version(2).await;
    write_sqlite(&updated[0]);
    let release_during_search = async {
        let release = |records: &mut MountRecords| {
            records.mounts.iter_mut().for_each(|record| record.tasks.clear())
        };
        host.data.records.send_modify(release);
    };
    let (removed, ()) =
        tokio::join!(biased; host.forget(|task| task.as_str() == "t0"), release_during_search);
    assert_eq!(removed, first[..1]);
}

#[tokio::test]
async fn a_volume_that_binds_a_local_directory_is_reported_as_that_directory() {
    let mut host = Host::new();
    let mut task = host.next_task(1);
    let directory = host.root.path().display().to_string();
    let options = [("o", "bind"), ("type", "none"), ("device", &directory)];
    let options =
        options.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    let driver = Some(LogDriver { name: "local".to_owned(), options });
    let kind = MountKind::Volume { no_copy: false, labels: BTreeMap::new(), driver, subpath: None };
    let target = DATABASE.to_owned();
    let mount = Mount {
        kind,
        source: "rows".to_owned(),
        target: target.clone(),
        read_only: false,
        consistency: None,
    };
    task.spec.container.mounts.push(mount);
    let mounted = WritableMount {
        target,
        path: "/var/lib/docker/volumes/rows/_data".into(),
        volume: Some("rows".to_owned()),
    };
    host.data.note_start(&task, &container(vec![mounted])).await;
    let report = host.data.records().borrow().report();
    assert!(report[&format!("{}.1:{directory}", task.service_name)].is_database, "{report:?}");
}

#[tokio::test]
async fn the_container_of_an_ended_task_ties_no_slot_to_this_node() {
    let mut host = Host::new();
    let mut ended = host.next_task(1);
    ended.desired_state = DesiredState::Shutdown;
    let first = host.start(ended).await;
    assert!(host.data.records().borrow().report().is_empty());
    assert_eq!(host.start_version(2).await[1], first[1]);
    assert_eq!(host.data.records().borrow().report().len(), 1);
}

#[tokio::test]
async fn only_databases_outlast_their_tasks() {
    let mut host = Host::new();
    let first = host.start_version(1).await;
    host.start_version(1).await;
    assert!(host.forget(|task| task.as_str() == "t0").await.is_empty(), "the second task has them");

    let updated = host.start_version(2).await;
    write_sqlite(&updated[0]);
    assert_eq!(host.forget(|_| true).await, first[..1]);
    assert_eq!(host.start_version(3).await, updated);
}

#[tokio::test]
async fn a_directory_is_reported_and_its_record_outlasts_the_daemon() {
    let mut host = Host::new();
    let mut task = host.next_task(1);
    let directory = host.root.path().join("rows");
    let file = host.root.path().join("certificate");
    std::fs::create_dir(&directory).unwrap();
    std::fs::write(&file, "a certificate, and no database").unwrap();
    let mut mounts = Vec::new();
    for (path, target) in
        [(directory.clone(), CODE), (file, "/certificate"), ("/sys/fs".into(), "/fs")]
    {
        let kind = MountKind::Bind {
            propagation: None,
            non_recursive: false,
            create_mountpoint: false,
            read_only_non_recursive: false,
            read_only_force_recursive: false,
        };
        let source = path.display().to_string();
        let target = target.to_owned();
        let mount =
            Mount { kind, source, target: target.clone(), read_only: false, consistency: None };
        task.spec.container.mounts.push(mount);
        mounts.push(WritableMount { target, path, volume: None });
    }
    host.data.note_start(&task, &container(mounts)).await;
    let key = format!("{}.1:{}", task.service_name, directory.display());
    let report = host.data.records().borrow().report();
    assert!(report.keys().eq([&key]) && !report[&key].is_database, "{report:?}");

    write_sqlite(&directory);
    let view = testing::view([testing::assigned(task).into()]);
    let source = crate::managers::received_view::ViewSource::Managers { generation: 1 };
    let views =
        watch::Sender::new(ReceivedView::new(NodeId::from_text("n1"), source, Arc::new(view)));
    let is_stored = async {
        loop {
            let restarted =
                SlotData::open(host.engine.clone(), host.root.path().join(RECORDS_FILE));
            if restarted.records().borrow().report().get(&key).is_some_and(|data| data.is_database)
            {
                break;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        _ = Arc::new(host.data).run(views.subscribe()) => {}
        stored = tokio::time::timeout(Duration::from_secs(60), is_stored) => stored.unwrap(),
    }
}
