use std::os::unix::fs::MetadataExt;

use async_trait::async_trait;
use expect_test::expect;
use swarmnet_model::{FileData, FileObjectId, FileObjectKind, NodeId, Task};

use super::*;
use crate::task::fixture;

/// A secret, and a config that names it.
struct Two;

fn two() -> Vec<(FileReference, FileData)> {
    let file = |kind, name: &str, text: &str, is_template| {
        let (uid, gid) = (nix::unistd::getuid().as_raw(), nix::unistd::getgid().as_raw());
        let target = FileTarget { name: name.to_owned(), uid, gid, mode: 0o440 };
        let reference = FileReference {
            kind,
            object_id: FileObjectId::from_text(name),
            name: name.to_owned(),
            target: Some(target),
        };
        let bytes = SecretBytes::new(text.as_bytes().to_vec());
        (reference, FileData { bytes, is_template })
    };
    vec![
        file(FileObjectKind::Secret, "pw", "hunter2", false),
        file(FileObjectKind::Config, "app", "{{.Task.Slot}} {{secret \"pw\"}}", true),
    ]
}

#[async_trait]
impl FileSource for Two {
    async fn files(&self, _task: &TaskId) -> Result<Vec<(FileReference, FileData)>, FilesError> {
        Ok(two())
    }
}

struct Stage {
    state: tempfile::TempDir,
    node_id: NodeId,
    task: Task,
}

fn stage() -> Stage {
    let mut task = fixture::task("web", 1);
    task.spec.container.files = two().into_iter().map(|(reference, _)| reference).collect();
    Stage { state: tempfile::tempdir().unwrap(), node_id: NodeId::from_text("n1"), task }
}

impl Stage {
    fn files(&self, source: Arc<dyn FileSource>) -> FileStore {
        FileStore {
            masks: Mutex::default(),
            directory: self.state.path().join("files"),
            source,
            mount: |_| Ok(()),
            sockets: None,
        }
    }

    async fn deliver(&self, files: &FileStore) -> Result<(), FilesError> {
        let context = TemplateContext {
            task: &self.task,
            node_id: &self.node_id,
            node_hostname: "node01",
            node_os: "linux",
            node_architecture: "x86_64",
        };
        files.deliver(&context, (0, 0)).await
    }

    /// Every file with its mode and content.
    fn show(&self) -> String {
        let mut lines = Vec::new();
        for task in fs::read_dir(self.state.path().join("files")).unwrap() {
            let task = task.unwrap();
            for file in fs::read_dir(task.path()).unwrap() {
                let path = file.unwrap().path();
                let mode = fs::metadata(&path).unwrap().mode() & 0o7777;
                let name = path.strip_prefix(self.state.path()).unwrap().display().to_string();
                lines.push(format!("{name} {mode:o} {}\n", fs::read_to_string(&path).unwrap()));
            }
        }
        lines.sort();
        lines.concat()
    }
}

#[tokio::test]
#[ignore = "needs root; run by make test"]
async fn a_task_reads_its_data_with_placeholders_replaced_until_it_is_gone() {
    let stage = stage();
    let files = stage.files(Arc::new(Two));
    stage.deliver(&files).await.unwrap();
    expect![[r#"
        files/web-1/0 440 hunter2
        files/web-1/1 440 1 hunter2
    "#]]
    .assert_eq(&stage.show());
    fs::create_dir(stage.state.path().join("files/web-2.new")).unwrap();
    files.keep(&[&stage.task.id].into());
    assert_eq!(stage.show().lines().count(), 2);
    assert!(!stage.state.path().join("files/web-2.new").exists(), "half a task of an earlier life");
    files.remove(&stage.task.id);
    assert_eq!(stage.show(), "");
}

/// No manager leads.
struct Away;

#[async_trait]
impl FileSource for Away {
    async fn files(&self, _task: &TaskId) -> Result<Vec<(FileReference, FileData)>, FilesError> {
        Err(FilesError::Away(Status::unavailable("no manager is known")))
    }
}

#[tokio::test]
#[ignore = "needs root; run by make test"]
async fn without_a_manager_a_task_keeps_what_it_has_and_a_new_one_waits() {
    let mut stage = stage();
    stage.deliver(&stage.files(Arc::new(Two))).await.unwrap();
    let files = stage.files(Arc::new(Away));
    stage.deliver(&files).await.unwrap();
    stage.task.id = TaskId::from_text("web-2");
    let error = stage.deliver(&files).await.unwrap_err();
    assert!(error.is_temporary());
    assert_eq!(
        error.to_string(),
        "the task's secrets and configs have not arrived: no manager is known"
    );
}

#[tokio::test]
async fn a_full_file_system_leaves_nothing_behind_and_is_told() {
    let stage = stage();
    let mut files = stage.files(Arc::new(Two));
    files.mount = |_| Err(io::ErrorKind::StorageFull.into());
    let error = stage.deliver(&files).await.unwrap_err();
    assert!(!error.is_temporary() && error.to_string().contains("cannot be written below /"));
}
