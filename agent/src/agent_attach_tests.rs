//! Standalone containers: the desk and the follower with managers that the test plays.

use std::path::PathBuf;

use swarmnet_model::task::container::DnsConfig;
use swarmnet_model::view::Backend;

use super::*;
use crate::engine::StandaloneContainer;
use crate::etc_files::{ContainerFiles, FileKind};

const SHORT: &str = "0123456789ab";
const ENGINE_NETWORK: &str = "front.net";

fn request(id: &str) -> AttachRequest {
    let wanted = WantedAttachment {
        network: "net".to_owned(),
        address: None,
        aliases: vec!["cache".to_owned()],
        address6: None,
    };
    AttachRequest {
        id: TaskId::from_text(id),
        name: "c1".to_owned(),
        networks: vec![wanted],
        gateway: false,
        ports_bridge: false,
        has_net_admin: false,
        dns: DnsConfig::default(),
    }
}

fn known(id: &str, reported: bool) -> (ItemKey, Item) {
    let mut attachment = attachment(&request(id).networks[0]);
    attachment.aliases.extend(reported.then(|| SHORT.to_owned()));
    let backend = Backend {
        task_name: "c1".to_owned(),
        attachments: vec![attachment],
        ..testing::backend(id, "n1")
    };
    testing::keyed(backend)
}

fn container() -> StandaloneContainer {
    StandaloneContainer {
        id: SHORT.repeat(5),
        name: "c1".to_owned(),
        running: true,
        endpoints: vec![(ENGINE_NETWORK.to_owned(), [10, 0, 1, 5].into())],
        is_on_ports_bridge: false,
    }
}

async fn asked(manager: &Manager, what: &str, is: impl Fn(&AttachCall) -> bool) {
    hears(&manager.0.asked, what, |all| all.iter().any(&is)).await;
}

fn is_detach(call: &AttachCall) -> bool {
    matches!(call, AttachCall::Detach { .. })
}

/// Attaches container `a`, and tells the node of it as the managers do.
async fn attached(
    stage: &Stage,
    agent: &Agent,
    messages: &Messages,
    reported: bool,
) -> AttachedNetworks {
    let wanted = request("a");
    let tell = async {
        asked(&stage.managers[1], "attach", |c| matches!(c, AttachCall::Attach { .. })).await;
        let update = increment(2, vec![known("a", reported)]);
        messages.send(message("s", &update)).await.unwrap();
    };
    let (attached, ()) = tokio::join!(agent.attach(&wanted), tell);
    attached.unwrap()
}

#[tokio::test]
async fn an_attachment_is_answered_when_the_node_knows_it_and_reported_once_its_container_is_there()
{
    let stage = stage();
    let agent = stage.agent();
    let messages = stage.managers[1].session(0).await;
    messages.send(message("s", &full(1, vec![network()]))).await.unwrap();
    agent.ready().await;
    let attached = attached(&stage, &agent, &messages, false).await;
    assert!(stage.engine.show().contains("network net"), "the engine network is there");
    stage.engine.put_standalone(container());
    drop(attached);
    asked(
        &stage.managers[1],
        "report",
        |call| matches!(call, AttachCall::Report { name, running: true, .. } if name == "c1"),
    )
    .await;
    let told = stage.managers[1].0.asked.borrow().clone();
    assert!(!told.iter().any(is_detach), "{told:?}");
    agent.stop().await;
}

#[tokio::test]
async fn the_resolv_conf_of_a_container_stays_until_no_container_mounts_the_file() {
    let stage = stage();
    let files = ContainerFiles::of(FileKind::ResolvOfContainers, stage.directory.path()).unwrap();
    let [left, stopped] = ["left", "stopped"].map(|id| files.write_once(id, String::new).unwrap());
    stage.engine.mount(stopped.clone());
    let agent = stage.agent();
    let messages = stage.managers[1].session(0).await;
    messages.send(message("s", &full(1, vec![network()]))).await.unwrap();
    agent.ready().await;
    let attached = attached(&stage, &agent, &messages, false).await;
    let own = PathBuf::from(&attached.resolv_conf);
    assert_eq!(own, files.path("a"));
    while left.exists() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(own.exists() && stopped.exists());
    agent.stop().await;
}

#[tokio::test]
async fn a_container_that_is_gone_gives_its_addresses_back() {
    let stage = stage();
    let agent = stage.agent();
    let messages = stage.managers[1].session(0).await;
    let items = vec![network(), known("a", true)];
    messages.send(message("s", &full(1, items))).await.unwrap();
    asked(&stage.managers[1], "detach", is_detach).await;
    agent.stop().await;
}

#[tokio::test]
async fn a_container_that_is_connected_while_the_engine_lists_containers_stays_connected() {
    let stage = stage();
    let agent = stage.agent();
    let messages = stage.managers[1].session(0).await;
    messages.send(message("s", &full(1, vec![network()]))).await.unwrap();
    agent.ready().await;
    let barrier = stage.engine.slow_list();
    let attached = attached(&stage, &agent, &messages, true).await;
    barrier.wait().await;
    stage.engine.put_standalone(StandaloneContainer { name: "c2".to_owned(), ..container() });
    drop(attached);
    barrier.wait().await;
    let renamed = |c: &AttachCall| matches!(c, AttachCall::Report { name, .. } if name == "c2");
    asked(&stage.managers[1], "report", renamed).await;
    let told = stage.managers[1].0.asked.borrow().clone();
    assert!(!told.iter().any(is_detach), "{told:?}");
    agent.stop().await;
}

#[tokio::test]
async fn leaving_takes_plain_containers_off_our_networks() {
    let stage = stage();
    let agent = stage.agent();
    let messages = stage.managers[1].session(0).await;
    let items = vec![network(), known("a", true), assigned(DesiredState::Running)];
    stage.engine.put_standalone(StandaloneContainer {
        endpoints: vec![
            (ENGINE_NETWORK.to_owned(), [10, 0, 1, 5].into()),
            ("net".to_owned(), [10, 0, 1, 6].into()),
        ],
        ..container()
    });
    messages.send(message("s", &full(1, items))).await.unwrap();
    stage.managers[1].reaches(&TaskId::from_text("web-1"), TaskState::Running).await;
    agent.leave(Duration::from_secs(60)).await.unwrap();
    assert!(stage.engine.take_log().contains(&format!("disconnect {} id-net", SHORT.repeat(5))));
    assert!(!stage.engine.show().contains("network net"));
}
