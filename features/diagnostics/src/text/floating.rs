//! Pure: the columns about a floating address that `swarmnet status` and `swarmnet debug ingress` share.

use swarmnet_model::diagnostics::floating::FloatingAddress;

/// Columns of [`row`].
pub(super) const HEADER: [&str; 4] = ["FLOATING ADDRESS", "HOLDER", "LAST MOVE", "CAUSE"];

pub(super) fn row(floating: &FloatingAddress) -> Vec<String> {
    let time = floating.moved_at.map(|at| format!("{:.19}Z", at.to_string()));
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    vec![
        floating.address.to_string(),
        or_dash(floating.holder.clone()),
        or_dash(time),
        floating.cause.clone(),
    ]
}
