//! What export and import promise beyond the laws.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use swarmnet_docker_client::objects::MountPoint;
use swarmnet_model::NodeState;
use swarmnet_model::feature::Level;
use swarmnet_model::volume_move::{
    END_OF_ARCHIVE, ExportRequest, FRAME_BYTES_MAX, ImportRequest, VolumeCommand, VolumeFacts,
};
use swarmnet_volumes::coordinator::{self, Nodes as _};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, duplex};
use tokio::time::advance;

use crate::clock::TICK;
use crate::cluster::Cluster;
use crate::database::{VOLUME, rows_in_archive};
use crate::host::mount;
use crate::operator::{receive, stack_file, stopping_export};

/// Gives the task on n1 an anonymous volume without files, and returns its directory.
fn add_anonymous_volume(cluster: &Cluster, path: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let source = directory.path().to_str().unwrap().to_owned();
    cluster.hosts["n1"].state().anonymous =
        Some(MountPoint { source, ..mount(&"a".repeat(64), path) });
    fs::create_dir(directory.path().join("mount-point")).unwrap();
    directory
}

#[track_caller]
fn assert_fails_with<T>(outcome: anyhow::Result<T>, text: &str) {
    let error = outcome.map(drop).unwrap_err().to_string();
    assert!(error.contains(text), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_task_with_files_in_an_anonymous_volume_restarts_only_where_it_keeps_them() {
    let cluster = Cluster::with_database(None).await;
    let directory = add_anonymous_volume(&cluster, "/database");
    fs::write(directory.path().join("table"), "rows").unwrap();
    let archive = cluster.export().await.unwrap();
    cluster.replace("n1", &archive).await.unwrap();

    cluster.clients().rows_at_stops.clear();
    assert_fails_with(cluster.move_to("n2").await, "at /database, which a move would lose");
    assert_fails_with(cluster.replace("n2", &archive).await, "import on its own node");
    cluster.hosts["n1"].state().level = Some(Level::MINIMUM);
    cluster.settle().await;
    let forced = ExportRequest { force: true, ..stopping_export() };
    assert_fails_with(cluster.export_with(forced).await, "upgrade swarmnet on that node");
    assert_fails_with(cluster.replace("n1", &archive).await, "upgrade swarmnet on that node");
    cluster.settle().await;
    assert!(cluster.clients().rows_at_stops.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_volume_with_a_hidden_part_is_neither_exported_nor_replaced() {
    let cluster = Cluster::with_database(None).await;
    let directory = add_anonymous_volume(&cluster, "/data/db");
    let archive = cluster.export().await.unwrap();

    fs::write(directory.path().join("table"), "rows").unwrap();
    cluster.clients().rows_at_stops.clear();
    for stop in [true, false] {
        let request = ExportRequest { stop, ..stopping_export() };
        assert_fails_with(cluster.export_with(request).await, "at /data/db, which hides");
    }
    assert_fails_with(cluster.replace("n1", &archive).await, "at /data/db, which would hide");
    cluster.settle().await;
    assert!(cluster.clients().rows_at_stops.is_empty());
    cluster.export_with(ExportRequest { force: true, ..stopping_export() }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn an_export_beside_a_writer_fails_and_leaves_a_truncated_archive() {
    let cluster = Cluster::with_database(None).await;
    let request = ExportRequest { stop: false, ..stopping_export() };
    let (mut client, server) = duplex(FRAME_BYTES_MAX);
    let command =
        coordinator::export(cluster.swarm(), request.clone(), cluster.node_of("n1"), server);
    let mut frames = Vec::new();
    let consumer = client.read_to_end(&mut frames);
    cluster.run(async { Ok(tokio::join!(command, consumer).1?) }).await.unwrap();

    let mut rest = frames.as_slice();
    let mut archive = Vec::new();
    let outcome = loop {
        match coordinator::Frame::read(&mut rest).await.unwrap() {
            coordinator::Frame::Data(data) => archive.extend(data),
            coordinator::Frame::Note(text) => panic!("{text}"),
            coordinator::Frame::Last(outcome) => break outcome,
        }
    };
    assert_fails_with(outcome.map_err(anyhow::Error::msg), r#""rows" changed during the export"#);
    let target = tempfile::tempdir().unwrap();
    tar::Archive::new(archive.as_slice()).unpack(target.path()).unwrap_err();

    cluster.export_with(ExportRequest { force: true, ..request }).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_bad_archive_or_target_stops_nothing() {
    let cluster = Cluster::with_database(Some("n1")).await;
    let archive = cluster.export().await.unwrap();
    cluster.clients().rows_at_stops.clear();
    let mut mistyped = tar::Builder::new(Vec::new());
    mistyped.append_dir("var/data", tempfile::tempdir().unwrap()).unwrap();
    for bad in [
        &END_OF_ARCHIVE,
        mistyped.into_inner().unwrap().as_slice(),
        &archive[..archive.len() - END_OF_ARCHIVE.len()],
    ] {
        cluster.send_archive("n1", bad, true).await.unwrap_err();
    }
    let error = cluster.replace("n2", &archive).await.unwrap_err().to_string();
    assert!(error.starts_with("the constraints of service db exclude n2"), "{error}");
    cluster.settle().await;
    assert!(cluster.clients().rows_at_stops.is_empty());
    assert_eq!(cluster.hosts["n1"].volume_names(), [VOLUME]);
}

#[tokio::test(start_paused = true)]
async fn an_export_does_not_stop_a_task_that_could_not_start_again() {
    let cluster = Cluster::with_database(Some("n1")).await;
    cluster.move_to("n2").await.unwrap();
    cluster.deploy(stack_file(1, Some("n1")));
    cluster.settle().await;
    let error = cluster.export().await.unwrap_err().to_string();
    assert!(error.contains("its constraints exclude n2"), "{error}");
    cluster.settle().await;
    assert_eq!(cluster.writer(), Some("n2"));
}

#[tokio::test(start_paused = true)]
async fn an_import_takes_the_writer_along_and_names_the_outdated_copy() {
    for is_lost in [false, true] {
        let cluster = Cluster::with_database(None).await;
        let archive = cluster.export().await.unwrap();
        if is_lost {
            cluster.lose("n1");
            cluster.settle().await;
        }
        cluster.replace("n2", &archive).await.unwrap();
        assert_eq!(*cluster.notes.lock().unwrap(), ["the copy of data on n1 is now outdated"]);
        cluster.settle().await;
        assert_eq!(cluster.writer(), Some("n2"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_writer_runs_again_while_the_consumer_of_an_export_pauses() {
    assert_eq!(writer_while_the_consumer_pauses(stopping_export()).await, Some("n1"));
}

#[tokio::test(start_paused = true)]
async fn without_a_spool_the_writer_waits_for_the_consumer() {
    let request = ExportRequest { no_spool: true, ..stopping_export() };
    assert_eq!(writer_while_the_consumer_pauses(request).await, None);
}

async fn writer_while_the_consumer_pauses(request: ExportRequest) -> Option<&'static str> {
    /// More than all buffers between the node and the consumer hold.
    const FILE_BYTES: usize = 4 << 20;
    const PAUSE_TICKS: usize = 40;
    let cluster = Cluster::with_database(None).await;
    fs::write(cluster.hosts["n1"].mountpoint(VOLUME).join("large"), vec![1; FILE_BYTES]).unwrap();
    let (mut client, server) = duplex(FRAME_BYTES_MAX);
    let command = coordinator::export(cluster.swarm(), request, cluster.node_of("n1"), server);
    let consumer = async {
        let coordinator::Frame::Data(mut archive) = coordinator::Frame::read(&mut client).await?
        else {
            panic!("the export has failed")
        };
        for _ in 0..PAUSE_TICKS {
            advance(TICK).await;
        }
        let writer = cluster.writer();
        archive.extend(receive(&cluster, client).await?);
        Ok((archive, writer))
    };
    let (archive, writer) = cluster.run(async { tokio::join!(command, consumer).1 }).await.unwrap();
    assert!(cluster.clients().rows_at_stops.contains(&rows_in_archive(&archive)));
    writer
}

#[tokio::test(start_paused = true)]
async fn a_prune_keeps_the_rows_that_an_imported_backup_lacks() {
    let cluster = Cluster::with_database(None).await;
    let archive = cluster.export().await.unwrap();
    cluster.replace("n2", &archive).await.unwrap();
    cluster.settle().await;
    cluster.prune().await.unwrap_err();
    assert_eq!(cluster.hosts["n1"].volume_names(), [VOLUME]);
}

#[tokio::test(start_paused = true)]
async fn an_archive_without_the_top_directory_keeps_its_mode() {
    let cluster = Cluster::with_database(None).await;
    let volume = cluster.hosts["n1"].mountpoint(VOLUME);
    fs::set_permissions(&volume, fs::Permissions::from_mode(0o700)).unwrap();
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_path_with_name(volume.join("rows"), "rows").unwrap();
    cluster.replace("n1", &archive.into_inner().unwrap()).await.unwrap();
    assert_eq!(volume.metadata().unwrap().permissions().mode() & 0o777, 0o700);
}

#[tokio::test(start_paused = true)]
async fn an_export_refuses_a_volume_whose_data_is_missing() {
    let cluster = Cluster::with_database(None).await;
    let before_the_move = cluster.tables();
    cluster.move_to("n2").await.unwrap();
    cluster.restore(&before_the_move, crate::cluster::HOSTS).await;
    cluster.settle().await;
    assert_eq!(cluster.writer(), Some("n2"));
    cluster.clients().rows_at_stops.clear();
    for (stop, from) in [(true, None), (false, None), (true, Some("n2".to_owned()))] {
        let request = ExportRequest { stop, from, ..stopping_export() };
        let error = cluster.export_with(request).await.map(drop).unwrap_err().to_string();
        assert!(error.starts_with("the data of volume data may be missing"), "{error}");
    }
    assert!(cluster.clients().rows_at_stops.is_empty());
    cluster.export_with(ExportRequest { force: true, ..stopping_export() }).await.unwrap();
    cluster.accept("n2").await.unwrap();
    cluster.export().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_standalone_reader_on_the_target_is_refused_before_anything_stops() {
    for target in ["n1", "n2"] {
        let cluster = Cluster::with_database(None).await;
        let archive = cluster.export().await.unwrap();
        fs::create_dir_all(cluster.hosts[target].mountpoint(VOLUME)).unwrap();
        cluster.hosts[target].state().has_reader = true;
        cluster.clients().rows_at_stops.clear();
        // The second archive shows that the refusal comes before the archive is read.
        for archive in [archive.as_slice(), b"not an archive"] {
            let error = cluster.send_archive(target, archive, true).await.unwrap_err();
            let expected = format!("container reader uses volume data on {target}: stop it first");
            assert_eq!(error.to_string(), expected);
        }
        cluster.settle().await;
        assert!(cluster.clients().rows_at_stops.is_empty());
        // A reader does not disturb commands that leave its copy in place.
        cluster.export().await.unwrap();
        cluster.move_to("n3").await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_keeps_a_share_of_its_disk_from_the_spool() {
    let cluster = Cluster::with_database(None).await;
    let inspect = VolumeCommand::Inspect {
        volumes: vec![VOLUME.to_owned()],
        skips_files: true,
        flushes: false,
    };
    let mut answer = cluster.command(&cluster.node_of("n1"), inspect).await.unwrap();
    let facts: VolumeFacts = serde_json::from_value(answer[VOLUME].take()).unwrap();
    let disk = nix::sys::statvfs::statvfs(&cluster.hosts["n1"].mountpoint(VOLUME)).unwrap();
    // Half of the reserve is the tolerance for other users of the disk.
    let spare_blocks = disk.blocks_available().saturating_sub(disk.blocks() / 20);
    assert!(facts.spare_bytes <= spare_blocks * disk.fragment_size(), "{facts:?}");
}

#[tokio::test(start_paused = true)]
async fn a_name_of_several_nodes_means_the_only_ready_one() {
    let cluster = Cluster::with_database(None).await;
    let archive = cluster.export().await.unwrap();
    let old = cluster.node_of("n2");
    cluster.join("n2");
    let new = cluster.node_of("n2");
    let error = cluster.replace("n2", &archive).await.unwrap_err().to_string();
    let expected = format!("node n2 is ambiguous (2 matches found): {old} (ready), {new} (ready)");
    assert_eq!(error, expected);

    cluster.set_status(&old, NodeState::Down, None);
    let tables = cluster.tables();
    let request = ImportRequest { volume: VOLUME.into(), node: "n2".into(), ..Default::default() };
    assert_eq!(coordinator::import_target(&tables, &request).unwrap(), new);
    let request = ExportRequest { from: Some("n2".to_owned()), ..stopping_export() };
    assert_eq!(coordinator::export_source(&tables, &request).unwrap(), new);
    // The prefix of two ids is not a name.
    let request = ExportRequest { from: Some("n2at".to_owned()), ..stopping_export() };
    coordinator::export_source(&tables, &request).unwrap_err();
    cluster.move_to("n2").await.unwrap();
}
