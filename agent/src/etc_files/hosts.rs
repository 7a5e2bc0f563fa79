//! Pure: builds the `/etc/hosts` of a task.
//!
//! The engine's own file lists a container's addresses in the order of connection, including the
//! gateway address. Programs take the first address of their host name and announce it to peers
//! (`hostname -i`), which could not reach the gateway address.

use std::fmt::Write as _;
use std::net::IpAddr;

use swarmnet_model::ContainerSpec;
use swarmnet_model::labels::compose::OWN_NAME;

/// Path of the file in containers.
pub const TARGET: &str = "/etc/hosts";
/// Placeholder for the host's address, as in `docker run --add-host`.
const HOST_GATEWAY: &str = "host-gateway";
/// Lines that the engine writes into every container.
const LOCAL: &str = "127.0.0.1\tlocalhost\n";
/// Lines that the engine adds if the container has IPv6.
const LOCAL_6: &str = "\
::1\tlocalhost ip6-localhost ip6-loopback
fe00::0\tip6-localnet
ff00::0\tip6-mcastprefix
ff02::1\tip6-allnodes
ff02::2\tip6-allrouters
";

/// Returns the text of the file. `addresses` are the task's addresses on swarm networks, else its
/// gateway address; `has_ipv6` is true if the host has IPv6.
pub(crate) fn hosts(
    hostname: &str,
    addresses: &[IpAddr],
    spec: &ContainerSpec,
    has_ipv6: bool,
    host_gateway: impl Fn() -> Vec<String>,
) -> String {
    let mut text = LOCAL.to_owned();
    let has_ipv6 = has_ipv6 && !spec.disables_ipv6();
    if has_ipv6 {
        text += LOCAL_6;
    }
    // Each line is `IP name [alias…]`.
    for line in &spec.hosts {
        let Some((address, names)) = line.split_once(char::is_whitespace) else { continue };
        for address in
            if address == HOST_GATEWAY { host_gateway() } else { vec![address.to_owned()] }
        {
            _ = writeln!(text, "{address}\t{}", names.trim());
        }
    }
    // Docker adds the part before the first dot as an alias.
    let short = hostname.split_once('.').map(|(short, _)| format!(" {short}")).unwrap_or_default();
    let own = spec.labels.get(OWN_NAME).map(|name| format!(" {name}")).unwrap_or_default();
    for address in addresses.iter().filter(|address| has_ipv6 || address.is_ipv4()) {
        _ = writeln!(text, "{address}\t{hostname}{short}{own}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_finds_what_its_spec_names_and_itself() {
        let lines = ["10.9.0.1 db db.example", "host-gateway host.docker.internal"];
        let mut spec =
            ContainerSpec { hosts: lines.map(str::to_owned).into(), ..ContainerSpec::default() };
        let file = |hostname, spec: &ContainerSpec, has_ipv6| {
            hosts(hostname, &[[10, 0, 1, 5].into(), [10, 0, 2, 7].into()], spec, has_ipv6, || {
                vec!["172.17.0.1".to_owned()]
            })
        };
        assert_eq!(
            file("peer-1", &spec, false),
            "127.0.0.1\tlocalhost\n\
             10.9.0.1\tdb db.example\n172.17.0.1\thost.docker.internal\n\
             10.0.1.5\tpeer-1\n10.0.2.7\tpeer-1\n"
        );
        let with_domain = file("a.example.org", &spec, true);
        assert!(with_domain.contains("::1\tlocalhost"));
        assert!(with_domain.ends_with("10.0.2.7\ta.example.org a\n"));
        spec.sysctls.insert("net.ipv6.conf.all.disable_ipv6".to_owned(), "1".to_owned());
        assert!(!file("peer-1", &spec, true).contains("::1"));
        spec.labels.insert(OWN_NAME.to_owned(), "web".to_owned());
        assert!(file("peer-1", &spec, true).ends_with("10.0.2.7\tpeer-1 web\n"));
    }
}
