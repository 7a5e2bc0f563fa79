//! Pulls the images of tasks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::OptionFuture;
use swarmnet_model::SecretText;

use swarmnet_model::service::image_name::{is_immutable, namespace, registry};
use swarmnet_model::view::AssignedTask;
use tokio::time::Instant;
use tracing::debug;

use super::image_cleanup::ImageCleanup;
use super::shared_pulls::SharedPulls;
use super::turns::CallLimit;
use crate::engine::{Engine, EngineError};

/// Most images pulled at the same time: more would share the same line and disk.
const PULLS_MAX: usize = 3;
/// Time after which a pull no longer holds up the next.
const LONG_PULL: Duration = Duration::from_secs(20);
/// Longest wait for a registry to name the newest image if an older image is on the node. The
/// engine asks for name, certificate, token and manifest in turn, which takes seconds on a slow
/// line.
const REFRESH_ANSWER: Duration = Duration::from_secs(10);
/// Time for which a registry that did not answer is not asked again for an image.
const REFRESH_PAUSE: Duration = Duration::from_secs(60);

/// Warning for the user, or the reason why the image is missing.
type PullResult = Result<Option<String>, EngineError>;

/// Registry credentials for the image of a task.
#[derive(Clone, Debug, Default)]
pub(super) struct Logins {
    own: Option<SecretText>,
    /// Tried second, because they may belong to an account that cannot read the image.
    newest: Option<SecretText>,
}

impl Logins {
    pub(super) fn new([own, newest]: [Option<SecretText>; 2]) -> Self {
        Self { own, newest }
    }

    pub(super) fn of(assigned: &AssignedTask) -> Self {
        Self { own: assigned.registry_auth.clone(), newest: assigned.newest_registry_auth.clone() }
    }

    /// Returns the credentials that a task may use for one of its images. Another registry must receive no
    /// password, and the managers have allowed the newest one only for the owner of the container's image.
    pub(super) fn for_image(&self, image: &str, container_image: &str) -> Self {
        if registry(image) != registry(container_image) {
            return Self::default();
        }
        let has_same_owner = namespace(image) == namespace(container_image);
        Self { own: self.own.clone(), newest: self.newest.clone().filter(|_| has_same_owner) }
    }
}

/// Makes images available on this node.
pub(super) struct ImagePuller {
    engine: Arc<dyn Engine>,
    cleanup: Option<Arc<ImageCleanup>>,
    pulls: CallLimit,
    shared: SharedPulls<PullResult>,
    /// Images whose registry did not answer, with the time of the next attempt.
    silent: Mutex<BTreeMap<String, Instant>>,
}

impl ImagePuller {
    pub(super) fn new(engine: Arc<dyn Engine>, cleanup: Option<Arc<ImageCleanup>>) -> Self {
        let pulls = CallLimit::new(PULLS_MAX, LONG_PULL);
        Self { engine, cleanup, pulls, shared: SharedPulls::new(), silent: Mutex::default() }
    }

    /// Pulls an image if absent, or if the name has no digest and may mean a newer image.
    ///
    /// Returns a warning for the user if an older image may be in use.
    ///
    /// # Errors
    /// The engine is away, or the pull of an absent image has failed.
    pub(super) async fn ensure(&self, image: &str, logins: &Logins) -> PullResult {
        let key = (image.to_owned(), logins.own.clone());
        self.shared.run(key, self.pull(image, logins)).await
    }

    async fn pull(&self, image: &str, logins: &Logins) -> PullResult {
        let _own = OptionFuture::from(self.cleanup.as_ref().map(|it| it.begin_pull(image))).await;
        if self.engine.image(image).await?.is_some() {
            let doubt =
                if is_immutable(image) { None } else { self.refresh(image, logins).await? };
            return Ok(doubt.map(|reason| format!("image {image} may be outdated: {reason}")));
        }
        match self.pulls.run(self.download(image, logins, None)).await {
            Ok(()) => {
                self.note(image, true).await;
                Ok(None)
            }
            Err(EngineError::TimedOut { after }) => {
                let seconds = after.as_secs();
                let message = format!("pulling {image} failed: no data received for {seconds} s");
                Err(EngineError::Refused { message })
            }
            Err(error) => Err(error),
        }
    }

    /// Pulls a present image again; returns the reason why the image may be outdated.
    async fn refresh(&self, image: &str, logins: &Logins) -> PullResult {
        let silence = Ok(Some("its registry does not respond".to_owned()));
        if self.is_silent(image) {
            return silence;
        }
        match self.download(image, logins, Some(REFRESH_ANSWER)).await {
            Ok(()) => self.note(image, false).await,
            Err(EngineError::TimedOut { .. }) => {
                self.silent().insert(image.to_owned(), Instant::now() + REFRESH_PAUSE);
                return silence;
            }
            // Images built on the node are in no registry.
            Err(EngineError::Missing { message }) if logins.own.is_none() => {
                debug!(image, message, "failed to refresh an image")
            }
            Err(away @ EngineError::Away { .. }) => return Err(away),
            Err(refusal) => return Ok(Some(refusal.to_string())),
        }
        Ok(None)
    }

    /// Pulls with the service's own credentials; after a refusal, with the newest that the managers allow. The
    /// first error counts.
    async fn download(
        &self,
        image: &str,
        logins: &Logins,
        answer_within: Option<Duration>,
    ) -> Result<(), EngineError> {
        let pull = |credentials| self.engine.pull_image(image, credentials, answer_within);
        match (pull(logins.own.as_ref()).await, &logins.newest) {
            (Err(refusal), Some(newest)) if !refusal.is_temporary() => {
                pull(Some(newest)).await.map_err(|_| refusal)
            }
            (result, _) => result,
        }
    }

    async fn note(&self, image: &str, was_absent: bool) {
        if let Some(cleanup) = &self.cleanup {
            cleanup.note(image, was_absent).await;
        }
    }

    fn is_silent(&self, image: &str) -> bool {
        let now = Instant::now();
        let mut silent = self.silent();
        silent.retain(|_, until| *until > now);
        silent.contains_key(image)
    }

    fn silent(&self) -> MutexGuard<'_, BTreeMap<String, Instant>> {
        self.silent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
