//! Pure: the stored forms of reason codes.
//!
//! The texts below imply their reasons. Any other reason is stored after the message: `pending task scheduling [ambiguous-volume]`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::node::NodeStatus;
use crate::reason::{NodeReason, TaskReason};
use crate::service::image_name::is_sha256;
use crate::task::TaskStatus;

const TASK_CODES: [(TaskReason, &str); 12] = [
    (TaskReason::AwaitsListener, " [awaits-listener]"),
    (TaskReason::Enforced, " [enforced]"),
    (TaskReason::Interrupted, " [interrupted]"),
    (TaskReason::EngineAway, " [engine-away]"),
    (TaskReason::Unhealthy, " [unhealthy]"),
    (TaskReason::ImageUnavailable, " [image-unavailable]"),
    (TaskReason::NoSuitableNode, " [no-suitable-node]"),
    (TaskReason::WaitsForVolume, " [waits-for-volume]"),
    (TaskReason::AmbiguousVolume, " [ambiguous-volume]"),
    (TaskReason::WaitsForService, " [waits-for-service]"),
    (TaskReason::AwaitedJobFailed, " [awaited-job-failed]"),
    (TaskReason::NodeLost, " [node-lost]"),
];

const NODE_CODES: [(NodeReason, &str); 7] = [
    (NodeReason::Left, " [left]"),
    (NodeReason::Moving, " [moving]"),
    (NodeReason::LeftOut, " [left-out]"),
    (NodeReason::Overdue, " [overdue]"),
    (NodeReason::Silent, " [silent]"),
    (NodeReason::Restored, " [restored]"),
    (NodeReason::Awaited, " [awaited]"),
];

/// Stands before the code, which the previous release expects at the end.
const REACHED_MARK: &str = " [reached]";
const DIGEST_MARK: &str = " [image ";

/// Parts of the engine's errors for an image that cannot be pulled.
const IMAGE_ERRORS: [&str; 4] =
    ["No such image", "pull access denied", "manifest unknown", "no matching manifest"];

fn task_reason_of_texts(message: &str, err: Option<&str>) -> Option<TaskReason> {
    if message == "task rejected by constraint enforcer" {
        return Some(TaskReason::Enforced);
    }
    Some(match err? {
        "the Docker Engine or its host was stopped" => TaskReason::Interrupted,
        "the Docker Engine does not answer" => TaskReason::EngineAway,
        "dockerexec: unhealthy container" => TaskReason::Unhealthy,
        err if err.starts_with("no suitable node (local volume ") => TaskReason::WaitsForVolume,
        err if err.starts_with("no suitable node") => TaskReason::NoSuitableNode,
        err if err.starts_with("waits for service ") => TaskReason::WaitsForService,
        err if message == "preparing" && IMAGE_ERRORS.iter().any(|part| err.contains(part)) => {
            TaskReason::ImageUnavailable
        }
        _ => return None,
    })
}

fn node_reason_of_text(message: &str) -> Option<NodeReason> {
    match message {
        "node left the swarm" => Some(NodeReason::Left),
        "it has not moved over from Docker Swarm yet" => Some(NodeReason::Moving),
        "it was left out of the move from Docker Swarm" => Some(NodeReason::LeftOut),
        "Node moved to \"unknown\" state due to leadership change in cluster" => {
            Some(NodeReason::Awaited)
        }
        _ => None,
    }
}

/// Returns the stored message of a task's status.
pub fn fold_task_reason(message: &str, err: Option<&str>, reason: Option<TaskReason>) -> String {
    with_code(message, reason.filter(|_| reason != task_reason_of_texts(message, err)), &TASK_CODES)
}

/// Sets the reason and the image digest of a status that has a stored message.
pub fn unfold_task_reason(status: &mut TaskStatus) {
    let coded = take_code(&mut status.message, &TASK_CODES);
    // Nothing that looks like a stored field may remain, or the next reading would differ.
    while let Some(digest) = take_digest(&mut status.message) {
        status.image_digest.get_or_insert(digest);
        take_code(&mut status.message, &TASK_CODES);
    }
    status.reason = coded.or_else(|| task_reason_of_texts(&status.message, status.err.as_deref()));
}

fn take_digest(message: &mut String) -> Option<String> {
    let (text, digest) = message.strip_suffix(']')?.rsplit_once(DIGEST_MARK)?;
    let digest = is_sha256(digest).then(|| digest.to_owned())?;
    message.truncate(text.len());
    Some(digest)
}

fn with_code<R: Copy + PartialEq>(message: &str, reason: Option<R>, codes: &[(R, &str)]) -> String {
    let code = codes.iter().find(|(known, _)| Some(*known) == reason);
    format!("{message}{}", code.map_or("", |(_, code)| code))
}

/// Removes the codes from a message, and returns the last. A code of a later version stays.
fn take_code<R: Copy>(message: &mut String, codes: &[(R, &str)]) -> Option<R> {
    let mut last = None;
    while let Some((reason, code)) = codes.iter().find(|(_, code)| message.ends_with(code)) {
        message.truncate(message.len() - code.len());
        last.get_or_insert(*reason);
    }
    last
}

impl Serialize for TaskStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if self.reason.is_none() && self.image_digest.is_none() {
            return Self::serialize(self, serializer);
        }
        // The code comes last, where decoding looks for it.
        let message = match &self.image_digest {
            Some(digest) => format!("{}{DIGEST_MARK}{digest}]", self.message),
            None => self.message.clone(),
        };
        let message = fold_task_reason(&message, self.err.as_deref(), self.reason);
        Self::serialize(&Self { message, ..self.clone() }, serializer)
    }
}

impl<'de> Deserialize<'de> for TaskStatus {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut status = Self::deserialize(deserializer)?;
        let plain = status.reason;
        unfold_task_reason(&mut status);
        status.reason = plain.or(status.reason);
        Ok(status)
    }
}

impl Serialize for NodeStatus {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let reason = self.reason.filter(|_| self.reason != node_reason_of_text(&self.message));
        let mark = if self.is_reached { REACHED_MARK } else { "" };
        let message = with_code(&format!("{}{mark}", self.message), reason, &NODE_CODES);
        Self::serialize(&Self { message, ..*self }, serializer)
    }
}

impl<'de> Deserialize<'de> for NodeStatus {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut status = Self::deserialize(deserializer)?;
        let coded = take_code(&mut status.message, &NODE_CODES);
        status.is_reached = take_code(&mut status.message, &[((), REACHED_MARK)]).is_some();
        status.reason = status.reason.or(coded).or_else(|| node_reason_of_text(&status.message));
        Ok(status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reached_node_is_marked_in_the_message_before_the_code() {
        let mut status =
            NodeStatus::new(crate::NodeState::Unknown, "message", [10, 0, 0, 1].into());
        status.reason = Some(NodeReason::Silent);
        status.is_reached = true;
        let stored = serde_json::to_value(&status).unwrap();
        assert_eq!(stored["message"], "message [reached] [silent]");
        assert_eq!(serde_json::from_value::<NodeStatus>(stored).unwrap(), status);
    }

    #[test]
    fn an_image_digest_is_stored_in_the_message_before_the_code() {
        let digest = format!("sha256:{}", "a".repeat(64));
        let mut status = TaskStatus::new(crate::Timestamp(1), crate::TaskState::Failed, "started");
        status.image_digest = Some(digest.clone());
        status.reason = Some(TaskReason::Unhealthy);
        let stored = serde_json::to_value(&status).unwrap();
        assert_eq!(stored["message"], format!("started [image {digest}] [unhealthy]"));
        assert_eq!(serde_json::from_value::<TaskStatus>(stored).unwrap(), status);
    }
}
