//! Pure: explains why a node gets no answer from the leader.

use swarmnet_agent::health::facts::{MissingLeader, NoAnswer};
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;

/// Returns the node's `own` findings, with one about the leader.
pub(super) fn findings(mut own: Vec<Finding>, reason: &NoAnswer<'_>) -> Vec<Finding> {
    match reason {
        NoAnswer::Busy => own.push(Finding::warning(
            FindingCode::CheckIncomplete,
            "swarm",
            "a connectivity test is in progress",
            "the state of the other nodes is unknown",
            "try again in a few seconds",
        )),
        NoAnswer::NoLeader(seen) => {
            let mut missing = without_leader(seen);
            // A lost address is the likely cause, so it comes first, and no new cluster is advised.
            let is_cause = |finding: &Finding| finding.code == FindingCode::AddressGone;
            own.sort_by_key(|finding| !is_cause(finding));
            let causes = own.partition_point(is_cause);
            if causes > 0 && missing.code == FindingCode::NoLeader {
                missing.remedy =
                    "restore or replace the lost address first, then check again".to_owned();
            }
            if let Some(full) = &seen.full_disk {
                missing.remedy = format!(
                    "{full}, and a manager cannot lead without disk space: docker system prune. If that is not enough: {}",
                    missing.remedy
                );
            }
            own.insert(causes, missing);
        }
    }
    own
}

fn without_leader(seen: &MissingLeader<'_>) -> Finding {
    let (host, silent) = (seen.hostname, seen.silent_managers);
    let reason = seen.problem.map(|problem| format!(" ({problem})")).unwrap_or_default();
    let effect =
        "containers and published ports keep working, but nothing can be changed from here";
    // Certificates are renewed long before their end, except for removed nodes.
    if seen.has_expired_certificate {
        let what = format!(
            "the clock of this node or of the managers is wrong: certificates are rejected{reason}"
        );
        let remedy = "compare `date` on all of them. Enable time synchronization where it is wrong: \
                      apt install systemd-timesyncd; timedatectl. If all are correct, this node was removed from the \
                      swarm while it was offline: docker swarm leave --force, and join again";
        return Finding::fault(FindingCode::ClockWrong, host, what, effect, remedy);
    }
    if silent.is_empty() {
        let what = format!("the managers have no leader, or refuse this node{reason}");
        let remedy = "more than half of the managers must be running and able to reach each other. If they are permanently lost: \
                      docker swarm init --force-new-cluster";
        return Finding::fault(FindingCode::NoLeader, host, what, effect, remedy);
    }
    let what = format!("no response from these managers: {}{reason}", silent.join(", "));
    let remedy = "start them (systemctl start swarmnet), and allow 2377/tcp from this node. If most of them \
                  are permanently lost: docker swarm init --force-new-cluster on a remaining manager";
    Finding::fault(FindingCode::NoLeader, host, what, effect, remedy)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_address_comes_before_the_missing_leader() {
        let seen = MissingLeader {
            hostname: "master",
            silent_managers: &[],
            problem: None,
            has_expired_certificate: false,
            full_disk: None,
        };
        let fault = |code| Finding::fault(code, "master", "", "", "");
        let own = vec![fault(FindingCode::EngineDown), fault(FindingCode::AddressGone)];
        let all = findings(own, &NoAnswer::NoLeader(seen));
        let codes: Vec<_> = all.iter().map(|finding| finding.code).collect();
        let expected = [FindingCode::AddressGone, FindingCode::NoLeader, FindingCode::EngineDown];
        assert_eq!(codes, expected);
        assert!(all[1].remedy.starts_with("restore or replace"), "{}", all[1].remedy);
    }

    #[test]
    fn the_silent_managers_are_named() {
        let silent = ["10.0.0.2:2377".to_owned()];
        let seen = MissingLeader {
            hostname: "node01",
            silent_managers: &silent,
            problem: Some("connection refused"),
            has_expired_certificate: false,
            full_disk: None,
        };
        let text = "no response from these managers: 10.0.0.2:2377 (connection refused)";
        assert_eq!(without_leader(&seen).what, text);
        let all_answer = MissingLeader { silent_managers: &[], problem: None, ..seen };
        assert!(without_leader(&all_answer).what.starts_with("the managers have no leader"));
    }
}
