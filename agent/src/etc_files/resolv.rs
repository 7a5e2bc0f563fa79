//! Builds the `/etc/resolv.conf` of containers on an overlay.

use swarmnet_ebpf::abi::RESOLVER;
use swarmnet_model::Attachment;
use swarmnet_model::task::container::DnsConfig;

use super::engine_dns::EngineDns;

/// Path of the file in containers.
pub const TARGET: &str = "/etc/resolv.conf";
/// The host's file, source of the default search domains and options.
const HOST: &str = "/etc/resolv.conf";

/// Names without a dot are looked up without search domains: service names have no dot.
const DEFAULT_OPTION: &str = "ndots:0";
/// Clients read three name servers.
const FALLBACKS_MAX: usize = 2;

/// Returns the text of the file for a container on this host.
///
/// With NET_ADMIN, the container's own firewall may allow only its overlays. A blocked query fails immediately,
/// so the client continues with the resolver's addresses inside these networks.
pub fn resolv_conf_here(dns: &DnsConfig, overlays: &[Attachment], has_net_admin: bool) -> String {
    let fallbacks = if has_net_admin { overlays } else { &[] };
    let host = std::fs::read_to_string(HOST).unwrap_or_default();
    resolv_conf(dns, &EngineDns::default().read(), &host, fallbacks)
}

/// Returns the text of the file. As in Docker, settings missing in the spec come from the engine,
/// and those missing there from the host's resolv.conf. The container asks only the node's resolver,
/// which forwards to the servers of the spec, of the engine or of the host.
fn resolv_conf(
    dns: &DnsConfig,
    engine: &DnsConfig,
    host: &str,
    fallbacks: &[Attachment],
) -> String {
    let of_host = || last_of(host, &["search", "domain"]);
    let mut search = given(&dns.search, || given(&engine.search, of_host));
    // A single dot means "no search domain".
    search.retain(|domain| domain != ".");
    let mut options = given(&dns.options, || given(&engine.options, || all_of(host, "options")));
    if !options.iter().any(|option| option.starts_with("ndots:")) {
        options.push(DEFAULT_OPTION.to_owned());
    }
    let mut text = String::new();
    if !search.is_empty() {
        text += &format!("search {}\n", search.join(" "));
    }
    text += &format!("nameserver {RESOLVER}\n");
    for overlay in fallbacks.iter().take(FALLBACKS_MAX) {
        text += &format!("nameserver {}\n", overlay.address.network());
    }
    text += &format!("options {}\n", options.join(" "));
    text
}

fn given(own: &[String], inherited: impl Fn() -> Vec<String>) -> Vec<String> {
    if own.is_empty() { inherited() } else { own.to_vec() }
}

/// Returns the words after the keyword, for each line with one of the keywords.
fn lines<'a>(text: &'a str, keywords: &'a [&str]) -> impl Iterator<Item = Vec<String>> + 'a {
    text.lines().filter_map(move |line| {
        let mut words = line.split_whitespace();
        let found = keywords.contains(&words.next()?);
        found.then(|| words.map(str::to_owned).collect())
    })
}

/// The last line wins, as in glibc.
fn last_of(text: &str, keywords: &[&str]) -> Vec<String> {
    lines(text, keywords).last().unwrap_or_default()
}

fn all_of(text: &str, keyword: &str) -> Vec<String> {
    lines(text, &[keyword]).flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "# by hand\ndomain old.example\nsearch corp.example lab.example\n\
        nameserver 192.0.2.1\noptions timeout:1\noptions rotate\n";

    fn resolv_conf(dns: &DnsConfig, host: &str) -> String {
        super::resolv_conf(dns, &DnsConfig::default(), host, &[])
    }

    fn dns(search: &[&str], options: &[&str]) -> DnsConfig {
        let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
        DnsConfig {
            nameservers: owned(&["192.0.2.53"]),
            search: owned(search),
            options: owned(options),
        }
    }

    #[test]
    fn unset_dns_settings_default_to_the_hosts() {
        assert_eq!(
            resolv_conf(&dns(&[], &[]), HOST),
            "search corp.example lab.example\nnameserver 169.254.77.53\n\
             options timeout:1 rotate ndots:0\n"
        );
        assert_eq!(resolv_conf(&dns(&[], &[]), ""), "nameserver 169.254.77.53\noptions ndots:0\n");
    }

    #[test]
    fn the_spec_wins_over_the_engine_and_the_engine_over_the_host() {
        let of_engine = dns(&["engine.example"], &[]);
        assert_eq!(
            super::resolv_conf(&dns(&[], &["ndots:1"]), &of_engine, HOST, &[]),
            "search engine.example\nnameserver 169.254.77.53\noptions ndots:1\n"
        );
        assert_eq!(
            resolv_conf(&dns(&["a.example", "b.example"], &["ndots:2", "attempts:1"]), HOST),
            "search a.example b.example\nnameserver 169.254.77.53\noptions ndots:2 attempts:1\n"
        );
    }

    #[test]
    fn a_dot_means_no_search_domain() {
        assert_eq!(
            resolv_conf(&dns(&["."], &["edns0"]), HOST),
            "nameserver 169.254.77.53\noptions edns0 ndots:0\n"
        );
    }
}
