//! swarmnet's own routes: those of the `swarmnet` command below `/swarm`, and the web UI below `/ui`.

mod bundle;
mod evidence;
mod health;
pub(crate) mod images;
mod policy;
mod projects;
mod reports;
mod stack_check;
mod swarm;
pub(crate) mod task_streams;
mod trace;
mod volumes;
pub(crate) mod web_ui;

use crate::app::Exchange;
use crate::error::ApiError;
use crate::remote_access::check_swarm_data;
use crate::reply::Answer;

const GET: &str = "GET";
const POST: &str = "POST";

/// Answers the requests below `/swarm` that are not part of Docker's API.
pub(crate) async fn answer(x: Exchange, segments: &[&str]) -> Answer {
    if let ["swarm", "backup" | "bundle" | "flows" | "look" | "stats" | "trace"] = segments {
        check_swarm_data(&x)?;
    }
    let method = x.request.method().clone();
    match (method.as_str(), segments) {
        (POST, ["swarm", "backup"]) => swarm::backup(x).await,
        (POST, ["swarm", "restore"]) => swarm::restore(x).await,
        (POST, ["swarm", "connectivity"]) => swarm::test_connectivity(x).await,
        (GET, ["swarm", "constraints"]) => projects::matching_nodes(x).await,
        (POST, ["swarm", "health"]) => health::answer(x).await,
        (POST, ["swarm", "verify"]) => swarm::verify(x).await,
        (POST, ["swarm", "port", "take"]) => swarm::take_port(x).await,
        (POST, ["swarm", "port", "hand-over"]) => swarm::hand_over(x).await,
        (POST, ["swarm", "port", "connect"]) => task_streams::forward::answer(x).await,
        (POST, ["swarm", "capture"]) => task_streams::capture::answer(x).await,
        (POST, ["swarm", "task-stream"]) => task_streams::node::answer(x).await,
        (POST, ["swarm", "task-connection"]) => task_streams::node::answer_framed(x).await,
        (GET, ["swarm", "history"]) => reports::history(x).await,
        (GET, ["swarm", "jobs"]) => reports::jobs(x).await,
        (GET, ["swarm", "stats"]) => reports::stats(x).await,
        (GET, ["swarm", "images"]) => images::copies::list(x).await,
        (POST, ["swarm", "images", "push"]) => images::push::push(x).await,
        (POST, ["swarm", "images", "release"]) => images::release(x).await,
        (POST, ["swarm", "images", "fetch"]) => images::fetch::answer(x).await,
        (POST, ["swarm", "images", "adopt"]) => images::node::answer_adopt(x).await,
        (POST, ["swarm", "images", "find"]) => images::node::answer_find(x).await,
        (POST, ["swarm", "images", "keep"]) => images::node::answer_keep(x).await,
        (POST, ["swarm", "projects", name, "inventory"]) => projects::inventory(x, name).await,
        (POST, ["swarm", "projects", "retire"]) => projects::retire(x).await,
        (POST, ["swarm", "projects", "check"]) => stack_check::answer(x).await,
        (GET, ["swarm", "flows"]) => policy::flows(x).await,
        (POST, ["swarm", "bans"]) => policy::bans(x).await,
        (GET, ["swarm", "policy"]) => policy::list(x).await,
        (POST, ["swarm", "policy", "set"]) => policy::set(x).await,
        (POST, ["swarm", "policy", "suggest"]) => policy::suggest(x).await,
        (POST, ["swarm", "look"]) => trace::query(x).await,
        (POST, ["swarm", "trace"]) => trace::trace(x).await,
        (POST, ["swarm", "bundle"]) => bundle::answer(x).await,
        (GET, ["swarm", "volumes"]) => volumes::list(x).await,
        (POST, ["swarm", "volumes", "move"]) => volumes::move_volumes(x).await,
        (POST, ["swarm", "volumes", "accept"]) => volumes::accept_loss(x).await,
        (POST, ["swarm", "volumes", "choose"]) => volumes::choose(x).await,
        (GET, ["swarm", "volumes", "prune"]) => volumes::list_stale(x).await,
        (POST, ["swarm", "volumes", "prune"]) => volumes::prune(x).await,
        (POST, ["swarm", "volumes", "export"]) => volumes::export(x).await,
        (POST, ["swarm", "volumes", "import"]) => volumes::import(x).await,
        (POST, ["swarm", "volumes", "order"]) => volumes::answer_command(x).await,
        (POST, ["swarm", "volumes", "pass"]) => volumes::answer_pass(x).await,
        _ => Err(ApiError::page_not_found()),
    }
}
