//! Elections with a pre-vote: a manager starts an election only if a majority hears no leader either and would vote for
//! it.
//!
//! Without a pre-vote, a manager that comes back after a network partition would begin a new term and depose a healthy
//! leader. openraft's own pre-vote refuses while the leader's lease runs, which would make a failover take over two
//! seconds instead of half a second. So openraft's elections are off, and this loop starts all elections.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use swarmnet_model::Backoff;
use swarmnet_proto::document;
use swarmnet_proto::transport::TlsContext;
use swarmnet_proto::v1::RaftMessage;
use swarmnet_proto::v1::raft_client::RaftClient;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic::{Code, Request};

use super::log::LogEnd;
use super::messages::{Addressed, VoteMessage};
use super::metrics::RoleWatch;
use super::peer_contact::PeerContact;
use super::types::{LogId, Metrics, Raft, leads_alone};

/// Interval between two checks of a manager without other managers.
const SINGLE_INTERVAL: Duration = Duration::from_secs(60);
/// Shortest interval between two checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Longest wait for pre-vote answers, and for votes.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(400);
/// Time without an answer from a majority after which a leader assumes that answers are lost on the way.
const MUTE_AFTER: Duration = Duration::from_secs(1);
/// Such a leader sends heartbeats for `HEARTBEATS_FOR` in every `HEARTBEATS_EVERY`; between, the followers have time to
/// elect a new leader.
const HEARTBEATS_EVERY: Duration = Duration::from_secs(2);
const HEARTBEATS_FOR: Duration = Duration::from_millis(300);
/// Managers that lose their leader at the same moment wait for different times, so that their requests do not collide.
const START_DELAY: Duration = Duration::from_millis(20);
const START_DELAYS: u64 = 5;

/// Longest pause between two elections of a manager.
const BACKOFF_MAX: Duration = Duration::from_millis(3_200);

/// Pause between the elections of a manager, which doubles until a leader has committed an entry. While disks
/// hang, pre-votes succeed, and each further election would only void the votes that are being written.
struct ElectionPause {
    /// End of the pause, and the last applied entry at its start.
    last: Option<(Instant, Option<LogId>)>,
    backoff: Backoff,
}

impl ElectionPause {
    fn new() -> Self {
        Self { last: None, backoff: Backoff::new(ANSWER_TIMEOUT, BACKOFF_MAX) }
    }

    fn allows(&mut self, applied: Option<LogId>) -> bool {
        if self.last.is_some_and(|(_, before)| before != applied) {
            *self = Self::new();
        }
        self.last.is_none_or(|(end, _)| Instant::now() >= end)
    }

    fn note_election(&mut self, applied: Option<LogId>) {
        self.last = Some((Instant::now() + self.backoff.next_wait(), applied));
    }
}

/// Starts an election whenever this manager would win one; runs until dropped.
pub(super) async fn run((raft, log_end): (Raft, LogEnd), tls: TlsContext, contact: PeerContact) {
    let mut pre_vote =
        PreVoteClient { tls, contact: contact.clone(), log_end, clients: BTreeMap::new() };
    let mut leads_since = None;
    let mut pause = ElectionPause::new();
    let mut roles = RoleWatch::new(&raft);
    let mut calm = Duration::ZERO;
    let mut was_single = false;
    loop {
        // openraft updates the full metrics after the server metrics.
        if timeout(whole_intervals(calm), roles.changed()).await.is_ok() {
            sleep(CHECK_INTERVAL).await;
        }
        let metrics = raft.metrics().borrow_watched().clone();
        // Ticks only make heartbeats, and a single manager sends none. They would be half of its CPU time when idle.
        let is_single = leads_alone(&metrics);
        if mem::replace(&mut was_single, is_single) != is_single {
            raft.runtime_config().tick(!is_single);
        }
        contact.set_leading(metrics.state == ServerState::Leader);
        if metrics.state == ServerState::Leader {
            let since = *leads_since.get_or_insert_with(Instant::now);
            let voters = metrics.membership_config.membership().get_joint_config();
            let unheard = contact.without_majority_since(metrics.id, voters, since).elapsed();
            contact.set_mute(!sends_heartbeats(unheard));
            calm = if is_single { SINGLE_INTERVAL } else { MUTE_AFTER.saturating_sub(unheard) };
            continue;
        }
        leads_since = None;
        contact.set_mute(false);
        calm = contact.time_until_silence();
        if !pause.allows(metrics.last_applied) || !pre_vote.is_won(&metrics).await {
            continue;
        }
        pause.note_election(metrics.last_applied);
        if raft.trigger().elect(false).await.is_err() {
            return;
        }
        let elected = raft.wait(Some(ANSWER_TIMEOUT));
        // Without a winner, the loop tries again.
        let _ = elected.metrics(|metrics| metrics.current_leader.is_some(), "leader").await;
    }
}

/// Rounds a pause down to whole check intervals, at least one. So followers that have heard the same last heartbeat
/// still check at different moments.
fn whole_intervals(pause: Duration) -> Duration {
    let count = pause.as_millis() / CHECK_INTERVAL.as_millis();
    CHECK_INTERVAL * u32::try_from(count).unwrap_or(u32::MAX).max(1)
}

/// Says whether a leader that has heard no majority for `unheard` sends heartbeats now. Answers may be lost on the way:
/// as long as followers get heartbeats, they elect no new leader. The leader still sends some heartbeats, because
/// followers that were cut off and are back may need this leader.
fn sends_heartbeats(unheard: Duration) -> bool {
    unheard < MUTE_AFTER
        || unheard.as_millis() % HEARTBEATS_EVERY.as_millis() < HEARTBEATS_FOR.as_millis()
}

struct PreVoteClient {
    tls: TlsContext,
    contact: PeerContact,
    log_end: LogEnd,
    clients: BTreeMap<String, RaftClient<Channel>>,
}

impl PreVoteClient {
    async fn is_won(&mut self, metrics: &Metrics) -> bool {
        let voters = metrics.membership_config.membership().get_joint_config();
        let own = BTreeSet::from([metrics.id]);
        if has_majorities(voters, &own) {
            return true;
        }
        if self.contact.has_leader(metrics) {
            return false;
        }
        sleep(START_DELAY * u32::try_from(metrics.id % START_DELAYS).expect("it is small")).await;
        has_majorities(voters, &self.willing(metrics).await) && !self.contact.has_leader(metrics)
    }

    /// Asks all managers for a pre-vote at once. Returns the managers that would vote for this one, including this one,
    /// as soon as they are a majority.
    async fn willing(&mut self, metrics: &Metrics) -> BTreeSet<u64> {
        let voters = metrics.membership_config.membership().get_joint_config();
        let members = metrics.membership_config.membership().nodes();
        let others = members.filter(|(id, _)| **id != metrics.id);
        let mut asked: FuturesUnordered<_> = others
            .map(|(id, member)| {
                let client = self.clients.entry(member.addr.clone());
                let client =
                    client.or_insert_with(|| RaftClient::new(self.tls.channel(&member.addr)));
                ask(client.clone(), self.contact.clone(), (metrics.id, self.log_end.last()), *id)
            })
            .collect();
        let mut willing = BTreeSet::from([metrics.id]);
        let answers = async {
            while !has_majorities(voters, &willing)
                && let Some(answer) = asked.next().await
            {
                willing.extend(answer);
            }
        };
        // A manager that does not answer in time would not vote in time either.
        let _ = timeout(ANSWER_TIMEOUT, answers).await;
        willing
    }
}

/// Asks one manager for a pre-vote; returns `id` if the manager would vote for this one.
async fn ask(
    mut client: RaftClient<Channel>,
    contact: PeerContact,
    (own, last): (u64, Option<LogId>),
    id: u64,
) -> Option<u64> {
    let request = Request::new(RaftMessage {
        payload: document::encode(&Addressed {
            to: id,
            message: VoteMessage::PreVote { own, last },
        }),
    });
    match client.vote(request).await {
        Ok(answer) => {
            let would_vote: bool =
                document::decode("payload", &answer.into_inner().payload).ok()?;
            would_vote.then_some(id)
        }
        Err(status) => {
            if status.code() == Code::FailedPrecondition {
                contact.note_removal();
            }
            None
        }
    }
}

/// Says whether `willing` holds more than half of the voters; during a membership change, more than half of both the
/// old and the new voters.
fn has_majorities(voters: &[BTreeSet<u64>], willing: &BTreeSet<u64>) -> bool {
    !voters.is_empty()
        && voters.iter().all(|half| half.intersection(willing).count() * 2 > half.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_each_half_is_needed() {
        let set = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert!(has_majorities(&[set(&[1])], &set(&[1])));
        assert!(!has_majorities(&[set(&[1, 2])], &set(&[1])));
        assert!(has_majorities(&[set(&[1, 2, 3])], &set(&[1, 3, 4])));
        assert!(!has_majorities(&[set(&[1, 2, 3]), set(&[1, 4, 5])], &set(&[1, 2])));
        assert!(!has_majorities(&[], &set(&[1])), "no member yet");
    }
}
