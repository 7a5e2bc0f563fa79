//! A project whose only service has data in every kind of mount that outlasts a container.

use super::Project;
use super::images::shell;
use crate::lab::Lab;

/// The service fails as long as `bound/broken` exists, and records that in the file.
pub(super) const FILE: &str = r#"
name: shop
services:
  store:
    image: registry:5000/store:live
    command: sh -c 'test -e /bound/broken || exec httpd -f -h /named; echo failed >/bound/broken; false'
    stop_signal: KILL
    restart: always
    environment: {RELEASE: "${RELEASE:-1}"}
    ports: ["8090:80"]
    volumes: ["named:/named", "./bound:/bound", "/anonymous"]
volumes: {named: {}}
"#;
/// The service's container under Compose.
pub(super) const CONTAINER: &str = "shop-store-1";
pub(super) const TASK: &str = "shop_store.1";
const IMAGE: &str = "registry:5000/store:live";
const MOUNTS: &str = "named bound anonymous declared";

/// Moves the tag on a host and in the registry. The image has `/version`, and declares the volume `/declared`.
pub(super) fn publish_image(lab: &Lab, host: &str, version: &str) {
    let script = format!(
        "docker run --name draft --network none busybox sh -c 'echo {version} >/version'
        docker commit --change 'VOLUME /declared' draft {IMAGE}; docker rm draft; docker push {IMAGE}"
    );
    shell(lab, host, &script);
}

/// Writes the name of each mount into its file `data`.
pub(super) fn write_data(project: &Project<'_>, container: &str) {
    let script = format!("for mount in {MOUNTS}; do echo $mount >/$mount/data; done");
    project.run(&format!("docker exec {container} sh -ec '{script}'"));
}

#[track_caller]
pub(super) fn assert_data(project: &Project<'_>, container: &str) {
    let script = format!("for mount in {MOUNTS}; do cat /$mount/data; done | xargs");
    assert_eq!(project.run(&format!("docker exec {container} sh -c '{script}'")).trim(), MOUNTS);
}
