//! Questions that wait for upstreams: each is asked once, and all clients with the same question
//! share the answer.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{AbortHandle, BoxFuture, Shared, abortable};

use super::question::Question;
use super::upstream_answer::UpstreamAnswer;

/// Most different questions of a task at a time, as in Docker.
pub(super) const QUESTIONS_EACH_MAX: usize = 1_024;
/// Most different questions of all tasks. Each may hold three sockets.
pub(super) const QUESTIONS_MAX: usize = 2 * QUESTIONS_EACH_MAX;

pub(super) type SharedAnswer = Shared<BoxFuture<'static, Option<Arc<UpstreamAnswer>>>>;

/// Questions under way in a resolver.
#[derive(Default)]
pub(super) struct PendingQuestions {
    questions: BTreeMap<Arc<Question>, PendingQuestion>,
    /// Questions by the attachment that asked first, then by their turn.
    by_dns_client: BTreeMap<u32, BTreeMap<u64, Arc<Question>>>,
    /// Number of the latest question; a lower number is an older question.
    turn: u64,
}

struct PendingQuestion {
    answer: SharedAnswer,
    end: AbortHandle,
    /// Index of the attachment that asked first.
    dns_client: u32,
    turn: u64,
}

impl PendingQuestions {
    /// Returns the equal question that is under way, if any.
    pub(super) fn join(&mut self, question: &Question) -> Option<SharedAnswer> {
        self.remove_if_abandoned(question);
        self.questions.get(question).map(|waiting| waiting.answer.clone())
    }

    /// Makes room for another question; false if the DNS client is at its own limit. At the limit for all, the
    /// attachment with most questions loses its oldest one, which is the least likely to be answered.
    pub(super) fn make_room(&mut self, dns_client: u32) -> bool {
        while self.oldest_of(dns_client).is_some_and(|oldest| self.remove_if_abandoned(&oldest)) {}
        if self.by_dns_client.get(&dns_client).is_some_and(|own| own.len() >= QUESTIONS_EACH_MAX) {
            return false;
        }
        if self.questions.len() >= QUESTIONS_MAX {
            let busiest =
                self.by_dns_client.iter().max_by_key(|(of, own)| (own.len(), **of == dns_client));
            let oldest = busiest.and_then(|(of, _)| self.oldest_of(*of));
            oldest.and_then(|question| self.remove(&question)).iter().for_each(AbortHandle::abort);
        }
        true
    }

    /// Adds a question, after [`Self::make_room`].
    pub(super) fn add(
        &mut self,
        question: Arc<Question>,
        dns_client: u32,
        answer: impl Future<Output = Option<Arc<UpstreamAnswer>>> + Send + 'static,
    ) -> SharedAnswer {
        let (answer, end) = abortable(answer);
        let answer = answer.map(|found| found.ok().flatten()).boxed().shared();
        self.turn += 1;
        let waiting = PendingQuestion { answer: answer.clone(), end, dns_client, turn: self.turn };
        self.by_dns_client.entry(dns_client).or_default().insert(self.turn, Arc::clone(&question));
        self.questions.insert(question, waiting);
        answer
    }

    /// Removes a question; returns the handle that cancels it.
    pub(super) fn remove(&mut self, question: &Question) -> Option<AbortHandle> {
        let PendingQuestion { end, dns_client, turn, .. } = self.questions.remove(question)?;
        let own = self.by_dns_client.get_mut(&dns_client)?;
        own.remove(&turn);
        if own.is_empty() {
            self.by_dns_client.remove(&dns_client);
        }
        Some(end)
    }

    /// Removes a question that has lost its clients: only this map holds it, and no task polls it.
    fn remove_if_abandoned(&mut self, question: &Question) -> bool {
        self.questions.get(question).is_some_and(|waiting| waiting.answer.strong_count() == Some(1))
            && self.remove(question).is_some()
    }

    fn oldest_of(&self, dns_client: u32) -> Option<Arc<Question>> {
        self.by_dns_client.get(&dns_client)?.values().next().cloned()
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.questions.is_empty()
    }
}
