//! Pure: chooses the addresses on which a node listens and which it announces; error texts are
//! Docker's.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::Ipv4Network;
use swarmnet_model::defaults::CONTROL_PORT;
use swarmnet_model::{CallError, Code};

/// Network interface with its global addresses, in the kernel's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Interface {
    pub(crate) name: String,
    pub(crate) addrs: Vec<Ipv4Network>,
    pub(crate) addrs6: Vec<Ipv6Addr>,
}

impl Interface {
    pub(crate) fn has(&self, addr: Ipv4Addr) -> bool {
        self.addrs.iter().any(|network| network.ip() == addr)
    }

    fn of_version(&self, ipv4: bool) -> Vec<IpAddr> {
        match ipv4 {
            true => self.addrs.iter().map(|network| IpAddr::V4(network.ip())).collect(),
            false => self.addrs6.iter().copied().map(IpAddr::V6).collect(),
        }
    }
}

/// Addresses of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeAddresses {
    pub(crate) listen: (IpAddr, u16),
    /// `None` if the manager should use the address that it sees (only when joining).
    pub(crate) advertise: Option<(IpAddr, u16)>,
    /// Address for VXLAN packets to this node; `None`: the advertise address.
    pub(crate) data_path: Option<IpAddr>,
}

/// Addresses as given by the user; empty if not given.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UserAddresses<'a> {
    pub(crate) listen: &'a str,
    pub(crate) advertise: &'a str,
    pub(crate) data_path: &'a str,
}

/// Name prefixes of devices of container engines, whose addresses other nodes cannot reach.
const FOREIGN_DEVICES: [&str; 5] = ["docker", "br-", "veth", "swn-", "lxc"];

/// Returns the addresses for `swarm init`.
///
/// # Errors
/// Docker's texts: invalid address, or several candidates without a choice.
pub(crate) fn for_init(
    given: UserAddresses<'_>,
    interfaces: &[Interface],
) -> Result<NodeAddresses, CallError> {
    let listen = listen(given.listen, interfaces)?;
    let data_path = data_path(given.data_path, interfaces)?;
    let advertise = match advertise(given.advertise, listen.1, interfaces)? {
        Some(chosen) => chosen,
        None if listen.0.is_unspecified() => (system_address(interfaces)?, listen.1),
        None => listen,
    };
    check_version(Some(advertise.0), data_path)?;
    Ok(NodeAddresses { listen, advertise: Some(advertise), data_path })
}

/// Returns the addresses for `swarm join`. Without an advertise address, the manager uses the
/// address that it sees.
///
/// # Errors
/// Docker's texts for an invalid address.
pub(crate) fn for_join(
    given: UserAddresses<'_>,
    interfaces: &[Interface],
) -> Result<NodeAddresses, CallError> {
    let listen = listen(given.listen, interfaces)?;
    let data_path = data_path(given.data_path, interfaces)?;
    let chosen = advertise(given.advertise, listen.1, interfaces)?;
    let advertise = chosen.or((!listen.0.is_unspecified()).then_some(listen));
    Ok(NodeAddresses { listen, advertise, data_path })
}

/// Checks that the data path has the IP version of the node's address, if both are known.
///
/// # Errors
/// The versions differ.
pub(crate) fn check_version(
    own: Option<IpAddr>,
    data_path: Option<IpAddr>,
) -> Result<(), CallError> {
    match own.zip(data_path) {
        Some((own, data_path)) if own.is_ipv4() != data_path.is_ipv4() => Err(refused(&format!(
            "data path address must be of the same IP version as the node's address {own}, not {data_path}"
        ))),
        _ => Ok(()),
    }
}

fn listen(text: &str, interfaces: &[Interface]) -> Result<(IpAddr, u16), CallError> {
    let bad = || {
        refused(
            "listen address must be an IP address or network interface (with optional port number)",
        )
    };
    if text.is_empty() {
        return Ok((Ipv4Addr::UNSPECIFIED.into(), CONTROL_PORT));
    }
    let (host, port) = host_and_port(text).ok_or_else(bad)?;
    let addr = resolve(host, interfaces).transpose()?.ok_or_else(bad)?;
    Ok((addr, port.unwrap_or(CONTROL_PORT)))
}

fn advertise(
    text: &str,
    listen_port: u16,
    interfaces: &[Interface],
) -> Result<Option<(IpAddr, u16)>, CallError> {
    if text.is_empty() {
        return Ok(None);
    }
    let bad = || {
        refused(
            "advertise address must be a non-zero IP address or network interface \
             (with optional port number)",
        )
    };
    let (host, port) = host_and_port(text).ok_or_else(bad)?;
    let addr = resolve(host, interfaces).transpose()?.ok_or_else(bad)?;
    match addr.is_unspecified() {
        true => Err(bad()),
        false => Ok(Some((addr, port.unwrap_or(listen_port)))),
    }
}

fn data_path(text: &str, interfaces: &[Interface]) -> Result<Option<IpAddr>, CallError> {
    if text.is_empty() {
        return Ok(None);
    }
    let addr = resolve(text, interfaces).transpose()?.filter(|addr| !addr.is_unspecified());
    addr.map(Some).ok_or_else(|| {
        refused(
            "data path address must be a non-zero IP address or network interface \
             (without a port number)",
        )
    })
}

/// Splits `host[:port]`, where an IPv6 address needs brackets only before a port; port 0 is invalid.
fn host_and_port(text: &str) -> Option<(&str, Option<u16>)> {
    let is_bare = text.ends_with(']') || text.parse::<Ipv6Addr>().is_ok();
    match text.rsplit_once(':').filter(|_| !is_bare) {
        None => Some((text, None)),
        Some((host, port)) => {
            let port = port.parse().ok().filter(|port| *port != 0)?;
            (!host.is_empty()).then_some((host, Some(port)))
        }
    }
}

/// Returns the address, or the address of the named interface; `None` if the text is neither.
fn resolve(host: &str, interfaces: &[Interface]) -> Option<Result<IpAddr, CallError>> {
    if let Ok(addr) = host.trim_matches(['[', ']']).parse() {
        return Some(Ok(addr));
    }
    let interface = interfaces.iter().find(|interface| interface.name == host)?;
    Some(match interface.of_version(!interface.addrs.is_empty()).as_slice() {
        [] => Err(refused(&format!("interface {host} has no usable IPv4 or IPv6 address"))),
        [only] => Ok(*only),
        [first, second, ..] => Err(refused(&format!(
            "interface {host} has more than one IPv{} address ({first} and {second})",
            if first.is_ipv4() { 4 } else { 6 }
        ))),
    })
}

/// Returns the machine's address if there is only a single candidate; IPv6 counts only without IPv4.
fn system_address(interfaces: &[Interface]) -> Result<IpAddr, CallError> {
    let ours = |interface: &&Interface| {
        !FOREIGN_DEVICES.iter().any(|prefix| interface.name.starts_with(prefix))
    };
    let has_ipv4 = interfaces.iter().filter(ours).any(|interface| !interface.addrs.is_empty());
    let mut candidates = interfaces.iter().filter(ours).flat_map(|interface| {
        interface.of_version(has_ipv4).into_iter().map(|addr| (interface.name.as_str(), addr))
    });
    let Some((name, addr)) = candidates.next() else {
        return Err(refused(NO_ADDRESS));
    };
    let what = SEVERAL_ADDRESSES;
    match candidates.next() {
        None => Ok(addr),
        Some((other, second)) if other == name => {
            Err(refused(&format!("{what} addresses on interface {name} ({addr} and {second})")))
        }
        Some((other, second)) => Err(refused(&format!(
            "{what} addresses on different interfaces ({addr} on {name} and {second} on {other})"
        ))),
    }
}

/// Docker's errors for a host without an obvious address. Its API has no codes, so clients know these texts.
const NO_ADDRESS: &str = "could not find the system's IP address";
const SEVERAL_ADDRESSES: &str =
    "could not choose an IP address to advertise since this system has multiple";

/// True for an error of the API that `--advertise-addr` avoids.
pub(crate) fn lacks_advertise_addr(error: &str) -> bool {
    error.starts_with(NO_ADDRESS) || error.starts_with(SEVERAL_ADDRESSES)
}

fn refused(text: &str) -> CallError {
    CallError::api(Code::InvalidArgument, text)
}

/// Reads interfaces such as `eth0=10.0.0.1/24,10.0.0.2/24 wg0=10.8.0.2/32`.
#[cfg(test)]
pub(super) fn host(text: &str) -> Vec<Interface> {
    let interface = |word: &str| {
        let (name, addrs) = word.split_once('=').expect("a name with addresses");
        let addrs = addrs.split(',').map(|addr| addr.parse().expect("an address")).collect();
        Interface { name: name.to_owned(), addrs, addrs6: Vec::new() }
    };
    text.split_whitespace().map(interface).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interface(name: &str, addrs: &[&str]) -> Interface {
        let addrs = addrs.iter().map(|addr| addr.parse().unwrap()).collect();
        Interface { name: name.to_owned(), addrs, addrs6: Vec::new() }
    }

    fn given<'a>(listen: &'a str, advertise: &'a str) -> UserAddresses<'a> {
        UserAddresses { listen, advertise, data_path: "" }
    }

    fn init(given: UserAddresses<'_>, interfaces: &[Interface]) -> Result<String, String> {
        let chosen = for_init(given, interfaces).map_err(|error| error.to_string())?;
        let (addr, port) = chosen.advertise.unwrap();
        Ok(format!("{}:{} {addr}:{port}", chosen.listen.0, chosen.listen.1))
    }

    #[test]
    fn ipv6_is_chosen_on_request_or_without_ipv4() {
        let addrs6 = vec!["fd20::100".parse().unwrap()];
        let only = Interface { name: "eth0".to_owned(), addrs: Vec::new(), addrs6 };
        let both = Interface { addrs: vec!["10.0.2.15/24".parse().unwrap()], ..only.clone() };
        for (text, interface, expected) in [
            ("", &only, "[fd20::100]:2377"),
            ("eth0:99", &only, "[fd20::100]:99"),
            ("", &both, "10.0.2.15:2377"),
            ("eth0", &both, "10.0.2.15:2377"),
            ("fd20::100", &both, "[fd20::100]:2377"),
            ("[fd20::100]", &both, "[fd20::100]:2377"),
            ("[fd20::100]:99", &both, "[fd20::100]:99"),
        ] {
            let chosen = for_init(given("", text), std::slice::from_ref(interface)).unwrap();
            let advertise = chosen.advertise.map(std::net::SocketAddr::from).unwrap();
            assert_eq!(advertise.to_string(), expected, "{text}");
        }
        let mixed = UserAddresses { data_path: "fd20::100", ..given("", "") };
        assert!(for_init(mixed, &[both]).unwrap_err().message.contains("the same IP version"));
    }

    #[test]
    fn the_tutorials_init_listens_everywhere_and_advertises_what_was_given() {
        let two = [interface("eth0", &["10.0.2.15"]), interface("eth1", &["10.20.20.100"])];
        let ok = |text: &str| Ok(text.to_owned());
        let all = "0.0.0.0:2377";
        assert_eq!(init(given(all, "10.20.20.100"), &two), ok("0.0.0.0:2377 10.20.20.100:2377"));
        assert_eq!(init(given(all, "eth1"), &two), ok("0.0.0.0:2377 10.20.20.100:2377"));
        assert_eq!(init(given(all, "eth1:99"), &two), ok("0.0.0.0:2377 10.20.20.100:99"));
        assert_eq!(init(given("eth1:99", ""), &two), ok("10.20.20.100:99 10.20.20.100:99"));
        assert_eq!(init(given(all, ""), &two[..1]), ok("0.0.0.0:2377 10.0.2.15:2377"));
    }

    #[test]
    fn without_choice_among_several_addresses_both_are_named() {
        let two = [interface("eth0", &["10.0.2.15"]), interface("eth1", &["10.20.20.100"])];
        let one = [interface("eth0", &["10.0.2.15", "10.0.2.16"])];
        let what = "could not choose an IP address to advertise since this system has multiple";
        assert_eq!(
            init(given("0.0.0.0:2377", ""), &two),
            Err(format!(
                "{what} addresses on different interfaces (10.0.2.15 on eth0 and 10.20.20.100 \
                 on eth1)"
            ))
        );
        assert_eq!(
            init(given("0.0.0.0:2377", ""), &one),
            Err(format!("{what} addresses on interface eth0 (10.0.2.15 and 10.0.2.16)"))
        );
        assert_eq!(
            init(given("0.0.0.0:2377", ""), &[]),
            Err("could not find the system's IP address".to_owned())
        );
    }

    #[test]
    fn the_engines_own_devices_are_no_candidates() {
        let interfaces = [
            interface("eth0", &["10.20.20.100"]),
            interface("docker0", &["172.17.0.1"]),
            interface("br-0123456789ab", &["172.18.0.1"]),
        ];
        let expected = "0.0.0.0:2377 10.20.20.100:2377";
        assert_eq!(init(given("", ""), &interfaces).as_deref(), Ok(expected));
    }

    #[test]
    fn bad_addresses_are_refused_in_dockers_words() {
        let eth0 = [interface("eth0", &["10.20.20.100"])];
        let listen =
            "listen address must be an IP address or network interface (with optional port number)";
        for text in ["nosuch", "300.1.1.1", "eth0:0", "eth0:70000", ":2377", "1.2.3.4:x"] {
            assert_eq!(init(given(text, ""), &eth0), Err(listen.to_owned()), "{text}");
        }
        let advertise = "advertise address must be a non-zero IP address or network interface \
                         (with optional port number)";
        for text in ["nosuch", "0.0.0.0", "0.0.0.0:2377", "eth0:port"] {
            assert_eq!(init(given("", text), &eth0), Err(advertise.to_owned()), "{text}");
        }
        let data = "data path address must be a non-zero IP address or network interface \
                    (without a port number)";
        for text in ["nosuch", "0.0.0.0", "10.20.20.100:4789"] {
            let given = UserAddresses { data_path: text, ..given("", "") };
            assert_eq!(init(given, &eth0), Err(data.to_owned()), "{text}");
        }
    }

    #[test]
    fn the_data_path_has_an_address_of_its_own_if_the_user_says_so() {
        let two = [interface("eth0", &["10.0.2.15"]), interface("eth1", &["10.20.20.100"])];
        let chosen = |data_path| {
            let given = UserAddresses { data_path, ..given("", "eth0") };
            for_init(given, &two).unwrap().data_path
        };
        assert_eq!(chosen("eth1"), Some([10, 20, 20, 100].into()));
        assert_eq!(chosen("192.0.2.7"), Some([192, 0, 2, 7].into()), "translated on the way");
        assert_eq!(chosen(""), None);
    }

    #[test]
    fn a_joiner_without_advertise_address_lets_the_manager_see_it() {
        let eth0 = [interface("eth0", &["10.20.20.110"])];
        let chosen = for_join(given("0.0.0.0:2377", ""), &eth0).unwrap();
        assert_eq!(chosen.advertise, None);
        let chosen = for_join(given("eth0", ""), &eth0).unwrap();
        assert_eq!(chosen.advertise, Some(("10.20.20.110".parse().unwrap(), 2377)));
    }
}
