//! `swarmnet compose`: runs a Compose project as a stack.
//!
//! Owns: the conversion to a stack file (`convert`, pure), the decisions of a deploy (`plan`, pure), its steps
//! (`command`), the rule for its wait (`rollout`, pure), and one-off commands (`run`). Does not own: the command line and
//! the connection to the daemon, which the binary provides (`host.rs`), or the parsing of Compose files, which is left
//! to Docker Compose.
//!
//! ```text
//!   docker compose config ─► lock ─► observe ─► plan, check ─► copy images ─► docker stack deploy ─► wait, compare ─► retire
//!                                       ▲             │
//!                                       └ pull, build ┘
//! ```
//!
//! Invariants: each key is kept, translated, dropped with a note, or refused (`convert/keys.rs`); a refused project
//! changes no service; a port that was bound to one address opens on no other; inline secrets are passed on in memory.
//! The same project and facts give the same stack, including the order of its keys: jobs carry a digest of that
//! text, and run again when it changes.

mod command;
mod convert;
mod host;
mod observed;
mod plan;
pub mod rollout;
mod run;

pub use command::{deploy, print_stack};
pub use host::{DeployOptions, Host, ProjectOptions, RunOptions};
pub use run::run;
