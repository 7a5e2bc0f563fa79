//! Web UI of the swarm: `http://…/ui/`, on every manager, read-only.
//!
//! ```text
//!   engine-api/web-ui/*  ─► files ─┐
//!   tables, health, traffic ─► events ─┼─► browser
//!   log lines ─► log ─┘
//! ```

pub(crate) mod cache;
mod check;
pub(crate) mod events;
mod files;
pub(crate) mod gate;
mod log;
mod service;
mod state;
mod traffic;
mod traffic_rates;
mod wrong_passwords;

use http::header::{HeaderValue, LOCATION};
use http::{Method, StatusCode};

use crate::app::Exchange;
use crate::error::ApiError;
use crate::remote_access::check_swarm_data;
use crate::reply::{self, Answer};

/// Answers requests below `/ui`.
pub(crate) async fn answer(x: Exchange, segments: &[&str]) -> Answer {
    if x.request.method() != Method::GET {
        return Err(ApiError::page_not_found());
    }
    check_swarm_data(&x)?;
    match segments {
        ["ui"] => to_page(),
        ["ui", "events"] => events::stream(x).await,
        ["ui", kind @ ("services" | "tasks"), id, "logs"] => log::stream(x, kind, id).await,
        ["ui", "services", id] => service::properties(x, id).await,
        ["ui", "services", id, "evidence"] => service::tasks(x, id).await,
        ["ui", file] => files::file(file),
        _ => Err(ApiError::page_not_found()),
    }
}

/// Redirects a browser to the web UI. The address must end in `/`, because the web UI names its files
/// by relative addresses.
fn to_page() -> Answer {
    let mut response = reply::empty(StatusCode::FOUND)?;
    response.headers_mut().insert(LOCATION, HeaderValue::from_static("/ui/"));
    Ok(response)
}
