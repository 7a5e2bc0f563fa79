//! Pure: errors for requests that the node cannot serve in its current state; the texts are
//! Docker's.

use swarmnet_model::{CallError, Code};

fn unavailable(text: &str) -> CallError {
    CallError::api(Code::Unavailable, text)
}

pub(crate) fn already_in_a_swarm() -> CallError {
    unavailable(
        "This node is already part of a swarm. Use \"docker swarm leave\" to leave this swarm \
         and join another one.",
    )
}

pub(crate) fn not_in_a_swarm() -> CallError {
    unavailable("This node is not part of a swarm")
}

/// Error for a manager call on a node outside a swarm.
pub(crate) fn no_swarm() -> CallError {
    unavailable(
        "This node is not a swarm manager. Use \"docker swarm init\" or \"docker swarm join\" to \
         connect this node to swarm and try again.",
    )
}

/// Error for a manager call on a worker.
pub(crate) fn worker() -> CallError {
    unavailable(
        "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster \
         state. Please run this command on a manager node or promote the current node to a \
         manager.",
    )
}

/// Error for `--force-new-cluster` on a node without a manager.
pub(crate) fn no_manager_to_go_on() -> CallError {
    unavailable("This node is not participating as a Swarm manager")
}

/// Error for `--force-new-cluster` while a majority exists: data that only other managers have
/// would be lost.
pub(crate) fn majority_is_there() -> CallError {
    unavailable(
        "This swarm has a leader and needs no new cluster. `--force-new-cluster` is for recovering \
         from a lost quorum. To continue with fewer managers, run \"docker node demote\" for them.",
    )
}

/// Error for a manager call while the manager is locked.
pub(crate) fn locked() -> CallError {
    unavailable(
        "Swarm is encrypted and needs to be unlocked before it can be used. Please use \"docker \
         swarm unlock\" to unlock it.",
    )
}

pub(crate) fn leaving_locked() -> CallError {
    unavailable(
        "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this \
         message.",
    )
}

pub(crate) fn not_locked() -> CallError {
    CallError::api(Code::Conflict, "swarm is not locked")
}

pub(crate) fn wrong_unlock_key() -> CallError {
    CallError::api(Code::Unauthenticated, "swarm could not be unlocked: invalid key provided")
}

/// Error for a manager call while the manager has not started.
pub(crate) fn manager_not_ready() -> CallError {
    unavailable(
        "This node is not a swarm manager. Manager is being prepared or has trouble connecting \
         to the cluster.",
    )
}

pub(crate) fn join_goes_on() -> CallError {
    unavailable(
        "Timeout was reached before node joined. The attempt to join the swarm will continue in \
         the background. Use the \"docker info\" command to see the current swarm status of your \
         node.",
    )
}

/// State of the managers, for the error of a leaving manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ManagerCounts {
    /// Number of reachable managers and of all managers, both with this one.
    Known {
        reachable: usize,
        all: usize,
    },
    NoQuorum,
}

/// Error for a manager that leaves without force, with the consequences.
pub(crate) fn leaving_manager(managers: ManagerCounts) -> CallError {
    let what = match managers {
        ManagerCounts::Known { all: 0 | 1, .. } => {
            return unavailable(
                "You are attempting to leave the swarm on a node that is participating as a \
                 manager. Removing the last manager erases all current state of the swarm. Use \
                 `--force` to ignore this message. ",
            );
        }
        ManagerCounts::Known { reachable, all } if reachable.saturating_sub(1) <= all / 2 => {
            format!(
                "Removing this node leaves {} managers out of {all}. Without a Raft quorum your \
             swarm will be inaccessible. ",
                reachable.saturating_sub(1)
            )
        }
        ManagerCounts::Known { .. } => String::new(),
        ManagerCounts::NoQuorum => "Doing so may lose the consensus of your cluster. ".to_owned(),
    };
    unavailable(&format!(
        "You are attempting to leave the swarm on a node that is participating as a manager. \
         {what}The only way to restore a swarm that has lost consensus is to reinitialize it with \
         `--force-new-cluster`. Use `--force` to suppress this message."
    ))
}

/// Error for `--force-new-cluster` with only one of the two addresses.
pub(crate) fn data_path_without_address() -> CallError {
    let text = "with --force-new-cluster, --data-path-addr needs --advertise-addr";
    CallError::api(Code::InvalidArgument, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leaving_manager_is_told_what_is_lost() {
        let text = |managers| leaving_manager(managers).to_string();
        let last = text(ManagerCounts::Known { reachable: 1, all: 1 });
        assert!(last.ends_with(
            "manager. Removing the last manager erases all current state of the swarm. Use \
             `--force` to ignore this message. "
        ));
        // Recorded from an engine.
        assert_eq!(
            text(ManagerCounts::Known { reachable: 2, all: 2 }),
            "You are attempting to leave the swarm on a node that is participating as a manager. \
             Removing this node leaves 1 managers out of 2. Without a Raft quorum your swarm will \
             be inaccessible. The only way to restore a swarm that has lost consensus is to \
             reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message."
        );
        assert!(text(ManagerCounts::NoQuorum).contains("manager. Doing so may lose the consensus"));
        let safe = text(ManagerCounts::Known { reachable: 3, all: 3 });
        assert!(safe.contains("manager. The only way to restore"), "{safe}");
    }
}
