//! Pure: commands that several findings recommend.

use swarmnet_model::labels::STATUS_IGNORE;
use swarmnet_model::{FindingCode, ServiceSpec};

/// Returns the command that acknowledges a finding, and keeps the service's other acknowledgements.
pub(super) fn ignore_command(service: &ServiceSpec, code: FindingCode) -> String {
    let mut codes = service.options().ignored_codes.clone().unwrap_or_default();
    codes.insert(code);
    let names: Vec<_> = codes.into_iter().map(FindingCode::as_str).collect();
    format!(
        "docker service update --detach --label-add {}={} {}",
        STATUS_IGNORE.name,
        names.join(","),
        service.name
    )
}
