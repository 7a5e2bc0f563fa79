//! Lines and questions of `swarmnet move`.

use std::io::{Write, stdin, stdout};

use anyhow::ensure;
use swarmnet_model::docker_swarm::Obstacle;

/// Prints the obstacles with their remedies.
///
/// # Errors
/// There are obstacles.
pub(super) fn refuse(obstacles: &[Obstacle]) -> anyhow::Result<()> {
    for Obstacle { problem, remedy } in obstacles {
        println!("✗ {problem}\n    to do: {remedy}");
    }
    ensure!(obstacles.is_empty(), "the swarm cannot move yet; Docker Swarm runs as before");
    Ok(())
}

/// Asks a question, unless `yes` is set.
///
/// # Errors
/// Any answer but yes.
pub(super) fn confirm(question: &str, yes: bool) -> anyhow::Result<()> {
    if yes {
        return Ok(());
    }
    print!("{question} [y/N] ");
    stdout().flush()?;
    let mut answer = String::new();
    stdin().read_line(&mut answer)?;
    let agrees = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
    ensure!(agrees, "stopped, because the answer was not yes (--yes skips the question)");
    Ok(())
}

/// Returns `1 server` or `3 servers`.
pub(super) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
