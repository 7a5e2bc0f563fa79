//! `swarmnet image`.

use std::path::Path;

use anyhow::{anyhow, bail, ensure};
use swarmnet_diagnostics::text::untrusted::plain;
use swarmnet_docker_client::objects::Service;
use swarmnet_docker_client::transport::escaped;
use swarmnet_model::name::{shell_word, short_list};
use swarmnet_model::service::image_name::{canonical, is_immutable};
use swarmnet_model::service::image_push::{
    ListedImage, PushProgress, PushRequest, PushState, ReleaseRequest,
};
use swarmnet_model::volume_move::size_text;

use super::api::{ask, ask_json, follow};
use crate::cli::ImageAction;
use crate::cli::output::{print_rows, stdout};

const UPDATE_HINT: &str = "Running tasks keep their image until they restart, or until: docker service update --force SERVICE";
const SHORT_ID_DIGITS: usize = 12;

pub(super) fn run(action: &ImageAction) -> anyhow::Result<()> {
    match action {
        ImageAction::Push { image, nodes, daemon } => {
            let before =
                if is_immutable(image) { Vec::new() } else { records(&daemon.socket, image)? };
            let states =
                push(&daemon.socket, &PushRequest { image: image.clone(), nodes: nodes.clone() })?;
            if !is_immutable(image) {
                print_next_steps(&daemon.socket, image, &before)?;
            }
            ensure!(!states.contains(&PushState::Down), "repeat the command when all nodes are up");
            let has_skipped =
                states.iter().any(|state| matches!(state, PushState::OtherPlatform { .. }));
            ensure!(
                nodes.is_empty() || !has_skipped,
                "build the image for the platform of the node"
            );
            Ok(())
        }
        ImageAction::Ls { query } => {
            let images: Vec<ListedImage> = ask(&query.daemon.socket, "GET /swarm/images", &[])?;
            let head = ["IMAGE", "ARCH", "CONTENT", "CURRENT", "SERVICES", "ROLLBACK OF", "NODES"];
            print_rows(query.format(), &images, &head, row)
        }
        ImageAction::Release { image, daemon } => {
            let before = records(&daemon.socket, image)?;
            let request = ReleaseRequest { image: image.clone() };
            ask_json::<()>(&daemon.socket, "POST /swarm/images/release", &request)?;
            for name in before.iter().filter(|row| row.is_current).flat_map(|row| &row.services) {
                writeln!(
                    stdout(),
                    "! Service {name} uses this tag: make sure that the registry has it."
                )?;
            }
            Ok(writeln!(stdout(), "Nodes pull {image} from its registry again.\n{UPDATE_HINT}")?)
        }
    }
}

/// Returns what the managers know about a tag, without asking the nodes for their copies.
fn records(socket: &Path, image: &str) -> anyhow::Result<Vec<ListedImage>> {
    ask(socket, &format!("GET /swarm/images?records-only=1&image={}", escaped(image)), &[])
}

/// Says what stands between a pushed tag and the services that name it.
fn print_next_steps(socket: &Path, image: &str, before: &[ListedImage]) -> anyhow::Result<()> {
    let listed = records(socket, image)?;
    for old in before.iter().filter(|old| old.is_current) {
        if !listed.iter().any(|row| row.is_current && row.pushed == old.pushed) {
            let tag = shell_word(image);
            writeln!(
                stdout(),
                "This replaces an earlier push. To undo it: docker tag {} {tag} && swarmnet image push {tag}",
                old.pushed.kept_name()
            )?;
        }
    }
    if !listed.iter().any(|row| row.is_current) {
        writeln!(
            stdout(),
            "! A registry can still override this tag. Push it again when a node has its architecture."
        )?;
    }
    writeln!(stdout(), "{UPDATE_HINT}")?;
    for name in listed.iter().filter(|row| !row.is_current).flat_map(|row| &row.services) {
        writeln!(stdout(), "! Service {name} still has an earlier image.")?;
    }
    for service in ask::<Vec<Service>>(socket, "GET /services", &[])? {
        if is_pinned(&service, image) {
            let name = &service.spec.name;
            writeln!(
                stdout(),
                "! Service {name} is pinned to a registry's digest. It needs: docker service update --image {} {name}",
                shell_word(image)
            )?;
        }
    }
    Ok(())
}

/// True if a service names this tag together with a digest.
fn is_pinned(service: &Service, image: &str) -> bool {
    let parts = service.spec.task_template.container_spec.image.split_once('@');
    parts.is_some_and(|(tag, _)| canonical(tag) == canonical(image))
}

fn row(image: &ListedImage) -> Vec<String> {
    let list = |names: &[String]| if names.is_empty() { "-".to_owned() } else { short_list(names) };
    let mut nodes = list(&image.nodes);
    if !image.unreachable_nodes.is_empty() {
        nodes += &format!(" (no answer from {})", list(&image.unreachable_nodes));
    }
    vec![
        image.pushed.image.clone(),
        plain(&image.pushed.architecture),
        image.pushed.content.chars().take(SHORT_ID_DIGITS).collect(),
        if image.is_current { "yes" } else { "no" }.to_owned(),
        list(&image.services),
        list(&image.rollbacks),
        plain(&nodes),
    ]
}

/// Prints the progress, and returns the result of each node. A failed transfer is an error.
pub(super) fn push(socket: &Path, request: &PushRequest) -> anyhow::Result<Vec<PushState>> {
    let mut states = Vec::new();
    for line in follow(socket, "POST /swarm/images/push", request)? {
        let PushProgress::Node { name, state } = line? else {
            let has_failed = states.iter().any(|state| matches!(state, PushState::Failed(_)));
            ensure!(
                !has_failed,
                "{} has not reached all nodes: `swarmnet image ls` shows what new tasks run",
                request.image
            );
            return Ok(states);
        };
        // The cause becomes text, because a closed pipe is a failure here, unlike in other commands.
        writeln!(stdout(), "{}", plain(&format!("{name}: {}", state_text(&state))))
            .map_err(|error| anyhow!("the push may be incomplete: {error}"))?;
        if !matches!(state, PushState::Sending { .. }) {
            states.push(state);
        }
    }
    bail!("the connection to the daemon was lost: repeat the command")
}

fn state_text(state: &PushState) -> String {
    match state {
        PushState::Sending { bytes } => format!("{} sent", size_text(*bytes)),
        PushState::Loaded { bytes } => format!("loaded ({})", size_text(*bytes)),
        PushState::Present => "already has the image".to_owned(),
        PushState::Down => "skipped, because the node is down".to_owned(),
        PushState::OtherPlatform { node, image } => {
            format!("skipped, because the node is {node} and the image is for {image}")
        }
        PushState::Failed(error) => format!("failed: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_pushed_tag_with_a_digest_counts_as_pinned() {
        for (image, expected) in
            [("web:latest@sha256:ab", true), ("web:2@sha256:ab", false), ("web", false)]
        {
            let spec = json!({"TaskTemplate": {"ContainerSpec": {"Image": image}}});
            let service: Service =
                serde_json::from_value(json!({"ID": "s1", "Spec": spec})).unwrap();
            assert_eq!(is_pinned(&service, "web"), expected, "{image}");
        }
    }
}
