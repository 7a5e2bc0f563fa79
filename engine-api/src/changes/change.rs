//! Pure: a change between versions of the Engine API, and how swarmnet bridges the change.

use serde_json::Value;

use crate::app::Calls;
use crate::error::ApiError;
use crate::query::Query;
use crate::version::ApiVersion;

/// API change on a route, with the handling for a client or an engine without the change.
pub(super) struct ApiChange {
    /// First API version with the change.
    pub(super) since: ApiVersion,
    /// Method and path; `*` is an id or a name, slashes included.
    pub(super) route: &'static str,
    /// Behaviour from that version on; error texts quote this field.
    pub(super) what: &'static str,
    pub(super) side: Side,
    pub(super) handling: Handling,
}

/// Combination of client and engine versions in which a change is bridged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    /// The client's version has the change, the version used with the engine does not.
    NewClient,
    /// The version used with the engine has the change, the client's version does not.
    OldClient,
    /// The engine's newest version lacks the change; the client's version does not matter.
    OldEngine,
}

/// Handling of a change: refusal, or conversion of the request or the answer.
#[derive(Clone, Copy)]
pub(super) enum Handling {
    /// Refuses requests that set one of these body fields, which the engine would ignore. `*` is
    /// any member.
    RefuseField(&'static [&'static str]),
    /// Refuses requests with one of these query parameters, which the engine would ignore.
    RefuseParameter(&'static [&'static str]),
    Query(fn(&mut Query) -> Result<(), ApiError>),
    Body(fn(&mut Value) -> Result<(), ApiError>),
    Answer(fn(&mut Value, &Query)),
    /// Leaves the change to the route, which sends several requests to the engine.
    Calls(Calls),
}
