//! An address of the node that is gone without a clear successor: the finding of `swarmnet status`,
//! and `swarmnet daemon --replace-addr`, with which the user chooses one.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Context as _, ensure};
use swarmnet_model::FindingCode;
use swarmnet_model::diagnostics::health::Finding;

use super::advertise::Interface;
use super::device_address::DeviceAddress;
use super::file::NodeFile;
use super::interfaces;

/// Returns a finding for each address of this node that the host has lost.
pub(crate) fn findings(state_dir: &Path, host: &str) -> Vec<Finding> {
    match (NodeFile::load(state_dir), interfaces::list()) {
        (Ok(Some(file)), Ok(interfaces)) => judge(&file, &interfaces, host),
        // The node's status names a file that cannot be read.
        _ => Vec::new(),
    }
}

fn judge(file: &NodeFile, interfaces: &[Interface], host: &str) -> Vec<Finding> {
    let own = file.lost_place(interfaces);
    let data_path = file
        .data_place
        .as_ref()
        .filter(|place| place.is_gone(interfaces) && own.is_none_or(|own| own.addr != place.addr));
    [("own address", own), ("data path address", data_path)]
        .into_iter()
        .filter_map(|(name, place)| Some(finding(name, place?, interfaces, host)))
        .collect()
}

fn finding(name: &str, place: &DeviceAddress, interfaces: &[Interface], host: &str) -> Finding {
    let old = place.addr;
    let mut what = format!("its {name} {old} is gone from {}", place.device);
    let mut remedy = "restore the address".to_owned();
    let candidates = place.candidates(interfaces);
    if let Some((_, likeliest)) = candidates.first() {
        let names =
            candidates.iter().map(|(device, network)| format!("{} on {device}", network.ip()));
        what += &format!("; the host has {}", Vec::from_iter(names).join(", "));
        // The other nodes may have no route to another subnet.
        let (advice, new) = if likeliest.contains(old) {
            ("another one on that node, for example", likeliest.ip().to_string())
        } else {
            ("one that the other nodes can reach, and run on that node", "NEW".to_owned())
        };
        remedy += &format!(
            ", or choose {advice}: swarmnet daemon --replace-addr {old} {new} && systemctl restart swarmnet"
        );
    }
    let effect = "the other nodes cannot reach it there";
    Finding::fault(FindingCode::AddressGone, host, what, effect, &remedy)
}

/// Replaces an address in the node's file. The daemon may run; it uses the address after a restart.
///
/// Returns false if the node already has `new` and not `old`, as after an earlier call.
///
/// # Errors
/// The node does not have `old`, the host does not have `new`, or the file cannot be used.
pub(crate) fn replace(state_dir: &Path, old: Ipv4Addr, new: Ipv4Addr) -> anyhow::Result<bool> {
    let mut file = NodeFile::load(state_dir)?.context("this node is not part of a swarm")?;
    let is_replaced = choose(&mut file, old, new, &interfaces::list()?)?;
    if is_replaced {
        file.save(state_dir)?;
    }
    Ok(is_replaced)
}

fn choose(
    file: &mut NodeFile,
    old: Ipv4Addr,
    new: Ipv4Addr,
    interfaces: &[Interface],
) -> anyhow::Result<bool> {
    let uses_old = file.places().any(|place| place.addr == old);
    let uses_new = file.places().any(|place| place.addr == new && !place.is_gone(interfaces));
    if uses_new && !uses_old {
        return Ok(false);
    }
    ensure!(
        uses_old,
        "this node has not used {old} on any interface: `swarmnet status` names a lost address"
    );
    ensure!(
        interfaces.iter().any(|interface| interface.has(new)),
        "no active interface has {new}: add the address first"
    );
    // Without an advertise address, the route to the managers would overrule the user's choice.
    if file.place.as_ref().is_some_and(|place| place.addr == old) {
        file.advertise.get_or_insert((old, file.listen.port()).into());
    }
    file.replace(old, new, interfaces);
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::super::advertise::{NodeAddresses, host};
    use super::*;

    const OLD: Ipv4Addr = Ipv4Addr::new(10, 20, 20, 100);
    const NEW: Ipv4Addr = Ipv4Addr::new(10, 20, 20, 101);

    fn file_with(data_path: Ipv4Addr) -> NodeFile {
        let addresses = NodeAddresses {
            listen: (Ipv4Addr::UNSPECIFIED.into(), 2377),
            advertise: Some((OLD.into(), 2377)),
            data_path: Some(data_path.into()),
        };
        NodeFile::new(&addresses, vec![], &host("eth0=10.20.20.100/24 eth1=10.77.0.1/24"))
    }

    #[test]
    fn the_finding_names_the_candidates_and_its_command_clears_it() {
        let mut file = file_with(OLD);
        let after = host("eth1=10.77.0.1/24 docker0=172.17.0.1/16 br9=10.20.20.101/24");
        let findings = judge(&file, &after, "master");
        assert_eq!(findings.len(), 1);
        assert_eq!(
            findings[0].what,
            "its own address 10.20.20.100 is gone from eth0; \
             the host has 10.20.20.101 on br9, 10.77.0.1 on eth1"
        );
        assert!(findings[0].remedy.contains("--replace-addr 10.20.20.100 10.20.20.101 "));
        assert!(choose(&mut file, OLD, NEW, &after).unwrap());
        assert!(!choose(&mut file, OLD, NEW, &after).unwrap(), "a repetition changes nothing");
        assert_eq!((file.own_addr(), file.data_path), (Some(NEW.into()), Some(NEW.into())));
        assert!(judge(&file, &after, "master").is_empty());
    }

    #[test]
    fn an_address_in_another_subnet_is_no_example() {
        let findings = judge(&file_with(OLD), &host("eth1=10.77.0.1/24"), "master");
        let remedy = &findings[0].remedy;
        assert!(remedy.contains("the other nodes can reach"), "{remedy}");
        assert!(remedy.contains("--replace-addr 10.20.20.100 NEW "), "{remedy}");
    }

    #[test]
    fn a_lost_data_path_address_is_named_but_not_one_behind_nat() {
        let after = host("eth0=10.20.20.100/24");
        let findings = judge(&file_with([10, 77, 0, 1].into()), &after, "master");
        assert!(findings[0].what.starts_with("its data path address 10.77.0.1 is gone from eth1"));
        assert!(judge(&file_with([203, 0, 113, 7].into()), &after, "master").is_empty());
    }

    #[test]
    fn without_an_advertise_address_only_a_manager_needs_its_address() {
        let after = host("eth0=10.20.20.102/24,10.20.20.101/24");
        let mut file = NodeFile { advertise: None, data_place: None, ..file_with(OLD) };
        assert!(judge(&file, &after, "node01").is_empty());
        file.raft_id = Some(2);
        assert_eq!(judge(&file, &after, "node01").len(), 1);
        choose(&mut file, OLD, NEW, &after).unwrap();
        assert_eq!(file.own_control_addr(), Some((NEW, 2377).into()));
    }

    #[test]
    fn mistyped_addresses_are_refused() {
        let after = host("eth0=10.20.20.101/24");
        let refusal = |old, new| choose(&mut file_with(OLD), old, new, &after).unwrap_err();
        assert!(refusal(NEW, OLD).to_string().contains("has not used 10.20.20.101"));
        assert!(refusal(OLD, [10, 20, 20, 9].into()).to_string().contains("add the address first"));
    }
}
