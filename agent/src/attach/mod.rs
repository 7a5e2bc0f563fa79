//! Standalone containers of this node on swarm networks: `docker run --network NET`.
//!
//! Owns: requesting their addresses from the managers ([`attacher`]), reporting their state to the
//! managers ([`follow`]), their resolv.conf files. Does not own: the containers (API users create and remove them), wiring
//! (plugin and data plane treat them as tasks, by the attachment's id).
//!
//! ```text
//!   API ──attach──► attacher ──► managers ──view──► attacher: engine networks ──► API creates the container
//!   engine events ──► follow: view ↔ containers ──Detach, Report──► managers
//! ```
//!
//! What stays true: an attachment exists from before its container is created until the container
//! is removed or disconnected, by whatever means; containers are recognised by network and address,
//! which the engine keeps in its settings, so restarts lose no attachment. While an API request
//! works on an attachment, the request holds a [`crate::task::leases::Lease`], and `follow` ignores
//! the attachment.

pub mod attacher;
pub(crate) mod follow;
pub(crate) mod plan;
