//! What the Compose commands need from the program that runs them.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use swarmnet_model::diagnostics::health::Alert;
use swarmnet_model::service::image_push::{PushRequest, PushState, PushedImage};

/// Options that are passed on to `docker compose`.
pub struct ProjectOptions {
    pub files: Vec<PathBuf>,
    pub project_name: Option<String>,
    pub profiles: Vec<String>,
    pub env_files: Vec<PathBuf>,
    /// Socket of swarmnet's API.
    pub socket: PathBuf,
}

pub struct DeployOptions {
    pub project: ProjectOptions,
    /// Also rebuild the images that exist.
    pub build: bool,
    pub with_registry_auth: bool,
    /// Longest wait for the services.
    pub timeout: Duration,
}

/// This node's daemon and the user's terminal.
pub trait Host {
    /// Sends a request without a body, such as `GET /volumes`.
    fn ask<T: DeserializeOwned>(&self, request: &str) -> anyhow::Result<T>;
    fn remove_network(&self, id: &str) -> anyhow::Result<()>;
    /// Makes this node treat an image that it has built like one that it has received.
    fn adopt_image(&self, image: &PushedImage) -> anyhow::Result<()>;
    /// Copies an image, prints the progress, and returns the result of each node.
    fn push_image(&self, request: &PushRequest) -> anyhow::Result<Vec<PushState>>;

    /// Prints a text and a line end to standard output, without escape sequences.
    fn print(&self, text: &str) -> io::Result<()>;
    /// Makes untrusted text safe to print on one line.
    fn plain(&self, text: &str) -> String;
    /// Formats an alert as `swarmnet status` does.
    fn alert_text(&self, alert: &Alert) -> String;
}
