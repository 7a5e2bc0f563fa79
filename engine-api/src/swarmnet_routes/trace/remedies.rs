//! Pure: commands that open access. Only a trace recommends them, because there the operator has named the connection.

use swarmnet_model::name::shell_word;
use swarmnet_model::{ServiceSpec, Tables, spelling};

/// Returns the command that gives two services a common network. It prefers the caller's, which is often a proxy.
pub(super) fn connect_command(
    tables: &Tables,
    caller: &ServiceSpec,
    callee: &ServiceSpec,
) -> String {
    let attach = |network: &str, service: &ServiceSpec| {
        let alias = service.short_name();
        let option = if alias == service.name {
            network.to_owned()
        } else {
            format!("name={network},alias={alias}")
        };
        format!("docker service update --network-add {option} {}", service.name)
    };
    for (member, newcomer) in [(caller, callee), (callee, caller)] {
        if let Some(network) =
            member.task.networks.iter().find_map(|network| tables.networks.get(&network.network_id))
        {
            return attach(&network.spec.name, newcomer);
        }
    }
    let network = format!("{}-net", callee.name);
    format!(
        "docker network create --driver overlay {network} && {} && {}",
        attach(&network, callee),
        attach(&network, caller)
    )
}

/// Returns the command that adds an entry to the `present` value of a policy label.
pub(super) fn allow_command(service: &str, label: &str, present: &str, entry: &str) -> String {
    let value = if spelling::keyword(present) == "none" {
        entry.to_owned()
    } else {
        format!("{},{entry}", spelling::bare(present))
    };
    format!(
        "docker service update --label-add {} {service}",
        shell_word(&format!("{label}={value}"))
    )
}
